services:
  web:
    annotations: {a: b}
    attach: false
    build:
      context: ./web
      dockerfile: web.Dockerfile
      args: {A: b}
      labels: {a: b}
      cache_from: [cache]
      cache_to: [type=inline]
      entitlements: [network.host]
      privileged: true
      provenance: mode=max
      sbom: true
      secrets: [{source: file, target: token}]
      ssh: [default]
      ulimits: {nofile: {soft: 100, hard: 200}}
      no_cache: true
      no_cache_filter: [base]
      pull: true
      extra_hosts: [a=10.0.0.1]
      network: host
      target: final
      shm_size: 1m
      tags: [web:2]
      platforms: [linux/amd64]
      additional_contexts: {base: "docker-image://debian"}
    develop:
      watch:
        - path: ./web
          action: sync+exec
          target: /web
          exec: {command: [reload], user: web, privileged: true, working_dir: /web, environment: {A: b}}
          include: ["*.html"]
          ignore: [drafts]
          initial_sync: true
    blkio_config:
      weight: 100
      weight_device: [{path: /dev/a, weight: 200}]
      device_read_bps: [{path: /dev/a, rate: 1m}]
      device_read_iops: [{path: /dev/a, rate: 10}]
      device_write_bps: [{path: /dev/a, rate: 2m}]
      device_write_iops: [{path: /dev/a, rate: 20}]
    cap_add: [NET_ADMIN]
    cap_drop: [CHOWN]
    cgroup_parent: parent
    cgroup: host
    cpu_period: 1000
    cpu_quota: 2000
    cpu_rt_period: 3000
    cpu_rt_runtime: 4000
    cpuset: 0-1
    cpu_shares: 10
    command: [serve]
    configs: [{source: file, target: /config, uid: '1', gid: '2', mode: 0440}]
    container_name: web-1
    depends_on: {older: {condition: service_healthy, restart: true}}
    deploy:
      mode: replicated-job
      labels: {a: b}
      update_config: &update
        parallelism: 2
        delay: 1s
        failure_action: pause
        monitor: 2s
        max_failure_ratio: 0.5
        order: start-first
      rollback_config: *update
      resources:
        limits: {cpus: 0.5, memory: 64m, pids: 10}
        reservations:
          cpus: 0.25
          memory: 32m
          devices: [&device {capabilities: [gpu], driver: nvidia, device_ids: [a], options: {a: b}}, &count {capabilities: [gpu], count: 2}]
          generic_resources: [{discrete_resource_spec: {kind: ssd, value: 2}}]
      restart_policy: {condition: on-failure, delay: 1s, max_attempts: 3, window: 1m}
      placement:
        constraints: [node.role == worker]
        preferences: [{spread: node.labels.zone}]
        max_replicas_per_node: 2
      endpoint_mode: dnsrr
    device_cgroup_rules: ['c 1:3 mr']
    devices: ['/dev/a:/dev/b:r']
    dns: [10.0.0.2]
    dns_opt: [ndots:1]
    dns_search: [example.org]
    domainname: example.org
    entrypoint: [run]
    environment: {A: b}
    expose: [80]
    external_links: [other:alias]
    extra_hosts: [a=10.0.0.1]
    group_add: [staff]
    gpus: [*device, *count]
    hostname: web
    healthcheck:
      test: curl localhost
      timeout: 1s
      interval: 2s
      retries: 3
      start_period: 4s
      start_interval: 5s
    image: web
    init: true
    ipc: host
    labels: {a: b}
    links: [older:alias]
    logging: {driver: journald, options: {tag: web}}
    memswap_limit: 128m
    mem_swappiness: 50
    mac_address: 02:42:ac:11:00:05
    networks:
      front:
        aliases: [www]
        driver_opts: {a: b}
        gw_priority: 1
        interface_name: eth5
        ipv4_address: 10.1.0.2
        ipv6_address: fd00::2
        link_local_ips: [169.254.1.1]
        mac_address: 02:42:ac:11:00:05
        priority: 2
        use_service_name_alias: false
    oom_kill_disable: true
    oom_score_adj: 100
    pid: host
    platform: linux/amd64
    ports: [{mode: host, host_ip: 127.0.0.1, target: 80, published: 8080, protocol: udp}]
    privileged: true
    pull_policy: refresh
    pull_refresh_after: 12h
    read_only: true
    restart: always
    runtime: runsc
    secrets: [{source: file, target: /secret, uid: '1', gid: '2', mode: 0440}]
    security_opt: [no-new-privileges]
    shm_size: 1m
    stdin_open: true
    stop_grace_period: 20s
    stop_signal: SIGINT
    storage_opt: {size: 1g}
    sysctls: {net.core.somaxconn: 1024}
    tmpfs: [/run]
    tty: true
    ulimits: {nofile: {soft: 10, hard: 20}}
    umask: 0o27
    user: web
    userns_mode: host
    uts: host
    volumes:
      - type: bind
        source: ./files
        target: /files
        read_only: true
        bind: {propagation: rslave, create_host_path: false, recursive: disabled}
      - {type: volume, source: data, target: /data, volume: {nocopy: true, subpath: web}}
      - {type: tmpfs, target: /cache, tmpfs: {size: 1m, mode: 0700}}
    volumes_from: [older]
    working_dir: /srv
    pre_start: [{command: [migrate], image: tools, user: web, privileged: true, working_dir: /srv, environment: {A: b}, per_replica: false}]
    post_start: [&hook {command: [start], user: web, privileged: true, working_dir: /srv, environment: {A: b}}]
    pre_stop: [*hook]
    x-ingress: &route
      port: 80
      listen: 8080
      host: example.org
      path: /shop
      sticky: true
      health: /health
      drain: 10s
      tls: {cert: cert.pem, key: key.pem}
      redirect_from: www.example.org
      hsts: 1h
      basic_auth: variable
      allow: [192.0.2.0/24]
      strip_path: true
      access_log: true
      compress: true
  # Attributes that exclude or replace others.
  older:
    build: {dockerfile_inline: FROM scratch}
    cpus: 0.5
    healthcheck: {disable: true}
    mem_limit: 64m
    mem_reservation: 32m
    network_mode: host
    pids_limit: 10
    scale: 2
    x-ingress: [*route, {port: 5432, protocol: tcp}]
  replicated:
    image: x
    configs: [variable, text, existing]
    deploy: {replicas: 2}
    networks: [existing]
    secrets: [variable, existing]
    volumes: ['existing:/data']
    x-ingress: {port: 5432, protocol: tcp}
networks:
  front:
    name: front
    driver: overlay
    driver_opts: {a: b}
    ipam:
      driver: default
      config: [{subnet: 10.1.0.0/16, gateway: 10.1.0.1, ip_range: 10.1.1.0/24, aux_addresses: {a: 10.1.0.3}}]
    internal: true
    attachable: true
    labels: {a: b}
    enable_ipv4: false
    enable_ipv6: true
  existing: {external: true}
volumes:
  data: {name: data, driver: nfs, driver_opts: {a: b}, labels: {a: b}}
  existing: {external: true}
secrets:
  file: {name: file, file: ./secret, labels: {a: b}}
  variable: {environment: TAG}
  existing: {external: true}
configs:
  file: {name: file, file: ./config, labels: {a: b}}
  variable: {environment: TAG}
  text: {content: text}
  existing: {external: true}
