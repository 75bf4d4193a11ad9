#!/bin/sh
# Exchanges live data and its restored copy by renaming. Usage: STEP DATA WORK [ARGUMENT...]
# WORK is a folder next to DATA, or in it if DATA cannot be renamed. Its entries say how far a swap is,
# so each step can be repeated:
#
#   snapshot  the id of what is restored
#   new       the copy, which may be incomplete
#   ready     the same, once the swap has begun
#   leaving   the entries that have left DATA so far, if WORK is in DATA
#   old       all of the replaced data
set -eu
step=$1 data=$2 work=${3-}

fail() { echo "$1" >&2; exit 1; }
mount_of() { grep mnt_id /proc/self/fdinfo/3 3<"$1"; }
has_begun() { [ -e "$work/ready" ] || [ -e "$work/old" ]; }

entries() {
  folder=$1
  shift
  find "$folder" -mindepth 1 -maxdepth 1 ! -path "$work" "$@"
}

# move_entries FROM TO: replaces no file.
move_entries() {
  # shellcheck disable=SC2016
  entries "$1" -exec sh -c 'mv -n "$@" "$0"' "$2" {} + && [ -z "$(entries "$1" -print)" ]
}

copy_owner() { chown "$(stat -c %u:%g "$1")" "$2" && chmod "$(stat -c %a "$1")" "$2"; }

swap_whole() {
  if [ ! -e "$work/old" ] && ! mv "$data" "$work/old"; then
    mv "$work/ready" "$work/new"
    fail "the data cannot be renamed"
  fi
  # An engine creates the source of a bind mount if it is missing.
  if [ -e "$data" ]; then rmdir "$data"; fi
  mv "$work/ready" "$data"
}

swap_entries() {
  if [ ! -e "$work/old" ]; then
    mkdir -p "$work/leaving"
    if ! { copy_owner "$data" "$work/leaving" && move_entries "$data" "$work/leaving"; }; then
      move_entries "$work/leaving" "$data"
      mv "$work/ready" "$work/new"
      fail "some files of the data cannot be renamed"
    fi
    mv "$work/leaving" "$work/old"
  fi
  copy_owner "$work/ready" "$data"
  move_entries "$work/ready" "$data" || fail "files were written since the swap began"
  rmdir "$work/ready"
}

case $step in
  can-rename)
    if [ ! -L "$data" ] && { [ ! -e "$data" ] || [ "$(mount_of "$data")" = "$(mount_of "${data%/*}")" ]; }; then
      echo yes
    fi
    ;;
  # Removes a copy that is not in use. Of a swap that has begun, prints the state and the snapshot.
  reset)
    if ! has_begun; then rm -rf "$work"
    elif [ -e "$work/ready" ]; then echo "swapping $(cat "$work/snapshot")"
    else echo "swapped $(cat "$work/snapshot")"
    fi
    ;;
  # SNAPSHOT BYTES. The container also has the data at /live, with all that is mounted in it.
  prepare)
    [ -e "$data" ] || fail "it does not exist"
    [ -d "${work%/*}" ] || fail "it is a link to a file, or a mounted file"
    if grep -q '^[^ ]* [^ ]* [^ ]* [^ ]* /live/' /proc/self/mountinfo; then
      fail "another file system is mounted in it"
    fi
    # A full disk would stop the services.
    free=$(($(stat -f -c '%a * %S' "${work%/*}") / 1048576)) needed=$((($5 + $5 / 10) / 1048576))
    [ "$free" -gt "$needed" ] || fail "the copy needs $needed MiB, and its file system has $free MiB free"
    mkdir -m 700 "$work"
    echo "$4" >"$work/snapshot"
    ;;
  flush)
    [ "$(stat -c %F "$work/new" | cut -c 1)" = "$(stat -c %F "$data" | cut -c 1)" ] ||
      fail "a file and a folder cannot replace each other"
    sync -f "$work"
    ;;
  swap)
    has_begun || mv "$work/new" "$work/ready"
    if [ ! -e "$work/ready" ]; then exit 0; fi
    if [ "${work%/*}" = "$data" ]; then swap_entries; else swap_whole; fi
    sync "$work" "$data"
    ;;
  # A part of the replaced data must not count as all of it.
  drop) mv "$work/old" "$work/dropped" && rm -rf "$work" ;;
  *) fail "unknown step $step" ;;
esac
