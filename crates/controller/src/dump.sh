#!/bin/sh
# Runs its arguments in a service's container, and ends them when its standard input closes. The
# engine has no call that ends a command in a container.

# end_leaves PID: PostgreSQL restarts if an orphan dies of a signal, so parents outlive their children.
end_leaves() {
  for file in /proc/[0-9]*/stat; do
    read -r line <"$file" || continue
    case ${line##*') '} in [!Z]" $1 "*) end_leaves "${line%% *}"; set -- "$1" parent ;; esac
  done
  if [ $# = 1 ]; then kill -s "$signal" "$1"; fi
}

exec 3<&0
"$@" </dev/null 3<&- &
dump=$!
{
  read -r _ <&3
  for signal in TERM TERM KILL KILL KILL; do end_leaves "$dump"; sleep 1; done
  # The command keeps starting new processes. The engine has given it a process group of its own.
  kill -s KILL -- "-$$" || true
} >/dev/null 2>&1 &
wait "$dump" 2>/dev/null
code=$?
# AppArmor can refuse the signal. The watcher then ends with the input, which stays open until this has ended.
if kill $! 2>/dev/null; then wait $! 2>/dev/null; fi
exit "$code"
