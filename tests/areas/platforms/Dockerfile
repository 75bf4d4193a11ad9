# Stands in for the image `rust` if no registry answers. setup/needs/other-platforms gives it a toolchain, and
# the certificates of this machine for a mirror of packages.
FROM debian:bookworm-slim
RUN apt-get -qq update && apt-get -qq -y --no-install-recommends install ca-certificates gcc libc6-dev
COPY bin /usr/local/bin
COPY lib /usr/local/lib
COPY etc/ssl/certs/ca-certificates.crt /certificates
ENV CARGO_HTTP_CAINFO=/certificates PIP_CERT=/certificates
