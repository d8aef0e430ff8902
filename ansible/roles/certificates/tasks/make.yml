---
# On the machine that runs Ansible. Secrets go from file to file, and never into an argument.
- name: Make what nodes and people know each other by
  delegate_to: localhost
  become: false
  run_once: true
  check_mode: false
  block:
    - name: Look for xpd on this machine
      ansible.builtin.command:
        argv: ["{{ certificates_program }}", --version]
      register: certificates_there
      changed_when: false
      failed_when: false

    - name: Check that it is there
      ansible.builtin.assert:
        that: certificates_there.rc == 0
        fail_msg: "The program xpd is needed on the machine that runs Ansible, for certificates: make build, or set certificates_program."
        quiet: true

    - name: Make the folder
      ansible.builtin.file:
        path: "{{ cluster_folder }}"
        state: directory
        mode: "0700"

    - name: Keep it out of git
      ansible.builtin.copy:
        content: "*\n"
        dest: "{{ cluster_folder }}/.gitignore"
        mode: "0600"

    - name: Make the secret
      ansible.builtin.shell: umask 077 && openssl rand -hex 32 > unfinished && mv unfinished secret
      args:
        chdir: "{{ cluster_folder }}"
        creates: secret

    - name: Make certificates that are missing or end soon
      ansible.builtin.command:
        argv: "{{ [certificates_program, 'certs', '--json', '--dir', cluster_folder ~ '/tls', '--cluster', cluster_members, '--name', cluster_name, '--days',
          certificates_days | string] + (certificates_names | map('regex_replace', '^', '--san=')) }}"
      register: certificates_made
      changed_when: (certificates_made.stdout | from_json).nodes | rejectattr('did', 'equalto', 'kept') | length > 0

    # xpd has read them by now. They follow the inventory while every host is seen to have no database.
    - name: Remember the first members
      ansible.builtin.copy:
        content: "{{ cluster_members }}\n"
        dest: "{{ cluster_folder }}/founders"
        mode: "0600"
        force: "{{ groups['xpd'] | map('extract', hostvars) | map(attribute='certificates_begun.rc', default=0) | select('eq', 0) | list | length == 0 }}"

    - name: Make tokens
      ansible.builtin.shell: umask 077 && "$PROGRAM" token new "$NAME" --roles "$ROLES" --file tokens > unfinished && mv unfinished "$NAME.token"
      args:
        chdir: "{{ cluster_folder }}"
        creates: "{{ item.name }}.token"
      environment:
        PROGRAM: "{{ certificates_program }}"
        NAME: "{{ item.name }}"
        ROLES: "{{ item.roles | join(',') }}"
      loop: "{{ [{'name': 'operator', 'roles': ['dba', 'experimenter']}] + certificates_tokens }}"
      loop_control:
        label: "{{ item.name }}"
