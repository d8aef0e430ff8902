---
- name: Install nftables
  ansible.builtin.apt:
    name: nftables
    update_cache: true
    cache_valid_time: 3600

# At boot there is nobody to ask yet, and one name that is not found refuses all rules.
- name: Look up the addresses of names
  ansible.builtin.command:
    argv: [getent, ahosts, "{{ item }}"]
  loop: "{{ firewall_names }}"
  register: firewall_found
  changed_when: false
  failed_when: false
  check_mode: false

- name: Check that all were found
  ansible.builtin.assert:
    that: firewall_unknown | length == 0
    fail_msg: >-
      {{ inventory_hostname }} finds no address of {{ firewall_unknown | join(', ') }}, to let it through the firewall. Write the address:
      for a host of the inventory as its cluster_address.
    quiet: true
  vars:
    firewall_unknown: "{{ firewall_found.results | rejectattr('rc', 'eq', 0) | map(attribute='item') | list }}"

- name: Make the folder of rules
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

# In every run: an earlier one may have ended after it wrote them, or somebody flushed them.
- name: Load the rules
  ansible.builtin.shell: |
    before=$(nft list table inet xpd 2> /dev/null)
    nft --file /etc/nftables.d/xpd.nft || exit
    [ "$before" = "$(nft list table inet xpd)" ] || echo loaded
  register: firewall_loaded
  changed_when: firewall_loaded.stdout == 'loaded'

- name: Keep them when the host's own rules are loaded
  ansible.builtin.lineinfile:
    path: /etc/nftables.conf
    line: include "/etc/nftables.d/*.nft"
    owner: root
    group: root
    mode: "0755"
    create: true

- name: Write what loads them at boot
  ansible.builtin.copy:
    src: xpd-firewall.service
    dest: /etc/systemd/system/xpd-firewall.service
    owner: root
    group: root
    mode: "0644"
  register: firewall_unit

- name: Turn it on
  ansible.builtin.systemd:
    name: xpd-firewall.service
    enabled: true
  when: not (ansible_check_mode and firewall_unit is changed)
