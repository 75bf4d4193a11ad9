x-hosts: {lab: {count: 2}}
x-pool:
  acme: {external_account: {id: ann, secret: ca}}
  dns: [{zone: shop.test, provider: rfc2136, server: ns.shop.test, secret: dns}]
  notify: [{url: "${HOOK}"}]
services:
  web:
    x-ingress: {host: staging.shop.test, tls: auto}
secrets:
  ca: {file: ca.key}
  dns: {file: dns.key}
  mail: {}
  password: {}
  id: {}
  known_hosts: {}
