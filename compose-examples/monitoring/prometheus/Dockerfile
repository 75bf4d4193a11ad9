FROM debian:bookworm-slim
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends apache2-utils curl prometheus \
    && rm -rf /var/lib/apt/lists/*
COPY start /usr/local/bin/
USER prometheus
EXPOSE 9090
CMD ["start"]
