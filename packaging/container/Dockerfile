# The container images of xpd. "make image" builds the binaries and both images.

# BASE is an image of Debian 12 or 13.
ARG BASE=debian:13-slim

FROM $BASE AS postgresql
# PACKAGES lists the PostgreSQL versions and extensions to install. The default is the version of the Debian release.
ARG PACKAGES=postgresql
# A new BUILD_TIME invalidates the cached layer, which would lack Debian's later security updates and PostgreSQL's minor releases.
ARG BUILD_TIME
COPY debian-12-packages.sh /tmp/
# The user's ID is fixed, so that every image can read the volumes of every other image. PostgreSQL's programs need a
# name for the current user, which libnss-unknown supplies after docker run --user.
RUN set -eu; export DEBIAN_FRONTEND=noninteractive; \
    groupadd --gid 999 postgres; \
    useradd --uid 999 --gid 999 --home-dir /var/lib/postgresql --shell /bin/bash postgres; \
    apt-get update -q; \
    apt-get upgrade -qy; \
    apt-get install -qy --no-install-recommends postgresql-common; \
    pg_conftool /etc/postgresql-common/createcluster.conf set create_main_cluster off; \
    if grep -q '^13' /etc/debian_version && echo "$PACKAGES" | grep -qw postgresql-15; then /tmp/debian-12-packages.sh; fi; \
    apt-get install -qy --no-install-recommends $PACKAGES pgbackrest pgbouncer openssh-client ca-certificates libnss-unknown tini; \
    if ! grep -q '^12' /etc/debian_version; then apt-get install -qy --no-install-recommends tzdata-legacy; fi; \
    apt-get clean; \
    rm -rf /var/lib/apt/lists/* /tmp/* /etc/ssl/private/ssl-cert-snakeoil.key /etc/ssl/certs/ssl-cert-snakeoil.pem; \
    install -d -m 750 -o postgres -g postgres /var/lib/xpd /var/lib/xpd-backups; \
    install -d -m 700 -o postgres -g postgres /var/lib/xpd/credentials /edge/var/lib/xpd-edge

FROM postgresql AS xpd
COPY bin/ /usr/bin/
COPY entrypoint.sh /usr/bin/xpd-entrypoint
COPY LICENSE copyright.xpd-engine /usr/share/doc/xpd/
RUN if ldd /usr/bin/xpd-engine 2>&1 | grep 'not found'; then \
      echo 'The report engine was built for newer libraries than BASE has. Choose a newer BASE, or build on an older system.' >&2; exit 1; \
    fi
# The first variables configure xpd run. Its shutdown has to fit into the 10 s that Docker allows by default.
# The other variables let "docker exec" run xpd and pgctl with the generated credentials.
ENV XPD_DIR=/var/lib/xpd XPD_CONTAINER=true XPD_LISTEN_ALL=true XPD_HEALTH_LISTEN=127.0.0.1:8301 \
    XPD_STOP_POSTGRES=true XPD_DRAIN=3s XPD_INIT_PROGRAM_SETTINGS=forbid LANG=C.UTF-8 \
    XPD_CA=/var/lib/xpd/credentials/certs/ca.crt XPD_TOKEN_FILE=/var/lib/xpd/credentials/admin.token \
    PGCTL_CA=/var/lib/xpd/credentials/certs/ca.crt PGCTL_TOKEN_FILE=/var/lib/xpd/credentials/admin.token \
    PGCTL_SECRET_FILE=/var/lib/xpd/credentials/secret
USER 999:999
WORKDIR /tmp
VOLUME /var/lib/xpd
EXPOSE 8300
HEALTHCHECK --interval=10s --timeout=5s --start-period=5m CMD ["xpd", "health"]
# tini reaps the processes that a crashed PostgreSQL leaves behind.
ENTRYPOINT ["tini", "--", "xpd-entrypoint"]

# The edge is one static binary that starts no other process.
FROM scratch AS xpd-edge
COPY --from=postgresql /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=postgresql --chown=999:999 /edge/var/lib/xpd-edge /var/lib/xpd-edge
COPY LICENSE /usr/share/doc/xpd/
COPY bin/xpd /usr/bin/
ENV XPD_EDGE_DIR=/var/lib/xpd-edge XPD_EDGE_HEALTH_LISTEN=127.0.0.1:8311 XPD_EDGE_DRAIN=4s
USER 999:999
VOLUME /var/lib/xpd-edge
EXPOSE 8310
HEALTHCHECK --interval=10s --timeout=5s --start-period=1m CMD ["xpd", "health"]
ENTRYPOINT ["xpd", "edge"]
