---
galaxy_info:
  author: The xpd maintainers
  description: Installs xpd edge on an application host
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [all] # means bookworm and trixie; the ansible-lint of bookworm rejects the name trixie
dependencies: []
