---
- name: Check that disks have stable names
  ansible.builtin.assert:
    that:
      - disks_data == '' or disks_data is match('(LABEL|UUID)=\S+$')
      - disks_format == '' or (disks_format is match('/dev/disk/by-(id|path|partuuid)/') and disks_data is match('LABEL='))
    fail_msg: >-
      Device names such as /dev/sdb can change at every boot. Set disks_data to LABEL=… or UUID=…. If you use disks_format, set it to a path
      under /dev/disk/by-id/, and set disks_data to the LABEL=… for the new filesystem.
    quiet: true

- name: Create the filesystem
  community.general.filesystem:
    dev: "{{ disks_format }}"
    fstype: "{{ disks_fstype }}"
    opts: "-L {{ disks_data | regex_replace('^LABEL=', '') }}"
  when: disks_format != ''

- name: Mount the filesystem
  ansible.posix.mount:
    src: "{{ disks_data }}"
    path: /var/lib/xpd
    fstype: "{{ disks_fstype }}"
    opts: "{{ disks_options }}"
    state: mounted
  when: disks_data != ''
