---
# These tasks run on the control node. Secrets are passed only through files, never as command-line arguments.
- name: Create the certificates, the cluster secret and the tokens
  delegate_to: localhost
  become: false
  run_once: true
  check_mode: false
  block:
    - name: Run xpd on the control node
      ansible.builtin.command:
        argv: ["{{ certificates_program }}", --version]
      register: certificates_there
      changed_when: false
      failed_when: false

    - name: Check that xpd is available on the control node
      ansible.builtin.assert:
        that: certificates_there.rc == 0
        fail_msg: >-
          Cannot run xpd on the Ansible control node, where xpd creates the certificates. Run make build, or set certificates_program to the
          path of the binary.
        quiet: true

    - name: Create cluster_folder
      ansible.builtin.file:
        path: "{{ cluster_folder }}"
        state: directory
        mode: "0700"

    - name: Exclude cluster_folder from Git
      ansible.builtin.copy:
        content: "*\n"
        dest: "{{ cluster_folder }}/.gitignore"
        mode: "0600"

    - name: Generate the cluster secret
      ansible.builtin.shell: umask 077 && openssl rand -hex 32 > unfinished && mv unfinished secret
      args:
        chdir: "{{ cluster_folder }}"
        creates: secret

    - name: Issue certificates that are missing or expire soon
      ansible.builtin.command:
        argv: "{{ [certificates_program, 'certs', '--json', '--dir', cluster_folder ~ '/tls', '--cluster', cluster_all_members, '--name', cluster_name,
          '--days', certificates_days | string] + (certificates_names | map('regex_replace', '^', '--san=')) }}"
      register: certificates_made
      changed_when: (certificates_made.stdout | from_json).nodes | rejectattr('did', 'equalto', 'kept') | length > 0

    - name: Create the tokens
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

# xpd certs has validated the member list. The saved list is overwritten from the inventory only as long as every host of the site is
# known to have no database.
- name: Save the list of initial members
  ansible.builtin.copy:
    content: "{{ cluster_members }}\n"
    dest: "{{ cluster_standby_founders_file if cluster_has_two_sites and certificates_site_is_new else cluster_founders_file }}"
    mode: "0600"
    force: "{{ certificates_site_is_new }}"
  delegate_to: localhost
  become: false
  check_mode: false
  when: cluster_is_first_of_site
