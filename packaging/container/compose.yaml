# Three xpd nodes on one Docker host, with automatic failover. docs/operations/containers.md describes this file.

x-node: &node
  image: ${XPD_IMAGE:-xpd}
  restart: unless-stopped
  stop_grace_period: 1m
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment:
    XPD_CLUSTER: n1=n1,n2=n2,n3=n3
    XPD_GENERATE_CREDENTIALS: "true"
    XPD_HOST_SHARE: "3" # Remove this line if you give each container its own memory limit.

services:
  n1:
    <<: *node
    command: xpd run --node n1
    ports: ["127.0.0.1:${XPD_PORT_1:-8301}:8300"]
    volumes: [n1:/var/lib/xpd, credentials:/var/lib/xpd/credentials, backups:/var/lib/xpd-backups]
  n2:
    <<: *node
    command: xpd run --node n2
    ports: ["127.0.0.1:${XPD_PORT_2:-8302}:8300"]
    volumes: [n2:/var/lib/xpd, credentials:/var/lib/xpd/credentials, backups:/var/lib/xpd-backups]
  n3:
    <<: *node
    command: xpd run --node n3
    ports: ["127.0.0.1:${XPD_PORT_3:-8303}:8300"]
    volumes: [n3:/var/lib/xpd, credentials:/var/lib/xpd/credentials, backups:/var/lib/xpd-backups]

volumes:
  n1:
  n2:
  n3:
  credentials:
  backups:
