# Prometheus, with Hoist's metrics and a node exporter on each of three hosts. README.md explains it.
name: monitoring

x-hosts:
  lab:
    count: 3
    local: {}

x-pool:
  metrics: {secret: metrics_token}

services:
  prometheus:
    build: prometheus
    ports:
      - 9090:9090
    volumes:
      - ./config:/config:ro
      - metrics:/var/lib/prometheus
    secrets: [admin_password, metrics_token]
    networks: [default, hoist-metrics]
    healthcheck:
      test: [CMD, curl, --fail, --silent, --config, /dev/shm/curl.conf, "http://127.0.0.1:9090/-/ready"]
      interval: 3s
      timeout: 10s
      start_period: 2m

  node-exporter:
    build: node-exporter
    deploy:
      mode: global
    # Swarm fills in the name, so that metrics name the host instead of the container.
    hostname: "{{.Node.Hostname}}"
    command: [--path.procfs=/host/proc, --path.sysfs=/host/sys]
    volumes:
      - /proc:/host/proc:ro
      - /sys:/host/sys:ro

networks:
  hoist-metrics:
    external: true

volumes:
  metrics:

secrets:
  admin_password:
    environment: ADMIN_PASSWORD
  metrics_token:
    environment: METRICS_TOKEN
