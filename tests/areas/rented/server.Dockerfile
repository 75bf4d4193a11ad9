# The last steps of the image `hoist-test-host:rented`: Debian's packages of what Ubuntu 26.04 has,
# and user data as providers and their tutorials have it.
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
       cloud-init needrestart nftables rust-coreutils sudo-rs systemd-resolved ufw

# Ubuntu keeps GNU's cp, mv and rm.
RUN ln -s /usr/bin/sudo-rs /usr/local/bin/sudo \
    && ln -s /usr/lib/cargo/bin/coreutils/* /usr/local/bin \
    && rm /usr/local/bin/cp /usr/local/bin/mv /usr/local/bin/rm

# Programs ask the stub resolver, which asks the servers that the boot script has written.
RUN printf '%s\n' '#!/bin/sh' 'grep -q 127.0.0.53 /etc/resolv.conf && exit' 'mkdir -p /etc/systemd/resolved.conf.d' \
       '{ echo [Resolve]; sed -n "s/^nameserver /DNS=/p" /etc/resolv.conf; } >/etc/systemd/resolved.conf.d/servers.conf' \
       'echo nameserver 127.0.0.53 >/etc/resolv.conf' >/usr/local/sbin/use-stub \
    && chmod +x /usr/local/sbin/use-stub && mkdir /etc/systemd/system/systemd-resolved.service.d \
    && printf '[Service]\nExecStartPre=+/usr/local/sbin/use-stub\n' >/etc/systemd/system/systemd-resolved.service.d/stub.conf

# One package has an update.
RUN mkdir -p /srv/updates/files/DEBIAN && cd /srv/updates \
    && for version in 1 2; do \
         printf 'Package: outdated\nVersion: %s\nArchitecture: all\nMaintainer: test\nDescription: test\n' $version \
           >files/DEBIAN/control && dpkg-deb --build files $version.deb; \
       done \
    && dpkg --install 1.deb \
    && { cat files/DEBIAN/control; echo Filename: ./2.deb; echo "Size: $(stat -c %s 2.deb)"; \
         echo "SHA256: $(sha256sum <2.deb | cut -d ' ' -f 1)"; } >Packages \
    && echo 'deb [trusted=yes] file:/srv/updates ./' >/etc/apt/sources.list.d/updates.list

# ufw admits the ports of the cluster from everywhere, so only Hoist's rules can close them.
RUN printf '%s\n' 'datasource_list: [NoCloud]' 'network: {config: disabled}' 'preserve_hostname: true' \
       'apt: {preserve_sources_list: true}' >/etc/cloud/cloud.cfg.d/99-container.cfg \
    && mkdir -p /var/lib/cloud/seed/nocloud && cd /var/lib/cloud/seed/nocloud \
    && echo 'instance-id: rented' >meta-data \
    && printf '%s\n' '#cloud-config' 'users: []' 'ssh_deletekeys: false' 'package_upgrade: true' 'runcmd:' \
       '- echo AllowTcpForwarding no >/etc/ssh/sshd_config.d/forwarding.conf' \
       '- ufw limit ssh' '- ufw allow 80,443,2376,2377,7946/tcp' '- ufw allow 4789,7946/udp' \
       '- ufw allow proto esp from any' '- ufw --force enable' '- touch /run/before-reboot' \
       'power_state: {mode: reboot}' >user-data
