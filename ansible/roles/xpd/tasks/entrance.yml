---
# Sets xpd_pgctl, an environment in which pgctl first contacts a member of the cluster. A new node that has not joined yet reports
# only on itself, so cluster-wide commands must go to a member.
- name: Find a member of the cluster
  ansible.builtin.shell: |
    for server in $SERVERS; do
      case $(PGCTL_SERVER=$server pgctl --json status 2> /dev/null) in
        *'"epoch": '[1-9]*) echo "$server"; break ;;
      esac
    done
  environment: "{{ cluster_pgctl | combine({'SERVERS': cluster_pgctl.PGCTL_SERVER | replace(',', ' ')}) }}"
  register: xpd_entrance
  changed_when: false
  check_mode: false
  until: xpd_entrance.stdout != '' or ansible_check_mode
  retries: 180
  delay: 1

- name: Make pgctl contact that member first
  ansible.builtin.set_fact:
    xpd_pgctl: "{{ cluster_pgctl | combine({'PGCTL_SERVER': ([xpd_entrance.stdout] + cluster_pgctl.PGCTL_SERVER | split(',')) | unique | join(',')}) }}"
