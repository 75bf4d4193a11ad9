x-idle: &idle
  image: busybox
  init: true
  command: [sh, -c, "echo started; exec sleep 900"]
  restart: unless-stopped

services:
  db:
    <<: *idle
    volumes: [data:/data]
    networks: [back]
    environment: [DATABASE=shop]
    healthcheck: {test: [CMD, "true"], interval: 1s}
  web:
    <<: *idle
    environment:
      VERSION: ${VERSION:-1}
    labels: {tier: front}
    volumes: [./site:/site:ro]
    networks:
      default:
      back: {aliases: [site]}
    depends_on:
      db: {condition: service_healthy}
    deploy: {replicas: 2}
  # Swarm services have no devices, so this one runs as a container on a pool too.
  agent:
    <<: *idle
    devices: [/dev/null:/dev/other]
    env_file: db.env
    ports: [18416:80]
    volumes: [/scratch]
  tool:
    <<: *idle
    profiles: [tools]

networks:
  back:
volumes:
  data:
