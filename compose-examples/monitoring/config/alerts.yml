groups:
  - name: hosts
    rules:
      - alert: HostLacksMemory
        expr: node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes < 0.1
        for: 5m
      - alert: HostIsGone
        expr: group by (nodename) (node_uname_info offset 1h) unless group by (nodename) (node_uname_info)
        for: 2m
      - alert: ReplicasAreMissing
        expr: hoist_service_missing_replicas > 0
        for: 5m
