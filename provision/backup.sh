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

# ssh would try to add the server's other keys to `known_hosts`, which is a secret that nobody can write to.
{ printf '\nHost *\n  UpdateHostKeys no\n' >>/etc/ssh/ssh_config; } 2>/dev/null || true

exec_restic() {
  while IFS= read -r option; do
    if [ -n "$option" ]; then set -- --option "$option" "$@"; fi
  done <<END
${HOIST_OPTIONS-}
END
  exec restic "$@"
}
restic() (exec_restic "$@")

# in_turn ARGUMENT...: runs restic once no lock is in its way. restic cannot tell that the process of
# another container has died, so the lock of that one lasts until it is 30 minutes old.
in_turn() {
  for _ in $(seq 7); do
    restic --retry-lock 5m "$@" && return
    outcome=$?
    if [ "$outcome" != 11 ]; then break; fi
    echo "waiting for another user of the repository" >&2
    restic unlock --quiet >&2
  done
  return "$outcome"
}

missing='bucket does not exist|ContainerNotFound'

# read_config RETRIES [OPTION]: sets `found` to the exit code of restic. restic itself would try for a
# quarter of an hour, also for a missing bucket.
read_config() {
  found=0 ticks=0
  : >/tmp/error
  exec_restic ${2:+"$2"} cat config >/dev/null 2>/tmp/error &
  while sleep 0.2 && kill -0 $! 2>/dev/null; do
    ticks=$((ticks + 1))
    if [ $ticks -gt 300 ] || grep -qE "$missing" /tmp/error || [ "$(grep -c retrying /tmp/error)" -gt "$1" ]; then
      kill -KILL $! || true
    fi
  done 2>/dev/null
  wait $! || found=$?
}

# open RETRIES: sets `found` to 0, or to 10 if there is no repository.
open() {
  read_config "$1" --no-lock
  if grep -qE "$missing" /tmp/error; then found=10; fi
  case $found in
    0 | 10) ;;
    *) cat /tmp/error >&2; echo "cannot open $RESTIC_REPOSITORY" >&2; exit $((found > 128 ? 1 : found)) ;;
  esac
}

# open_or_create [MUST_EXIST]
open_or_create() {
  open 20
  if [ "$found" = 10 ]; then
    if [ -n "${1-}" ]; then echo "there is no repository at $RESTIC_REPOSITORY" >&2; exit 10; fi
    restic init >/dev/null
    echo "created the repository $RESTIC_REPOSITORY"
  fi
}

# list TAGS: writes a line for each snapshot to /tmp/snapshots, the oldest first.
list() {
  : >/tmp/snapshots
  restic --no-lock snapshots --json --tag "$1" >/tmp/listed || return
  sed 's/{"time"/\n/g' /tmp/listed >/tmp/snapshots
}

# ids OPTION_OF_GREP...: prints the ids of some of these lines.
ids() { grep "$@" /tmp/snapshots | sed -n 's/.*"short_id":"\([0-9a-f]*\)".*/\1/p'; }

# accept: removes the tag `partial` from the snapshot `id`, which gives it another id.
accept() {
  until restic tag --quiet --retry-lock 1m --remove partial "$id" >/dev/null 2>/tmp/error; do
    # A repository that only appends keeps both snapshots, with an error.
    [ $? = 11 ] || break
    echo "waiting for another user of the repository"
    restic unlock --quiet
  done
  list "$tags"
  id=$(ids "\"original\":\"$id" | tail -n 1)
  if [ -z "$id" ]; then cat /tmp/error >&2; exit 1; fi
}

# measure SNAPSHOT: sets `bytes`, `file_bytes` and, if the snapshot has a dump, `dump_bytes`.
measure() {
  restic --no-lock ls --json "$1" /backup/dump >/tmp/listed || return
  bytes=$(sed -n 's/.*"total_bytes_processed":\([0-9]*\).*/\1/p' /tmp/listed)
  dump_bytes=$(sed -n 's/^{"name":"output",.*"size":\([0-9]*\).*/\1/p' /tmp/listed)
  file_bytes=$((${bytes:-0} - ${dump_bytes:-0}))
}

# judge SNAPSHOT: compares it with the one that was measured last. Sets `verdict` to 0, or to an exit
# code of `hoist_engine::backups::warning`.
judge() {
  former_files=${file_bytes:-0} former_dump=${dump_bytes:-0}
  measure "$1"
  if [ "$file_bytes" = 0 ] && [ -z "${HOIST_MAY_BE_EMPTY-}" ]; then verdict=90
  elif [ $((file_bytes * 10)) -lt "$former_files" ]; then verdict=91
  elif [ -n "$dump_bytes" ] && [ $((dump_bytes * 10)) -lt "$former_dump" ]; then verdict=92
  elif [ "$dump_bytes" = 0 ]; then verdict=93
  else verdict=0
  fi
}

