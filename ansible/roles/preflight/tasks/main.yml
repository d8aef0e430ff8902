---
- name: Wait until a newly created host accepts connections
  ansible.builtin.wait_for_connection:
    timeout: 180

- name: Gather host facts
  ansible.builtin.setup:
    gather_subset: [min, hardware, virtual]
  when: ansible_mounts is not defined

- name: Check the distribution
  ansible.builtin.assert:
    that:
      - >-
        ansible_distribution == 'Debian' and ansible_distribution_major_version in ['12', '13']
        or ansible_distribution == 'Ubuntu' and ansible_distribution_version == '24.04'
      - ansible_architecture in ['x86_64', 'aarch64']
    fail_msg: >-
      {{ ansible_distribution }} {{ ansible_distribution_version }} on {{ ansible_architecture }} is not supported. The xpd package requires
      Debian 12, Debian 13 or Ubuntu 24.04, on amd64 or arm64.
    quiet: true

- name: Wait up to one minute for clock synchronization
  ansible.builtin.command:
    argv: [timeout, "60", sh, -c, 'until [ "$(timedatectl show --property NTPSynchronized --value)" = yes ]; do sleep 1; done']
  register: preflight_clock
  changed_when: false
  failed_when: false
  check_mode: false
  when: ansible_virtualization_type not in cluster_containers

- name: Check the clock
  ansible.builtin.assert:
    that: preflight_clock.rc | default(0) == 0
    fail_msg: The host's clock is not synchronized, and xpd uses it to timestamp events. Install systemd-timesyncd or chrony with apt.
    quiet: true

- name: Check whether xpd is already deployed
  ansible.builtin.stat:
    path: /var/lib/xpd/pg
  register: preflight_there

- name: Check the size of the inventory
  ansible.builtin.import_tasks: size.yml

# A private network interface may come up a few seconds after SSH does.
- name: Wait until an interface of the host has cluster_address # noqa: risky-shell-pipe
  ansible.builtin.shell: |
    for i in $(seq 20); do
      for address in $(getent ahosts "$ADDRESS" | awk '$2 == "STREAM" { print $1 }'); do
        [ -z "$(ip -o address show to "$address")" ] || exit 0
      done
      sleep 1
    done
    exit 1
  environment:
    ADDRESS: "{{ cluster_address }}"
  register: preflight_address
  changed_when: false
  failed_when: false
  check_mode: false
  when: not preflight_there.stat.exists

- name: Check the address
  ansible.builtin.assert:
    that: preflight_address.rc | default(0) == 0
    fail_msg: >-
      No interface of {{ inventory_hostname }} has the address {{ cluster_address }}, so xpd cannot listen on it. Set cluster_address to one
      of the host's own addresses that the other hosts can reach. Put a public address behind NAT into ansible_host and certificates_names.
    quiet: true

- name: List the listening ports, unless xpd is running
  ansible.builtin.shell: systemctl is-active --quiet xpd.service || ss -Hltn # noqa: command-instead-of-module
  register: preflight_ports
  changed_when: false
  check_mode: false
  when: not preflight_there.stat.exists

- name: Check that the ports are free
  ansible.builtin.assert:
    that: preflight_ports.stdout is not search(':%s\s' % item)
    fail_msg: Port {{ item }} is already in use. Stop the process that listens on it, or choose another port for the whole cluster.
    quiet: true
  loop: "{{ [cluster_http_port, cluster_raft_port] + ([] if cluster_is_witness else [cluster_postgres_port]) }}"
  when: not preflight_there.stat.exists

- name: Check the free disk space
  ansible.builtin.assert:
    that: preflight_free | int >= preflight_min_free_gib | int
    fail_msg: Only {{ preflight_free }} GiB are free for /var/lib/xpd, but preflight_min_free_gib requires {{ preflight_min_free_gib }} GiB.
    quiet: true
  vars:
    preflight_mounts: "{{ ansible_mounts | selectattr('mount', 'in', ['/', '/var', '/var/lib', '/var/lib/xpd']) | sort(attribute='mount') }}"
    preflight_free: "{{ (preflight_mounts | last).size_available // 1073741824 }}"
  when: not cluster_is_witness and not preflight_there.stat.exists and preflight_mounts | length > 0
