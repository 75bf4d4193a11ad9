x-preview: {expires: "${EXPIRES:-3d}", limit: "${LIMIT:-10}", data: staging, share_backups: true}
x-hosts: {lab: {count: 2}}
x-pool: {name: "${POOL}"}
services:
  web:
    x-ingress: {host: "${HOIST_ENV}.preview.shop.test", tls: auto}
secrets:
  mail: {environment: HOIST_ENV}
