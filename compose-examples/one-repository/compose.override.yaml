# Only `docker compose` reads this file. A pool does not.
services:
  web:
    environment:
      DEBUG: "1"
    ports: ["8000:8000"]
    volumes: [".:/app"]
  db:
    ports: ["5432:5432"]
