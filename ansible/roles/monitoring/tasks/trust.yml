---
# Prometheus rereads both files automatically, so no reload is needed.
- name: Copy the token and the cluster's CA certificate to Prometheus
  ansible.builtin.copy:
    src: "{{ item.src }}"
    dest: /etc/prometheus/{{ item.dest }}
    owner: root
    group: prometheus
    mode: "0640"
  loop:
    - {src: "{{ monitoring_folder }}/tls/ca.crt", dest: xpd-ca.crt}
    - {src: "{{ monitoring_token }}", dest: xpd.token}
  diff: false
  when: monitoring_with_token | bool and not ansible_check_mode
