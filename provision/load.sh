# shellcheck shell=sh
# Prints the load average, the number of processors, and the total, free and available blocks of the
# engine's disk with their size. Changes nothing. The variable `root` is the engine's data folder.
cut -d ' ' -f 1 /proc/loadavg
nproc
stat -f -c '%b %f %a %S' "${root:-}"
