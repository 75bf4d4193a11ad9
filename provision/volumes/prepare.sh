# shellcheck shell=sh disable=SC2154
# Makes an attached Cinder volume ready for the engine, and points $link to its device.
# $id is that of the volume. $past is `none` for a new one, `unknown` or `formatted`.
# Prints `refused: REASON` if the volume has content that is no ext4 file system.
set -eu
PATH=$PATH:/usr/sbin:/sbin
mkdir -p "${link%/*}"
# The script of an interrupted command may still run.
exec 9>"${link%/*}/.lock"
flock 9

# The serial number of a disk has the first 20 characters of the id, or all of them.
find_device() {
  for device in /dev/disk/by-id/*"$(printf %.20s "$id")" /dev/disk/by-id/*"$id"; do
    if [ -b "$device" ]; then return 0; fi
  done
  return 1
}
tries=0
until find_device; do
  tries=$((tries + 1))
  if [ "$tries" -gt 60 ]; then
    echo "no disk in /dev/disk/by-id has the id $id" >&2
    exit 1
  fi
  sleep 1
done

# A tool must not die of a closed connection half way.
quietly() {
  code=0
  said=$("$@" 2>&1) || code=$?
  # For e2fsck, 1 means that it has repaired something.
  if [ "$code" = 0 ] || [ "$1 $code" = "e2fsck 1" ]; then return 0; fi
  echo "$said" >&2
  exit 1
}
# Databases refuse a folder that is not empty, and the engine gives only an empty one the owner and
# the files of the image. This leaves a folder that has content.
drop_lost_and_found() { quietly debugfs -w -R 'rmdir lost+found' "$device"; }
field() { dumpe2fs -h "$device" 2>/dev/null | sed -n "s/^$1: *//p"; }

# The exit code 2 means that there is no signature.
found=$(blkid -p -o export "$device") || [ $? = 2 ]
kind=$(echo "$found" | sed -n 's/^TYPE=//p; s/^PTTYPE=.*/partitions/p')
case $kind in
  ext[234]) ;;
  '')
    if [ "$past" = formatted ]; then
      echo "refused: its file system is damaged"
      exit 0
    elif [ "$past" = unknown ] && ! cmp -s -n 268435456 "$device" /dev/zero; then
      echo "refused: it has content without a file system"
      exit 0
    fi
    quietly mkfs.ext4 -q "$device"
    drop_lost_and_found
    ;;
  *)
    echo "refused: it has $kind instead of ext4"
    exit 0
    ;;
esac

# Volumes grow by whole GiB.
if [ $(($(blockdev --getsize64 "$device") - $(field 'Block count') * $(field 'Block size'))) -ge 536870912 ]; then
  quietly e2fsck -f -p "$device"
  quietly resize2fs "$device"
  drop_lost_and_found
fi
ln -sfn "$device" "$link"
sync -f "${link%/*}"
