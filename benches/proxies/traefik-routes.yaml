http:
  routers:
    plain: {entryPoints: [plain], rule: "Host(`shop.test`)", service: web}
    secure: {entryPoints: [secure], rule: "Host(`shop.test`)", service: web, tls: {}}
  services:
    web: {loadBalancer: {servers: [{url: "http://web:8000"}]}}
tls:
  certificates: [{certFile: /bench/cert.pem, keyFile: /bench/key.pem}]
