# The ingress has the same base, so the hosts get it only once.
FROM debian:bookworm-slim
COPY *.pl /
CMD ["perl", "/server.pl"]
