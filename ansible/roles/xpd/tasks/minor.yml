---
- name: List the installed PostgreSQL versions
  ansible.builtin.command: dpkg-query --show --showformat '${db:Status-Status} ${Package}\n' 'postgresql-[0-9][0-9]'
  register: xpd_postgresql
  changed_when: false
  check_mode: false

- name: Install the latest minor versions
  ansible.builtin.apt:
    name: "{{ xpd_postgresql.stdout | regex_findall('(?m)^installed (.+)$') }}"
    only_upgrade: true
    state: latest # noqa: package-latest
    update_cache: true

# A server runs an old version if the installed binary has been replaced, no matter who installed the update or when. xpd runs
# a private copy of that binary, and earlier releases ran the binary itself. The command runs as postgres, because root in a
# container may not inspect the processes of other users.
- name: Check whether the running binaries have been replaced
  ansible.builtin.command:
    argv:
      - runuser
      - --user=postgres
      - --
      - sh
      - -c
      - |
        cd / && for p in $(grep -ls '/xpd\.service$' /proc/[0-9]*/cgroup); do
          exe=$(readlink "${p%/cgroup}/exe")
          case $exe in
          */running-postgresql/*) cmp -s "$exe" "/${exe#*/running-postgresql/}" || exe="$exe (deleted)" ;;
          esac
          echo "$exe"
        done; true
  register: xpd_programs
  changed_when: false
  check_mode: false

- name: Restart PostgreSQL, standbys first
  ansible.builtin.command: pgctl restart --all --yes --reason 'minor version of PostgreSQL'
  environment: "{{ cluster_pgctl }}"
  changed_when: true
  run_once: true
  when: ansible_play_hosts | map('extract', hostvars, ['xpd_programs', 'stdout']) | select('search', '/postgres.* .deleted.') | list | length > 0
