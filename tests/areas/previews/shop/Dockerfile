FROM hoist-test-postgres
USER root
COPY cgi-bin /www/cgi-bin
COPY migration.sql /
STOPSIGNAL SIGTERM
CMD ["busybox", "httpd", "-f", "-p", "8000", "-h", "/www"]
