# A database and a web server on two new OpenStack servers, with a network, a router, a security
# group and floating IPs. README.md lists the variables.
name: openstack-mysql

x-openstack:
  cloud: ${OS_CLOUD:?set it to an entry of clouds.yaml}
  image: ${IMAGE:-debian-12}
  flavor: ${FLAVOR:-m1.small}
  network:
    name: mysql
    cidr: 10.0.3.0/24
    dns: ["${NAME_SERVER:-9.9.9.9}"]
    router: {external: "${EXTERNAL_NETWORK:-public}"}
  floating_ip: ${EXTERNAL_NETWORK:-public}
  allow: ["${OPERATOR:?set it to the address that may use SSH and the Docker API, such as 203.0.113.7/32}"]

x-hosts:
  database: {openstack: {}, labels: {tier: database}}
  front: {openstack: {}, labels: {tier: front}}

services:
  mysql:
    image: ${MYSQL_IMAGE:-mysql:8.4}
    environment:
      MYSQL_DATABASE: wordpress
      MYSQL_USER: wordpress
      MYSQL_PASSWORD_FILE: /run/secrets/password
      MYSQL_RANDOM_ROOT_PASSWORD: "yes"
    secrets: [password]
    volumes: ["data:/var/lib/mysql"]
    healthcheck:
      test: [CMD-SHELL, 'mysqladmin ping -h 127.0.0.1 -u wordpress -p"$$(cat /run/secrets/password)"']
      interval: 5s
      timeout: 5s
      retries: 24
    deploy:
      placement: {constraints: [node.labels.tier == database]}

  wordpress:
    image: ${WORDPRESS_IMAGE:-wordpress:6}
    environment:
      WORDPRESS_DB_HOST: mysql
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_NAME: wordpress
      WORDPRESS_DB_PASSWORD_FILE: /run/secrets/password
    secrets: [password]
    ports: ["80:80"]
    depends_on:
      mysql: {condition: service_healthy}
    deploy:
      placement: {constraints: [node.labels.tier == front]}

volumes:
  data: {driver: cinder, driver_opts: {size: 5}}

secrets:
  password: {environment: MYSQL_PASSWORD}
