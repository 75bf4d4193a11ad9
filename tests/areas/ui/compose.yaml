name: shop
x-hosts:
  lab: {count: 3, local: {image: hoist-test-host}, labels: {disk: ssd}}
x-idle: &idle
  image: busybox:latest
  init: true
  command: sleep 3600
services:
  web:
    <<: *idle
    command:
      - sh
      - -c
      - |
        echo shop >/tmp/index.html
        httpd -p 8000 -h /tmp
        trap 'while [ -e /tmp/hold ]; do sleep 0.2; done; exit' TERM
        while :; do
          for path in / /cart /products/$$RANDOM /checkout; do
            echo "$$(date +%T) GET $$path 200 $$((RANDOM % 40 + 2)) ms"
            sleep 1
          done
        done
    environment: {DB_PASSWORD: "swordfish${VERSION:-1}"}
    mem_limit: ${VERSION:-1}28m
    depends_on: [api, cache]
    stop_grace_period: 5m
    deploy: {replicas: 3, update_config: {order: stop-first, parallelism: 1}}
    x-ingress: {port: 8000, host: shop.example.org, redirect_from: www.example.org, tls: auto}
  api: {<<: *idle, depends_on: [db, cache], deploy: {replicas: 2}}
  cache: {<<: *idle, mem_limit: "${CACHE:-64m}"}
  db:
    <<: *idle
    volumes: [data:/data]
    deploy: {placement: {constraints: [node.hostname == lab-3]}}
  worker:
    <<: *idle
    depends_on: [db]
    command: [sh, -c, "${WORK:-sleep 3600}"]
    deploy: {update_config: {failure_action: pause}}
volumes:
  data: {}
