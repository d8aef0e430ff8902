---
- name: Install Prometheus
  ansible.builtin.apt:
    name: prometheus
    update_cache: true
    cache_valid_time: 3600
    install_recommends: false

- name: Copy the alert rules
  ansible.builtin.copy:
    src: alerts.yml
    dest: /etc/prometheus/xpd-alerts.yml
    owner: root
    group: root
    mode: "0644"
    validate: promtool check rules %s

- name: Copy the Grafana dashboards
  ansible.builtin.copy:
    src: "{{ item }}.json"
    dest: /usr/local/share/xpd/dashboards/
    owner: root
    group: root
    mode: "0644"
    directory_mode: "0755"
  loop: [cluster, node, experiments, latency]
  diff: false

- name: Give Prometheus access to the API port
  ansible.builtin.include_tasks: trust.yml

- name: Warn that Prometheus has no token
  ansible.builtin.debug:
    msg: >-
      Prometheus has no token, so it scrapes the unauthenticated health port, which has no metrics about databases or experiments.
      deploy.yml creates the token when all hosts are reachable and run this version of xpd.
  when: monitoring_secured | bool and not monitoring_with_token | bool

- name: Write the Prometheus configuration
  ansible.builtin.template:
    src: prometheus.yml.j2
    dest: /etc/prometheus/prometheus.yml
    owner: root
    group: root
    mode: "0644"
    validate: promtool check config %s

- name: Start Prometheus
  ansible.builtin.systemd:
    name: prometheus.service
    state: started
    enabled: true
  when: not ansible_check_mode

# Timestamps decide whether to reload, because an earlier run may have been interrupted after writing the files. A Prometheus that
# does not listen on localhost:9090 is reloaded in every run.
- name: Read when Prometheus last loaded its configuration # noqa: ignore-errors
  ansible.builtin.uri:
    url: http://localhost:9090/metrics
    return_content: true
    use_proxy: false
  register: monitoring_said
  until: monitoring_said.status | default(200) == 200
  retries: 15
  delay: 1
  ignore_errors: true

- name: Read when the configuration files last changed
  ansible.builtin.find:
    paths: /etc/prometheus
    patterns: [prometheus.yml, xpd-alerts.yml]
  register: monitoring_files

- name: Reload Prometheus
  ansible.builtin.systemd:
    name: prometheus.service
    state: reloaded
  vars:
    monitoring_read: >-
      {{ monitoring_said.content | default('') | regex_findall('(?m)^prometheus_config_last_reload_success_timestamp_seconds (.+)$') | first | default(0) }}
  when: not ansible_check_mode and monitoring_files.files | map(attribute='ctime') | max > monitoring_read | float
