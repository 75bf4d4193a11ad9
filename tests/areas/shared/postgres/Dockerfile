FROM debian:12
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends postgresql-15 \
    && rm -rf /var/lib/apt/lists/* /usr/lib/*/libLLVM* /usr/lib/*/libz3* /usr/share/doc /usr/share/locale
ENV PATH=/usr/lib/postgresql/15/bin:$PATH PGDATA=/data
STOPSIGNAL SIGINT
CMD chown postgres /data && exec setpriv --reuid postgres --regid postgres --clear-groups \
    sh -c 'test -e /data/PG_VERSION || initdb; exec postgres'
