---
- name: Install nftables
  ansible.builtin.apt:
    name: nftables
    update_cache: true
    cache_valid_time: 3600

# Host names are resolved now, because DNS is not yet available at boot, and one unresolved name makes nft reject all rules.
- name: Resolve host names
  ansible.builtin.command:
    argv: [getent, ahosts, "{{ item }}"]
  loop: "{{ firewall_names }}"
  register: firewall_found
  changed_when: false
  failed_when: false
  check_mode: false

- name: Check that all host names were resolved
  ansible.builtin.assert:
    that: firewall_unknown | length == 0
    fail_msg: >-
      {{ inventory_hostname }} cannot resolve {{ firewall_unknown | join(', ') }} for the firewall rules. Use an IP address instead of the
      name. For a host of the inventory, set its cluster_address.
    quiet: true
  vars:
    firewall_unknown: "{{ firewall_found.results | rejectattr('rc', 'eq', 0) | map(attribute='item') | list }}"

- name: Create the rules directory
  ansible.builtin.file:
    path: /etc/nftables.d
    state: directory
    owner: root
    group: root
    mode: "0755"

- name: Write the rules
  ansible.builtin.template:
    src: xpd.nft.j2
    dest: /etc/nftables.d/xpd.nft
    owner: root
    group: root
    mode: "0644"
    validate: nft --check --file %s

# The rules are loaded in every run, because an earlier run may have been interrupted after writing them, or the rules may have been
# flushed.
- name: Load the rules
  ansible.builtin.shell: |
    before=$(nft list table inet xpd 2> /dev/null)
    nft --file /etc/nftables.d/xpd.nft || exit
    [ "$before" = "$(nft list table inet xpd)" ] || echo loaded
  register: firewall_loaded
  changed_when: firewall_loaded.stdout == 'loaded'

- name: Include the rules in nftables.conf, so that they survive a reload of the host's rules
  ansible.builtin.lineinfile:
    path: /etc/nftables.conf
    line: include "/etc/nftables.d/*.nft"
    owner: root
    group: root
    mode: "0755"
    create: true

- name: Install the systemd unit that loads the rules at boot
  ansible.builtin.copy:
    src: xpd-firewall.service
    dest: /etc/systemd/system/xpd-firewall.service
    owner: root
    group: root
    mode: "0644"
  register: firewall_unit

- name: Enable the systemd unit
  ansible.builtin.systemd:
    name: xpd-firewall.service
    enabled: true
  when: not (ansible_check_mode and firewall_unit is changed)
