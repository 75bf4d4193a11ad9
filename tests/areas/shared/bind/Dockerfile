FROM debian:13
RUN apt-get update && apt-get install -y --no-install-recommends bind9 bind9-dnsutils iproute2
