FROM busybox
COPY . /app
CMD ["httpd", "-f", "-p", "8000", "-h", "/app"]
