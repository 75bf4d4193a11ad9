x-hosts: {lab: {count: 3, local: {image: hoist-test-host}}}
x-pool:
  notify: [{url: $HOOK}]
  metrics: {secret: token}
services:
  web:
    build: {dockerfile: Dockerfile}
    environment: {FAILING: "${FAILING:-0}", VERSION: "${VERSION:-1}"}
    configs: [{source: site, target: /etc/hoist/haproxy.cfg}]
    deploy:
      replicas: 2
      update_config: {failure_action: rollback, monitor: 20s}
    x-ingress:
      - {port: 8000, host: shop.test, access_log: true}
      - {port: 8000, host: other.test, sticky: false}
      - {port: 8000, listen: 7000, protocol: tcp}
  prometheus:
    build: prometheus
    command: [prometheus, --config.file=/scraping]
    configs: [scraping]
    secrets: [token]
    networks: [metrics]
jobs:
  clean: {image: busybox, command: "true", triggers: {schedule: ["0 3 * * *"]}}
networks:
  metrics: {name: hoist-metrics, external: true}
secrets:
  token: {environment: TOKEN}
configs:
  site:
    content: |
      frontend site
        mode http
        timeout client 1m
        bind :8000
        http-request return status 404 if { path /missing }
        http-request return status 500 if { path /broken } or { path /order } { rand(100) lt "$$FAILING" }
        http-request return status 200
  scraping:
    content: |
      scrape_configs:
        - job_name: hoist
          scrape_interval: 5s
          authorization: {credentials_file: /run/secrets/token}
          static_configs: [{targets: ["hoist-controller:9464"]}]
