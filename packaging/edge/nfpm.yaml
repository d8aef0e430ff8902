# The contents of the Debian package for application hosts. Unlike the package xpd, it does not depend on PostgreSQL.
# "make package" sets VERSION and ARCH.
name: xpd-edge
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: web
priority: optional
maintainer: The xpd maintainers <maintainers@xpd.invalid>
license: Apache-2.0
description: |
  Sidecar for the xpd A/B testing service
  An edge runs next to an application. It assigns treatments without a network
  request, and buffers events on disk until the xpd cluster has stored them.
depends:
  - init-system-helpers (>= 1.52)
  - passwd
contents:
  # The binary has a private path, so that a host can have both packages and upgrade each on its own.
  - src: ${BIN}/${ARCH}/xpd
    dst: /usr/lib/xpd-edge/xpd
    expand: true
    file_info: {mode: 0755}
  - src: packaging/edge/xpd-edge.service
    dst: /lib/systemd/system/xpd-edge.service
    file_info: {mode: 0644}
  - src: packaging/edge/edge.yaml
    dst: /etc/xpd-edge/edge.yaml
    type: config|noreplace
    file_info: {mode: 0644}
  - src: LICENSE
    dst: /usr/share/doc/xpd-edge/copyright
    file_info: {mode: 0644}
  - src: docs/sdks/edge.md
    dst: /usr/share/doc/xpd-edge/edge.md
    file_info: {mode: 0644}
scripts:
  postinstall: packaging/edge/postinst
  preremove: packaging/edge/prerm
  postremove: packaging/edge/postrm
deb:
  compression: xz
