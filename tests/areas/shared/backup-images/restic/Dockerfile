# Like the official image, it has restic, ssh and the shell of BusyBox.
FROM debian:13
RUN apt-get update && apt-get install -y --no-install-recommends restic openssh-client ca-certificates busybox \
    && rm -rf /var/lib/apt/lists/* \
    && for name in find grep mv sed sh sleep sort stat; do ln -s /usr/bin/busybox /usr/local/bin/$name; done
ENTRYPOINT ["/usr/bin/restic"]
