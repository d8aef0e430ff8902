---
- name: Gather facts of the host
  ansible.builtin.setup:
    gather_subset: [min, virtual]
  when: ansible_virtualization_type is not defined

# Loaded in every run, as an earlier one may have ended after it wrote the files.
- name: Set up the kernel
  when: ansible_virtualization_type not in cluster_containers
  block:
    - name: Write the kernel's settings
      ansible.builtin.template:
        src: sysctl.conf.j2
        dest: /etc/sysctl.d/60-xpd.conf
        owner: root
        group: root
        mode: "0644"

    - name: Load the kernel's settings
      ansible.builtin.shell: |
        before=$(sysctl --ignore $NAMES)
        sysctl --quiet --load /etc/sysctl.d/60-xpd.conf || exit
        [ "$before" = "$(sysctl --ignore $NAMES)" ] || echo loaded
      environment:
        NAMES: "{{ kernel_usual | combine(kernel_settings) | join(' ') }}"
      register: kernel_loaded
      changed_when: kernel_loaded.stdout == 'loaded'

    - name: Choose when huge pages are made
      ansible.builtin.copy:
        content: |
          # Written by Ansible.
          w /sys/kernel/mm/transparent_hugepage/enabled - - - - {{ kernel_huge_pages }}
        dest: /etc/tmpfiles.d/xpd-huge-pages.conf
        owner: root
        group: root
        mode: "0644"

    - name: Apply the choice of huge pages
      ansible.builtin.shell: |
        now() { cat /sys/kernel/mm/transparent_hugepage/enabled 2> /dev/null; }
        before=$(now)
        systemd-tmpfiles --create /etc/tmpfiles.d/xpd-huge-pages.conf || exit
        [ "$before" = "$(now)" ] || echo applied
      register: kernel_applied
      changed_when: kernel_applied.stdout == 'applied'
