# shellcheck shell=sh disable=SC2154
# Keeps the engine from mounting the Cinder volume $id again by removing $link, and waits until
# nothing has it mounted.
set -eu
mkdir -p "${link%/*}"
exec 9>"${link%/*}/.lock"
flock 9
rm -f "$link"

for device in /dev/disk/by-id/*"$(printf %.20s "$id")" /dev/disk/by-id/*"$id"; do
  [ -b "$device" ] || continue
  number=$(($(stat -L -c 0x%t "$device"))):$(($(stat -L -c 0x%T "$device")))
  tries=0
  # A container has mounts that this shell does not see.
  while grep -qs "^[0-9]* [0-9]* $number " /proc/[0-9]*/mountinfo; do
    tries=$((tries + 1))
    if [ "$tries" -gt 30 ]; then
      echo "$device is still mounted" >&2
      exit 1
    fi
    sleep 1
  done
done
