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

exec_restic() {
  while IFS= read -r option; do
    if [ -n "$option" ]; then set -- --option "$option" "$@"; fi
  done <<END
${HOIST_OPTIONS-}
END
  exec restic "$@"
}
restic() (exec_restic "$@")

# open RETRIES: sets `found` to 0, or to 10 if there is no repository. restic itself would try for a
# quarter of an hour, also for a missing bucket.
open() {
  found=0 ticks=0 missing='bucket does not exist|ContainerNotFound'
  : >/tmp/error
  exec_restic --no-lock cat config >/dev/null 2>/tmp/error &
  while sleep 0.2 && kill -0 $! 2>/dev/null; do
    ticks=$((ticks + 1))
    if [ $ticks -gt 300 ] || grep -qE "$missing" /tmp/error || [ "$(grep -c retrying /tmp/error)" -gt "$1" ]; then
      kill -KILL $! || true
    fi
  done 2>/dev/null
  wait $! || found=$?
  if grep -qE "$missing" /tmp/error; then found=10; fi
  case $found in
    0 | 10) ;;
    *) cat /tmp/error >&2; echo "cannot open $RESTIC_REPOSITORY" >&2; exit $((found > 128 ? 1 : found)) ;;
  esac
}

# measure SNAPSHOT...: sets `bytes`, `file_bytes` and, if the snapshot has a dump, `dump_bytes`.
measure() {
  restic --no-lock ls --json "$@" /backup/dump >/tmp/listed || return
  bytes=$(sed -n 's/.*"total_bytes_processed":\([0-9]*\).*/\1/p' /tmp/listed)
  dump_bytes=$(sed -n 's/^{"name":"output",.*"size":\([0-9]*\).*/\1/p' /tmp/listed)
  file_bytes=$((${bytes:-0} - ${dump_bytes:-0}))
}

# judge SNAPSHOT: compares it with the one that was measured last. Sets `verdict` to 0, or to an exit
# code of `hoist_engine::backups::warning`.
judge() {
  former_files=${file_bytes:-0} former_dump=${dump_bytes:-0}
  measure "$1"
  if [ "$file_bytes" = 0 ]; then verdict=90
  elif [ $((file_bytes * 10)) -lt "$former_files" ]; then verdict=91
  elif [ -n "$dump_bytes" ] && [ $((dump_bytes * 10)) -lt "$former_dump" ]; then verdict=92
  elif [ "$dump_bytes" = 0 ]; then verdict=93
  else verdict=0
  fi
}

# Hosts with SELinux refuse to remove its label, and the others to write it.
restore() { restic --no-lock restore --verify --sparse --exclude-xattr security.selinux "$@"; }

