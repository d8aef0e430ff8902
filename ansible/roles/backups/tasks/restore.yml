---
- name: Check whether xpd has run on the host, or data was already restored
  ansible.builtin.shell: |
    [ -e /var/lib/xpd/raft ] && echo ran
    [ -e /var/lib/xpd/pg/data/xpd.heritage.json ] && echo restored
    true
  register: backups_found
  changed_when: false

- name: Refuse to overwrite an existing cluster
  ansible.builtin.assert:
    that: "'ran' not in backups_found.stdout"
    fail_msg: >-
      Cannot restore, because xpd has already run on {{ inventory_hostname }}. To continue an interrupted restore, run deploy.yml. To
      restore a running cluster, use pgctl restore. Otherwise, use empty hosts, or run destroy.yml first.
    quiet: true

- name: Restore on the first data node
  when: cluster_entry == cluster_members | split(',') | reject('search', '/witness') | first and 'restored' not in backups_found.stdout
  block:
    - name: Copy the recovery bundle
      ansible.builtin.copy:
        src: "{{ cluster_folder }}/kit.tar"
        dest: /etc/xpd/kit.tar
        owner: postgres
        group: postgres
        mode: "0600"
      diff: false

    - name: Restore the backup
      ansible.builtin.command:
        argv: [runuser, -u, postgres, --, xpd, restore, --kit=/etc/xpd/kit.tar, "--{{ restore_as }}",
               "{{ '--at=' ~ restore_at if restore_at is defined else '--latest' }}"]
        chdir: /
      changed_when: true
  always:
    - name: Delete the recovery bundle from the host
      ansible.builtin.file:
        path: /etc/xpd/kit.tar
        state: absent
