# Prints the ports, routes and disk space in use, and whether the kernel emulates other processors.
# Changes nothing. Runs as root. The variable `root` is the engine's data folder, and `store`
# has the status of its storage driver.
PATH=$PATH:/usr/sbin:/sbin

ss -lntup | sed 's/^/socket /'
{ ip -o -4 route show; ip -o -6 route show; } | sed 's/^/route /'
# The containerd image store ignores that folder, unless the engine has started containerd itself.
case ${store:-} in *io.containerd.snapshotter*)
  if [ ! -S /run/docker/containerd/containerd.sock ]; then
    root=$(sed -n "/^ *\[/q; s/^ *root *= *[\"']\([^\"']*\).*/\1/p" /etc/containerd/config.toml 2>/dev/null)
    root=${root:-/var/lib/containerd}
  fi
  ;;
esac
# Unlike `df`, this includes the blocks that are reserved for root, which the engine can use.
stat -f -c 'disk %f %S' "${root:-}"

# A host that is itself a container has the kernel's emulators, but may not have their list mounted.
# Emulators are the entries for ELF files.
unshare -m sh <<'END'
formats=/proc/sys/fs/binfmt_misc
[ -e $formats/status ] || mount -t binfmt_misc none $formats || exit
if grep -qs '^magic 7f454c46' $formats/*; then echo emulates true; else echo emulates false; fi
END
