# Downloads an archive from Glance, verifies it and loads it. Prints the output of `docker load`, or
# `unreachable: REASON` or `mismatch`.
# Hoist sets url, token, cacert, insecure, algorithm and checksum before this script.
# shellcheck shell=sh disable=SC2154
set -eu
LC_ALL=C PATH=$PATH:/usr/local/bin
export LC_ALL PATH
docker() { command docker --host unix:///var/run/docker.sock "$@"; }

for program in curl "${algorithm}sum"; do
  if ! command -v "$program" >/dev/null; then
    echo "unreachable: $program is not installed"
    exit
  fi
done

# The files are on the disk of the images, and lose their names at once. So nothing remains if the
# script is killed.
folder=$(mktemp -d "$(docker info --format '{{.DockerRootDir}}')/tmp/glance.XXXXXX")
exec 3>"$folder/archive" 4>"$folder/cacert" 5>"$folder/errors"
rm -r "$folder"

set --
if [ -n "$cacert" ]; then
  printf '%s\n' "$cacert" >&4
  set -- --cacert /dev/fd/4
fi
if [ "$insecure" = true ]; then set -- "$@" --insecure; fi
# printf is part of the shell, so the token is in no list of arguments.
failure=0
status=$(printf 'header = "X-Auth-Token: %s"\n' "$token" |
  curl --disable --config - --silent --show-error --globoff --connect-timeout 10 --speed-limit 1 --speed-time 120 \
    --output /dev/fd/3 --write-out '%{http_code}' "$@" --url "$url" 2>&5) || failure=$?
if [ "$status" = 000 ]; then
  echo "unreachable: $(head -n 1 /dev/fd/5)"
elif [ "$failure" != 0 ]; then
  cat /dev/fd/5 >&2
  exit 1
elif [ "$status" != 200 ]; then
  echo "Glance returned $status" >&2
  exit 1
elif [ "$("${algorithm}sum" </dev/fd/3)" != "$checksum  -" ]; then
  echo mismatch
else
  docker load --quiet </dev/fd/3
fi
