# The root file systems of virtual machines.
ARG RELEASE

# A minimal Debian with its kernel and sshd. Bootstrap must work without Docker, iptables, AppArmor
# tools, certificates and D-Bus.
FROM debian:$RELEASE AS bare

# The kernel starts the init of systemd-sysv. initramfs-tools builds the initrd, which mounts the
# disk. Every server installation has iproute2 and sudo.
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
       initramfs-tools iproute2 linux-image-cloud-amd64 openssh-server sudo systemd-sysv \
    && rm -rf /etc/ssh/ssh_host_* /var/lib/apt/lists/* /usr/sbin/policy-rc.d

RUN useradd --create-home --shell /bin/bash debian \
    && install -d -m 700 -o debian -g debian /home/debian/.ssh \
    && echo 'debian ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/debian && chmod 440 /etc/sudoers.d/debian

# Mask timers, because they would use processor time during tests.
RUN printf '%s\n' 'PasswordAuthentication no' 'PermitRootLogin no' 'UseDNS no' 'HostKey /etc/ssh/ssh_host_ed25519_key' \
       >/etc/ssh/sshd_config.d/machine.conf \
    && systemctl enable ssh.service systemd-networkd.service \
    && systemctl mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer e2scrub_reap.service \
       fstrim.timer systemd-networkd-wait-online.service \
    && : >/etc/machine-id

# Save processor time. udev runs programs for each interface of a container.
RUN systemctl mask getty-static.service getty@.service serial-getty@.service \
    && mkdir -p /etc/systemd/system.conf.d /etc/systemd/system/docker.service.d \
    && printf '[Manager]\nDefaultEnvironment=GOGC=400\n' >/etc/systemd/system.conf.d/go.conf \
    && printf '[Service]\nExecStartPost=/bin/udevadm control --stop-exec-queue\n' >/etc/systemd/system/docker.service.d/udev.conf \
    && echo 'KexAlgorithms curve25519-sha256' >/etc/ssh/sshd_config.d/key-exchange.conf

# A server that has Docker already, because an emulated processor needs minutes to install it. The
# engine does not start before Hoist has configured it.
FROM bare AS docker
ARG RELEASE
# Since Debian 13, the client has a package of its own.
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
       apparmor crun dbus docker.io $([ "$RELEASE" = 12 ] || echo docker-cli) iptables ipvsadm nftables pigz \
       unattended-upgrades \
    && rm /etc/systemd/system/multi-user.target.wants/docker.service /etc/systemd/system/sockets.target.wants/docker.socket

# Save more processor time. runc needs seconds for each healthcheck. The engine loads its AppArmor
# profile itself.
RUN ln -s /usr/bin/crun /usr/local/sbin/runc \
    && systemctl mask apparmor.service systemd-logind.service unattended-upgrades.service \
    && sed -i /pam_systemd/d /etc/pam.d/common-session

# The only package source is a folder, which has the same engine under a higher version. Tests of
# updates add it to the list of packages.
RUN mkdir /srv/packages && cd /srv/packages \
    && apt-get download docker.io && dpkg-deb --raw-extract docker.io_*.deb unpacked \
    && sed -i '/^Version:/s/$/+update1/' unpacked/DEBIAN/control \
    && dpkg-deb -Znone --build unpacked engine.deb && rm -r docker.io_*.deb unpacked \
    && : >Packages && rm -rf /etc/apt/sources.list.d/* /var/lib/apt/lists/* \
    && echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list
