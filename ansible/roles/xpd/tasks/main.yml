---
- name: Find the package and the installed version
  ansible.builtin.include_tasks: package.yml

- name: Install the package
  ansible.builtin.include_tasks: install.yml
  when: xpd_installed.stdout is not match('installed ')

- name: Report that a different version is installed
  ansible.builtin.debug:
    msg: >-
      The installed xpd version {{ xpd_installed.stdout | split | last }} is kept. Run upgrade.yml to install
      {{ xpd_found | first | basename }} on one host at a time.
  when: xpd_installed.stdout is match('installed ') and '_%s_' % (xpd_installed.stdout | split | last) not in xpd_found | first

- name: Reset the node's state if the members changed before the cluster was initialized
  ansible.builtin.shell: |
    begun() { {{ cluster_has_begun }}; }
    [ -e /var/lib/xpd/identity.json ] && ! begun || exit 0
    grep -qxF "node: $NODE" /etc/xpd/xpd.yaml && grep -qxF "cluster: \"$CLUSTER\"" /etc/xpd/xpd.yaml && exit 0
    systemctl stop xpd.service || exit
    ! begun || { echo 'Cannot change the initial members: the cluster was just initialized with the previous members.' >&2; exit 1; }
    cd /var/lib/xpd && rm -rf raft agent.json identity.json && echo forgotten
  environment:
    NODE: "{{ cluster_node }}"
    CLUSTER: "{{ xpd_first_members }}"
  register: xpd_forgotten
  changed_when: xpd_forgotten.stdout == 'forgotten'

- name: Write the credentials for external systems
  ansible.builtin.include_tasks: keys.yml
  when: xpd_keys | length > 0

- name: Prepare single sign-on
  ansible.builtin.include_tasks: oidc.yml
  when: xpd_oidc_issuer | length > 0

- name: Install PgBouncer for the endpoints
  ansible.builtin.include_tasks: endpoints.yml
  when: cluster_endpoint_networks | length > 0

- name: Configure xpd
  ansible.builtin.import_tasks: configure.yml

- name: Write the pgctl configuration
  ansible.builtin.template:
    src: pgctl.yaml.j2
    dest: /etc/xpd/pgctl.yaml
    owner: root
    group: root
    mode: "0600"

- name: Set the pgctl environment for login shells
  ansible.builtin.template:
    src: profile.sh.j2
    dest: /etc/profile.d/xpd.sh
    owner: root
    group: root
    mode: "0644"

- name: Restore a backup into the new cluster
  ansible.builtin.include_role:
    name: backups
    tasks_from: restore
  when: restore_as is defined

- name: Start xpd
  ansible.builtin.systemd:
    name: xpd.service
    state: started
    enabled: true
  when: not ansible_check_mode or xpd_installed.stdout is match('installed ')
