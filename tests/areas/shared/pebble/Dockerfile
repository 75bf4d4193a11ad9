ARG DEBIAN
FROM debian:$DEBIAN
RUN apt-get update && apt-get install -y --no-install-recommends pebble
