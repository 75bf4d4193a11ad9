services:
  db:
    image: hoist-test-postgres
    volumes: ["rows:/data"]
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 5s, start_period: 1m, start_interval: 1s}
    x-backup: {dump: pg_dump -Fc postgres, load: pg_restore --exit-on-error -d postgres}
  web:
    build: .
    init: true
    depends_on: {db: {condition: service_healthy}}
    volumes: ["./uploads:/www/uploads"]
    secrets: [mail]
    pre_start: [{command: [psql, -h, db, -U, postgres, -v, ON_ERROR_STOP=1, -f, /migration.sql]}]
    x-ingress: {port: 8000, host: shop.test, health: /cgi-bin/rows}
jobs:
  invoices: {image: hoist-test-postgres, command: "true", triggers: {schedule: "0 3 29 2 *"}}
volumes: {rows: {}}
x-hosts: {lab: {count: 1, local: {image: hoist-test-host}}}
x-backup:
  repository: ${REPOSITORY}
  password: password
  files: {/root/.ssh/id_ed25519: id, /root/.ssh/known_hosts: known_hosts}
  schedule: 0 3 29 2 *
secrets:
  mail: {file: password}
  password: {file: password}
  id: {file: id}
  known_hosts: {file: known_hosts}
