# Like the official image, it sets up an empty folder at its first start.
FROM debian:13
RUN apt-get update && apt-get install -y --no-install-recommends postgresql-17 busybox sqlite3 \
    && rm -rf /var/lib/apt/lists/* /var/lib/postgresql/17 /usr/lib/*/libLLVM* /usr/lib/*/libz3* \
    && install -d -o postgres -m 700 /data
ENV PATH=/usr/lib/postgresql/17/bin:$PATH PGDATA=/data
USER postgres
STOPSIGNAL SIGINT
CMD test -f /data/PG_VERSION || { initdb && echo 'host all all all trust' >>/data/pg_hba.conf; }; \
    exec postgres -c jit=off -h '*'
