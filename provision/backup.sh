#!/bin/sh
# The entrypoint of the job `hoist-backup`: runs restic with the credentials of `x-backup`.
# A snapshot has the files in /backup/data, and may have the file /backup/dump/output.
set -eu

export RESTIC_PASSWORD_FILE=/run/secrets/password RESTIC_CACHE_DIR=/tmp/cache
# An ended container stays for its log.
trap 'rm -rf /tmp/cache' EXIT

# The lines are values, and no shell code.
if [ -f /run/secrets/environment ]; then
  while IFS= read -r line || [ -n "$line" ]; do
    line=${line%"$(printf '\r')"}
    line=${line#export }
    name=${line%%=*} value=${line#*=}
    case $name in
      '' | \#*) continue ;;
      "$line" | [0-9]* | *[!A-Za-z0-9_]*) echo "x-backup.environment has a line that is not NAME=VALUE" >&2; exit 2 ;;
    esac
    case $value in \"*\" | \'*\') value=${value#?}; value=${value%?} ;; esac
    export "$name=$value"
  done </run/secrets/environment
fi

# restic itself would try for a quarter of an hour. Code 10 means that there is no repository.
open() {
  found=0
  timeout 60 restic --no-lock cat config >/dev/null 2>/tmp/error || found=$?
  if grep -q "bucket does not exist" /tmp/error; then found=10; fi
  case $found in
    0 | 10) ;;
    *) cat /tmp/error >&2; echo "cannot open $RESTIC_REPOSITORY" >&2; exit "$found" ;;
  esac
}

case ${1-} in
  # HOST TAGS files|loaded [OPTION_OF_FORGET...]
  hoist-save)
    host=$2 tags=$3 kind=$4 dump=
    shift 4
    trap 'rm -rf /tmp/cache /backup/dump/output' EXIT
    open
    if [ "$found" = 10 ]; then restic init; fi
    # Removes only the locks of processes that have died.
    restic unlock
    if [ -f /backup/data ]; then tags=$tags,file; fi
    if [ -d /backup/dump ]; then dump=/backup/dump/output; fi
    if [ "$kind" = loaded ] && [ ! -s "$dump" ]; then echo "the dump has printed nothing to load" >&2; exit 1; fi
    code=0
    restic backup --retry-lock 10m --host "$host" --tag "$tags" --group-by tags /backup/data ${dump:+"$dump"} || code=$?
    # With code 3, the snapshot lacks files. A restore that loads the dump needs none.
    case "$code $kind" in
      0* | "3 loaded") ;;
      "3 files") restic tag --retry-lock 10m --add partial --tag "$tags" latest; exit 3 ;;
      *) exit "$code" ;;
    esac
    # With code 11, another process has a lock. The next backup removes the old snapshots then.
    if [ $# != 0 ]; then
      restic forget --quiet --retry-lock 1m --tag "$tags" --group-by tags --prune "$@" || [ $? = 11 ]
    fi
    ;;
  # TAG
  hoist-list)
    open
    if [ "$found" = 10 ]; then echo '[]'; else restic --no-lock snapshots --json --tag "$2"; fi
    ;;
  # SNAPSHOT PART [NAME]: writes to what is mounted in place of the part, or else to NAME in /parent.
  hoist-restore)
    if [ -d /backup/data ] && [ -n "$(find /backup/data -mindepth 1 -maxdepth 1 ! -name lost+found)" ]; then
      echo "the folder or device of the volume has files; move them away on the host" >&2
      exit 1
    fi
    if [ "$3" = dump ]; then
      # The empty folder gets its owner and its mode back.
      restic --no-lock restore --verify --target / --exclude '/backup/data/*' "$2"
    elif [ $# = 3 ]; then
      restic --no-lock restore --verify --target / --include "/backup/$3" "$2"
    else
      restic --no-lock restore --verify --target /tmp/file --include "/backup/$3" "$2"
      cp -p "/tmp/file/backup/$3" "/parent/$4"
    fi
    ;;
  *) restic "$@" ;;
esac
