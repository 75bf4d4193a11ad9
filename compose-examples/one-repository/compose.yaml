# One page with PostgreSQL, for laptops, staging, production and previews. README.md explains it.
name: shop

services:
  web:
    build: .
    init: true
    depends_on: [db]
    environment:
      SECRET_KEY: ${SECRET_KEY}
      DATABASE_URL: ${DATABASE_URL}
    x-ingress:
      port: 8000
      host: ${SITE}
      tls: auto

  db:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD}
    volumes:
      - db:/var/lib/postgresql/data

volumes:
  db:

x-hosts:
  site:
    ssh: [debian@203.0.113.10, debian@203.0.113.11, debian@203.0.113.12]
