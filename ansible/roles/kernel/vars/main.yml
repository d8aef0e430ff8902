---
kernel_usual:
  # Flush dirty pages early and in small batches, so that a commit does not wait behind gigabytes of other writes.
  vm.dirty_background_bytes: 67108864
  vm.dirty_bytes: 536870912
  vm.swappiness: 1
  # A connection to a dead host fails within two minutes instead of fifteen.
  net.ipv4.tcp_retries2: 8
  net.ipv4.tcp_keepalive_time: 60
  net.ipv4.tcp_keepalive_intvl: 10
  net.ipv4.tcp_keepalive_probes: 6
