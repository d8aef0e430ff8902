namespace: xpd_platform
name: xpd
version: 1.0.0
readme: README.md
authors:
  - The xpd maintainers
description: Deploys and maintains a secured xpd cluster on Debian hosts
license:
  - Apache-2.0
tags: [postgresql, database, experiments]
dependencies:
  ansible.posix: "*"
  community.general: "*"
repository: https://github.com/xpd-platform/xpd
build_ignore: [ansible.cfg, .ansible-lint, inventories]
