# Prints what a host knows about its cluster. Line 1: the id of its own node; empty if it has none.
# On a manager with a leader, one line for each node follows: id, state, address, labels as JSON.
timeout 5 docker info --format '{{.Swarm.NodeID}}' 2>/dev/null || exit 0
timeout 5 docker node ls --quiet 2>/dev/null |
  xargs --no-run-if-empty timeout 5 docker node inspect \
    --format '{{.ID}} {{.Status.State}} {{.Status.Addr}} {{json .Spec.Labels}}'
