FROM debian:bookworm-slim
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends mariadb-client-core busybox \
    && rm -rf /var/lib/apt/lists/* && mkdir -p /www/cgi-bin
COPY page /www/cgi-bin/index.cgi
EXPOSE 80
CMD ["busybox", "httpd", "-f", "-p", "80", "-h", "/www"]
