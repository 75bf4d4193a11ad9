# A branch is root on its pool, so the previews have a server of their own.
x-preview: {}
x-hosts:
  site:
    ssh: !override [debian@203.0.113.20]
services:
  web:
    x-ingress:
      host: ${HOIST_ENV}.preview.example.org