# Takes a lock if it can, because a prune deletes the files that it has rewritten.
restore() {
  # Hosts with SELinux refuse to remove its label, and the others to write it.
  set -- restore --verify --sparse --exclude-xattr security.selinux "$@"
  read_config 2
  case $found in
    0) in_turn "$@" ;;
    # A prune has its lock. It may have died with its host, and a restore must not wait for that.
    11) restic --no-lock "$@" || in_turn "$@" ;;
    # The credentials only read, or the server's disk is full.
    *) restic --no-lock "$@" ;;
  esac
}

case ${1-} in
  # HOST TAGS files|loaded [OPTION_OF_FORGET...]
  # Controllers since storage format 5 also set HOIST_VOLUME to the key of the data, HOIST_FORMER to
  # the tags of the snapshot to compare with, and HOIST_MUST_EXIST once the pool has had a repository.
  # Since format 13, HOIST_MOMENT may name the folder that the controller's `capture` has prepared. The
  # volume is at /live/data then, and a dump is in the folder HOIST_DUMP.
  hoist-save)
    host=$2 tags=$3 kind=$4 dump='' verdict=0 last_change='' parent='' leftovers=''
    shift 4
    trap 'rm -rf /tmp/cache /backup/dump/output ${HOIST_MOMENT:+"$HOIST_MOMENT"}' EXIT
    if [ -n "${HOIST_MOMENT-}" ]; then
      if [ -e "$HOIST_MOMENT/data" ]; then
        ln -s "$HOIST_MOMENT" /backup
      else
        last_change=$(cat "$HOIST_MOMENT/last-change")
        ln -s /live /backup
      fi
      if [ -n "${HOIST_DUMP-}" ]; then ln -s "$HOIST_DUMP" /backup/dump; fi
    fi
    open_or_create "${HOIST_MUST_EXIST-}"
    # Removes only the locks that nobody has renewed for 30 minutes.
    restic unlock --quiet
    if [ -f /backup/data ]; then tags=$tags,file; fi
    if [ -d /backup/dump ]; then dump=/backup/dump/output; fi
    if [ -n "$dump" ] && [ ! -s "$dump" ]; then echo "the dump has printed nothing" >&2; exit 1; fi
    # The first snapshot has none before it. An error must not keep this one from being made.
    is_measured=yes
    if [ -n "${HOIST_FORMER-}" ]; then
      if list "$HOIST_FORMER" 2>/tmp/error && former=$(ids -v '"partial"' | tail -n 1) &&
        { [ -z "$former" ] || measure "$former" 2>/tmp/error; }; then
        leftovers=$(ids '"partial"')
        if [ -n "$last_change" ]; then parent=$(ids -v '"replaced"' | tail -n 1); fi
      else
        is_measured=no
        echo "cannot read the snapshot before it: $(cat /tmp/error)" >&2
      fi
    fi
    code=0
    # A snapshot of live data is partial until it is known that nothing has changed, also if this is killed.
    in_turn backup --host "$host" --tag "$tags${last_change:+,partial}" --group-by tags \
      ${parent:+--parent "$parent"} --exclude '*.hoist-restore' /backup/data ${dump:+"$dump"} >/tmp/saved || code=$?
    if [ "$code" != 0 ] && [ "$code" != 3 ]; then exit "$code"; fi
    id=$(sed -n 's/^snapshot \(.*\) saved$/\1/p' /tmp/saved)
    if [ -n "$last_change" ]; then
      if [ "$(find /backup/data -exec stat -c %Z {} + 2>/dev/null | sort -n | tail -n 1)" != "$last_change" ]; then
        echo "$HOIST_VOLUME on $host: it has changed while it was read"
        exit 95
      fi
      if [ "$code" = 3 ]; then exit 3; fi
      accept
    elif [ "$code $kind" = "3 files" ]; then
      # The snapshot lacks files. A restore that loads the dump needs none.
      in_turn tag --add partial "$id"
      exit 3
    fi
    echo "${HOIST_VOLUME:-volume} on $host: saved $(sed -n 's/^processed //p' /tmp/saved) as snapshot $id"
    if [ "$is_measured" = no ]; then exit 1; fi
    if [ -n "${HOIST_FORMER-}" ]; then judge "$id"; fi
    if [ -n "$leftovers" ] && list "$tags"; then
      # No restore uses them, so they can wait for the next backup if the repository is busy.
      ids '"partial"' | while read -r one; do restic forget "$one" >/dev/null 2>&1 || break; done
    fi
    # A snapshot that has lost data must not push out a good one.
    if [ $# != 0 ] && [ "$verdict" = 0 ]; then
      # With code 11, another process has a lock. The next backup removes the old snapshots then.
      # Other codes become 1, because 3 would say that the snapshot lacks files.
      restic forget --quiet --retry-lock 1m --tag "$tags" --group-by tags --prune "$@" || [ $? = 11 ] || exit 1
    fi
    exit "$verdict"
    ;;
  # [MUST_EXIST]
  hoist-open) open_or_create "${2-}" ;;
  # HOST TAGS: saves data that a restore has replaced, and prints the id.
  hoist-keep)
    tags=$3,replaced
    if [ -f /backup/data ]; then tags=$tags,file; fi
    restic unlock --quiet
    in_turn backup --host "$2" --tag "$tags" --force /backup/data >/tmp/saved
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
