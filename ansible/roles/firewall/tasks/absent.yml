---
- name: Delete the rules file and its systemd unit
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop:
    - /etc/systemd/system/multi-user.target.wants/xpd-firewall.service
    - /etc/systemd/system/xpd-firewall.service
    - /etc/nftables.d/xpd.nft

- name: Unload the rules
  ansible.builtin.shell: |
    nft list table inet xpd > /dev/null 2>&1 || exit 0
    nft delete table inet xpd && echo unloaded
  register: firewall_unloaded
  changed_when: firewall_unloaded.stdout == 'unloaded'
