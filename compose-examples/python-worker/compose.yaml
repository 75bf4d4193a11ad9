# A Python web service with PostgreSQL, redis, a worker and a migration job, on three hosts.
# README.md explains it.
name: python-worker

x-hosts:
  lab:
    count: 3
    local: {}

x-app: &app
  image: ${COMPOSE_PROJECT_NAME}-app
  build: app
  init: true
  secrets: [db_password]
  depends_on:
    migrate:
      condition: service_completed_successfully
    redis:
      condition: service_healthy

services:
  web:
    <<: *app
    command: [gunicorn, --bind, ":8000", --threads, "4", "web:app"]
    ports:
      - 8082:8000
    deploy:
      replicas: 2
    healthcheck:
      test: [CMD, busybox, wget, -q, -O, /dev/null, "http://127.0.0.1:8000/health"]
      interval: 3s
      timeout: 10s
      start_period: 2m
    develop:
      watch:
        - path: app
          target: /app
          action: sync+exec
          # gunicorn loads the code again on HUP.
          exec:
            command: [busybox, kill, -HUP, "1"]

  worker:
    <<: *app
    command: [python3, worker.py]
    restart: always

  migrate:
    <<: *app
    command: [python3, migrate.py]
    depends_on:
      db:
        condition: service_healthy

  db:
    build: postgres
    volumes:
      - db:/var/lib/postgresql
    secrets: [db_password]
    stop_grace_period: 1m
    healthcheck:
      test: [CMD, pg_isready, --host, 127.0.0.1]
      interval: 3s
      timeout: 10s
      start_period: 2m

  redis:
    build: redis
    healthcheck:
      test: [CMD-SHELL, redis-cli ping | grep -q PONG]
      interval: 3s
      timeout: 10s
      start_period: 2m

volumes:
  db:

secrets:
  db_password:
    environment: DB_PASSWORD
