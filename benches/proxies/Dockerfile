# The client, the replica and the other proxies of the benchmark of the ingress.
FROM debian:12
RUN apt-get update && apt-get install -y --no-install-recommends haproxy nghttp2-client wrk
RUN head -c 3000 /dev/urandom | base64 --wrap 0 >/page
RUN cp /usr/sbin/haproxy /replica
COPY . /bench/
WORKDIR /bench
