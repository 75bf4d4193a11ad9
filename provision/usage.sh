# Prints the ports, routes and disk space in use, and whether the kernel emulates other processors.
# Changes nothing. Runs as root. The variable `root` is the engine's data folder.
PATH=$PATH:/usr/sbin:/sbin

ss -lntup | sed 's/^/socket /'
{ ip -o -4 route show; ip -o -6 route show; } | sed 's/^/route /'
# Unlike `df`, this includes the blocks that are reserved for root, which the engine can use.
stat -f -c 'disk %f %S' "${root:-}"

# A host that is itself a container has the kernel's emulators, but may not have their list mounted.
# Emulators are the entries for ELF files.
unshare -m sh <<'END'
formats=/proc/sys/fs/binfmt_misc
[ -e $formats/status ] || mount -t binfmt_misc none $formats || exit
if grep -qs '^magic 7f454c46' $formats/*; then echo emulates true; else echo emulates false; fi
END
