# WordPress with MariaDB on three hosts. README.md explains it.
name: wordpress

x-hosts:
  lab:
    count: 3
    local: {}

services:
  wordpress:
    build: wordpress
    ports:
      - 8081:80
    environment:
      SITE_URL: ${SITE_URL:-}
    volumes:
      - content:/var/lib/wordpress/wp-content
    secrets: [db_password, admin_password]
    depends_on:
      db:
        condition: service_healthy
    healthcheck:
      test: [CMD, curl, --fail, --silent, --output, /dev/null, http://127.0.0.1/wp-includes/version.php]
      interval: 3s
      timeout: 10s
      start_period: 2m

  db:
    build: mariadb
    volumes:
      - db:/var/lib/mysql
    secrets: [db_password]
    stop_grace_period: 1m
    healthcheck:
      test: [CMD, mariadb-admin, ping]
      interval: 3s
      timeout: 10s
      start_period: 2m

volumes:
  content:
  db:

secrets:
  db_password:
    environment: DB_PASSWORD
  admin_password:
    environment: ADMIN_PASSWORD
