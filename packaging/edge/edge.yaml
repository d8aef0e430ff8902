# The configuration of xpd-edge.service. Each key is a flag of "xpd edge --help", without the dashes.
# /usr/share/doc/xpd-edge/edge.md has the manual.

# The nodes of the cluster.
#server: [10.0.0.1:8300, 10.0.0.2:8300, 10.0.0.3:8300]

# The cluster's CA certificate, and the edge's token, which needs the roles assign and ingest.
#   install -m 0600 -o xpd-edge edge.token /etc/xpd-edge/edge.token
#ca: /etc/xpd-edge/ca.crt
#token-file: /etc/xpd-edge/edge.token

# The addresses for applications. The members of the group xpd-edge can use the socket.
#listen: [127.0.0.1:8310, unix:/run/xpd-edge/edge.sock]

# The spool and the cached definitions.
dir: /var/lib/xpd-edge
