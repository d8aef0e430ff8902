---
- name: Gather host facts
  ansible.builtin.setup:
    gather_subset: [min, virtual]
  when: ansible_virtualization_type is not defined

# The settings are loaded in every run, because an earlier run may have been interrupted after writing the files.
- name: Set up the kernel
  when: ansible_virtualization_type not in cluster_containers
  block:
    - name: Write the kernel settings
      ansible.builtin.template:
        src: sysctl.conf.j2
        dest: /etc/sysctl.d/60-xpd.conf
        owner: root
        group: root
        mode: "0644"

    - name: Load the kernel settings
      ansible.builtin.shell: |
        before=$(sysctl --ignore $NAMES)
        sysctl --quiet --load /etc/sysctl.d/60-xpd.conf || exit
        [ "$before" = "$(sysctl --ignore $NAMES)" ] || echo loaded
      environment:
        NAMES: "{{ kernel_usual | combine(kernel_settings) | join(' ') }}"
      register: kernel_loaded
      changed_when: kernel_loaded.stdout == 'loaded'

    - name: Write the transparent huge pages mode
      ansible.builtin.copy:
        content: |
          # Written by Ansible.
          w /sys/kernel/mm/transparent_hugepage/enabled - - - - {{ kernel_huge_pages }}
        dest: /etc/tmpfiles.d/xpd-huge-pages.conf
        owner: root
        group: root
        mode: "0644"

    - name: Apply the transparent huge pages mode
      ansible.builtin.shell: |
        now() { cat /sys/kernel/mm/transparent_hugepage/enabled 2> /dev/null; }
        before=$(now)
        systemd-tmpfiles --create /etc/tmpfiles.d/xpd-huge-pages.conf || exit
        [ "$before" = "$(now)" ] || echo applied
      register: kernel_applied
      changed_when: kernel_applied.stdout == 'applied'
