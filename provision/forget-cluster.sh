# Does what `docker swarm leave --force` does, for an engine that hangs in that call. Restarts the
# engine. `root`: the engine's data directory.
set -e
find "${root:?}/swarm" -mindepth 1 -delete
systemctl reset-failed docker.service
systemctl restart docker.service
# The former engine process may have written its state again before it ended.
if [ ! -e "$root/swarm/docker-state.json" ]; then find "$root/swarm" -mindepth 1 -delete; fi
