FROM debian:bookworm-slim
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends prometheus-node-exporter \
    && rm -rf /var/lib/apt/lists/*
USER prometheus
EXPOSE 9100
ENTRYPOINT ["prometheus-node-exporter", "--no-collector.systemd"]
