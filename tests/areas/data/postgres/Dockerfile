# Stands in for the official image, with its variables and its volume. Each Debian has one major version.
ARG DEBIAN=13
FROM debian:$DEBIAN
ARG MAJOR=17
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends postgresql-$MAJOR \
    && rm -rf /var/lib/apt/lists/* /var/lib/postgresql/$MAJOR /usr/lib/*/libLLVM* /usr/lib/*/libz3* /usr/share/doc \
    && install -d -o postgres -g postgres -m 700 /var/lib/postgresql/data
ENV PATH=/usr/lib/postgresql/$MAJOR/bin:$PATH LANG=C.UTF-8 PG_MAJOR=$MAJOR PGDATA=/var/lib/postgresql/data
VOLUME /var/lib/postgresql/data
COPY start /usr/local/bin/
STOPSIGNAL SIGINT
CMD ["setpriv", "--reuid", "postgres", "--regid", "postgres", "--clear-groups", "bash", "/usr/local/bin/start"]
