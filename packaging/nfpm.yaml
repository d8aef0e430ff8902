# The contents of the Debian package. "make package" sets VERSION, ARCH and LIBC.
name: xpd
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: database
priority: optional
maintainer: The xpd maintainers <maintainers@xpd.invalid>
license: Apache-2.0
description: |
  A/B testing service with a highly available PostgreSQL cluster
  xpd assigns users to the treatments of A/B experiments, records events and
  reports results. Each host runs one xpd process and one PostgreSQL server.
  If the primary fails, xpd promotes a standby with every acknowledged commit.
depends:
  - postgresql-18 | postgresql-17 | postgresql-15 | postgresql-16
  - debconf (>= 0.5) | debconf-2.0
  - init-system-helpers (>= 1.52)
  # Only xpd-engine needs these libraries.
  - libc6 (>= ${LIBC})
  - libgcc-s1
  - libstdc++6 (>= 12)
recommends:
  - pgbackrest
  # From Debian 13 and Ubuntu 24.04 on, zones such as US/Eastern are in this package. Debian 12 has no such package.
  - tzdata-legacy
# The optional endpoints need PgBouncer. It is only suggested, because Debian's package starts a service of its own.
suggests:
  - pgbouncer (>= 1.18)
contents:
  - src: ${BIN}/${ARCH}/xpd
    dst: /usr/bin/xpd
    expand: true
    file_info: {mode: 0755}
  - src: ${BIN}/${ARCH}/pgctl
    dst: /usr/bin/pgctl
    expand: true
    file_info: {mode: 0755}
  - src: ${BIN}/${ARCH}/xpd-engine
    dst: /usr/bin/xpd-engine
    expand: true
    file_info: {mode: 0755}
  - src: packaging/xpd.service
    dst: /lib/systemd/system/xpd.service
    file_info: {mode: 0644}
  # Only root and postgres, the user that xpd runs as, can read the configuration, because it may contain secrets.
  - dst: /etc/xpd
    type: dir
    file_info: {mode: 0750, group: postgres}
  - src: packaging/xpd.yaml
    dst: /etc/xpd/xpd.yaml
    type: config|noreplace
    file_info: {mode: 0640, group: postgres}
  # Ansible writes xpd.conf, so this file has another name.
  - src: packaging/needrestart.conf
    dst: /etc/needrestart/conf.d/50-xpd.conf
    type: config|noreplace
    file_info: {mode: 0644}
  - dst: /var/lib/xpd
    type: dir
    file_info: {mode: 0750, owner: postgres, group: postgres}
  - src: ${BIN}/completion/pgctl.bash
    dst: /usr/share/bash-completion/completions/pgctl
    expand: true
    file_info: {mode: 0644}
  - src: ${BIN}/completion/pgctl.zsh
    dst: /usr/share/zsh/vendor-completions/_pgctl
    expand: true
    file_info: {mode: 0644}
  - src: ${BIN}/completion/pgctl.fish
    dst: /usr/share/fish/vendor_completions.d/pgctl.fish
    expand: true
    file_info: {mode: 0644}
  - src: ${BIN}/completion/xpd.bash
    dst: /usr/share/bash-completion/completions/xpd
    expand: true
    file_info: {mode: 0644}
  - src: ${BIN}/completion/xpd.zsh
    dst: /usr/share/zsh/vendor-completions/_xpd
    expand: true
    file_info: {mode: 0644}
  - src: ${BIN}/completion/xpd.fish
    dst: /usr/share/fish/vendor_completions.d/xpd.fish
    expand: true
    file_info: {mode: 0644}
  - src: LICENSE
    dst: /usr/share/doc/xpd/copyright
    file_info: {mode: 0644}
  - src: packaging/copyright.xpd-engine
    dst: /usr/share/doc/xpd/copyright.xpd-engine
    file_info: {mode: 0644}
  - src: docs
    dst: /usr/share/doc/xpd
    type: tree
scripts:
  preinstall: packaging/deb/preinst
  postinstall: packaging/deb/postinst
  preremove: packaging/deb/prerm
  postremove: packaging/deb/postrm
deb:
  compression: xz
  scripts:
    templates: packaging/deb/templates
