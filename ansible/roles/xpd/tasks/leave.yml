---
- name: Stop and disable xpd
  ansible.builtin.systemd:
    name: xpd.service
    state: stopped
    enabled: false
  failed_when: false

- name: Remove the package, which stops PostgreSQL
  ansible.builtin.apt:
    name: xpd
    state: absent

- name: Remove the data, the secrets and the firewall rules
  ansible.builtin.shell: |
    found=
    for path in /var/lib/xpd/* /var/lib/xpd/.[!.]* /etc/xpd /etc/profile.d/xpd.sh /etc/nftables.d/xpd.nft /etc/sysctl.d/60-xpd.conf \
      /etc/tmpfiles.d/xpd-huge-pages.conf /etc/needrestart/conf.d/xpd.conf /var/cache/xpd_*.deb \
      /etc/systemd/system/multi-user.target.wants/xpd-firewall.service /etc/systemd/system/xpd-firewall.service; do
      [ ! -e "$path" ] || { rm -rf "$path" && found=yes; }
    done
    ! nft list table inet xpd > /dev/null 2>&1 || nft delete table inet xpd
    mountpoint -q /var/lib/xpd || rmdir /var/lib/xpd 2> /dev/null || true
    echo "$found"
  register: xpd_left
  changed_when: xpd_left.stdout == 'yes'

- name: Purge the package's configuration
  ansible.builtin.command: dpkg --purge xpd
  register: xpd_purged
  changed_when: "'Purging' in xpd_purged.stdout"