case ${1-} in
  # HOST TAGS files|loaded [OPTION_OF_FORGET...]
  # Controllers since storage format 5 also set HOIST_VOLUME to the key of the data, HOIST_FORMER to
  # the tags of the snapshot to compare with, and HOIST_MUST_EXIST once the pool has had a repository.
  hoist-save)
    host=$2 tags=$3 kind=$4 dump='' verdict=0
    shift 4
    trap 'rm -rf /tmp/cache /backup/dump/output' EXIT
    open 20
    if [ "$found" = 10 ]; then
      if [ -n "${HOIST_MUST_EXIST-}" ]; then echo "there is no repository at $RESTIC_REPOSITORY" >&2; exit 10; fi
      restic init >/dev/null
      echo "created the repository $RESTIC_REPOSITORY"
    fi
    # Removes only the locks of processes that have died.
    restic unlock --quiet
    if [ -f /backup/data ]; then tags=$tags,file; fi
    if [ -d /backup/dump ]; then dump=/backup/dump/output; fi
    if [ "$kind" = loaded ] && [ ! -s "$dump" ]; then echo "the dump has printed nothing to load" >&2; exit 1; fi
    # The first snapshot has none before it. Any other error must not keep this one from being made.
    is_measured=yes
    if [ -n "${HOIST_FORMER-}" ] && ! measure --tag "$HOIST_FORMER" latest 2>/tmp/error; then
      if ! grep -q 'no snapshot found' /tmp/error; then
        is_measured=no
        echo "cannot read the snapshot before it: $(cat /tmp/error)" >&2
      fi
    fi
    code=0
    restic backup --retry-lock 10m --host "$host" --tag "$tags" --group-by tags --exclude '*.hoist-restore' \
      /backup/data ${dump:+"$dump"} >/tmp/saved || code=$?
    # With code 3, the snapshot lacks files. A restore that loads the dump needs none.
    case "$code $kind" in
      0* | "3 loaded") ;;
      "3 files") restic tag --retry-lock 10m --add partial --tag "$tags" latest; exit 3 ;;
      *) exit "$code" ;;
    esac
    id=$(sed -n 's/^snapshot \(.*\) saved$/\1/p' /tmp/saved)
    echo "${HOIST_VOLUME:-volume} on $host: saved $(sed -n 's/^processed //p' /tmp/saved) as snapshot $id"
    if [ "$is_measured" = no ]; then exit 1; fi
    if [ -n "${HOIST_FORMER-}" ]; then judge "$id"; fi
    # A snapshot that has lost data must not push out a good one. A dump that never prints anything may
    # write to the volume instead.
    if [ $# != 0 ] && { [ "$verdict" = 0 ] || [ "$verdict" = 93 ]; }; then
      # With code 11, another process has a lock. The next backup removes the old snapshots then.
      restic forget --quiet --retry-lock 1m --tag "$tags" --group-by tags --prune "$@" || [ $? = 11 ]
    fi
    exit "$verdict"
    ;;
  # HOST TAGS: saves data that a restore has replaced, and prints the id.
  hoist-keep)
    tags=$3,replaced
    if [ -f /backup/data ]; then tags=$tags,file; fi
    restic unlock --quiet
    restic backup --retry-lock 10m --host "$2" --tag "$tags" --force /backup/data >/tmp/saved
    id=$(sed -n 's/^snapshot \(.*\) saved$/\1/p' /tmp/saved)
    # It becomes the only copy, and may share damaged parts with older snapshots.
    restic --no-lock --no-cache dump "$id" /backup >/dev/null
    echo "$id"
    ;;
  # SNAPSHOT PATH: prints `f` and a file, or `d` and the tar archive of a folder.
  hoist-read)
    restic --no-lock ls --json "$2" "$3" >/tmp/listed
    case $(sed -n '2s/.*,"type":"\([a-z]*\)",.*/\1/p' /tmp/listed) in
      file) printf f ;;
      dir) printf d ;;
      *) exit 94 ;;
    esac
    restic --no-lock --quiet dump "$2" "$3"
    ;;
  # TAG
  hoist-list)
    open 2
    if [ "$found" = 10 ]; then exit 10; fi
    restic --no-lock snapshots --json --tag "$2"
    ;;
  # SNAPSHOT [FORMER_SNAPSHOT]
  hoist-judge)
    if [ $# = 3 ]; then measure "$3"; fi
    judge "$2"
    exit "$verdict"
    ;;
  # Prints the size, the time and the inode of each file. A service may remove one meanwhile.
  hoist-files) find /backup/data -type f -exec stat -c '%s %y %i' {} + 2>/dev/null | sort ;;
  # SNAPSHOT PART [NAME]: writes to what is mounted in place of the part, or else to NAME in /parent.
  hoist-restore)
    if [ -d /backup/data ] && [ -n "$(find /backup/data -mindepth 1 -maxdepth 1 ! -name lost+found)" ]; then
      echo "the folder or device of the volume has files; move them away on the host" >&2
      exit 1
    fi
    if [ "$3" = dump ]; then
      # The empty folder gets its owner and its mode back.
      restore --target / --exclude '/backup/data/*' "$2"
    elif [ $# = 3 ]; then
      restore --target / --include "/backup/$3" "$2"
    else
      # A copy from another file system would fill the holes of a sparse file.
      trap 'rm -rf /tmp/cache /parent/.hoist-restoring' EXIT
      restore --target /parent/.hoist-restoring --include "/backup/$3" "$2"
      mv "/parent/.hoist-restoring/backup/$3" "/parent/$4"
    fi
    ;;
  *) restic "$@" ;;
esac
