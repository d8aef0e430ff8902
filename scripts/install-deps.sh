#!/usr/bin/env bash
# Usage: install-deps.sh [PURPOSE]
# Installs the Debian packages that are missing on this host, as root or with passwordless sudo. Without those rights, the script
# lists the packages and exits with code 1. It prints nothing if nothing is missing.
#
# The script always checks Go, which it never installs. It normally provides PostgreSQL's server
# binaries, the C and C++ compilers and, for root, the tools that partition networks. A purpose adds:
#   test        zsh, fish, OpenSSL, curl, Python, Django, uWSGI, Gunicorn, Node.js and PgBouncer, which some tests run
#   sdks        curl, Python with venv, uWSGI, Gunicorn, Node.js with npm, and PHP and Java for the examples
#   shop        Django and psycopg2, for the example shop
#   test-shop   the packages of shop, Gunicorn and HAProxy
#   lint        flake8, mypy, ESLint and TypeScript, instead of PostgreSQL
#   engine      only the C++ compiler, which links the report engine
#   package     only the C++ compilers for the architectures in ARCHS (default: amd64 and arm64)
#   endpoints   PgBouncer and HAProxy, without their services, Django, and the drivers psycopg and JDBC
#   backups     pgBackRest, the AWS CLI and the packages of extensions
#   extensions  pg_cron, PostGIS and, if this Debian release has it, pgvector
#   soak        pgBackRest and PgBouncer
#   faults      pgBackRest and PgBouncer
#   compat      pgBackRest, PgBouncer, and PostgreSQL 15, which all releases support
#   cluster     the packages of test, sdks, endpoints, compat and patroni, Chromium, Ansible and ansible-lint
#   clickhouse  the ClickHouse server, without a service, if this Debian release has one
#   patroni     Patroni and etcd, without services
#   sso         sqlite3 and the OpenID Connect provider Glewlwyd, without a service
#   servers     ClickHouse, Glewlwyd, OpenSSH's server, pgBackRest, and what root needs to make Docker hosts
#   hosts       what root needs to make Docker hosts, and Ansible
#   containers  debootstrap for the base image, curl and Docker Compose
#   roots       debootstrap, which creates a chroot of another Debian release
set -euo pipefail
umask 022 # a private umask would make what is installed unreadable to user postgres

readonly purpose=${1:-}
readonly go_min=1.26
readonly pg_versions=(18 17 15 16) # the versions in pgcluster/versions.go, the tested versions first
readonly pg_programs=(postgres initdb pg_ctl pg_rewind pg_basebackup pg_controldata psql)
readonly pg_common_conf=/etc/postgresql-common/createcluster.conf
readonly glewlwyd_root=/opt/glewlwyd # where simulation/sso looks for Glewlwyd

die() {
  echo "install-deps: $*" >&2
  exit 1
}

# check_go checks the Go version. It runs in the module's directory, so an older go command passes if it downloads the toolchain
# that go.mod names.
check_go() {
  local have
  command -v go >/dev/null ||
    die "go is missing: install Go $go_min or newer and put it on PATH"
  have=$(go env GOVERSION) || die "Go $go_min or newer is needed"
  have=${have#go}
  [[ $(printf '%s\n' "$go_min" "$have" | sort -V | head -n 1) == "$go_min" ]] ||
    die "Go $go_min or newer is needed, found $have in $(command -v go)"
}

# check_pg_bin checks the directory of PostgreSQL binaries that the user chose. Tests would be skipped if it had no binaries.
check_pg_bin() {
  local program
  for program in "${pg_programs[@]}"; do
    [[ -x $XPD_PG_BIN/$program ]] || die "$XPD_PG_BIN has no program $program: set PG_BIN to the directory of PostgreSQL's server binaries"
  done
}

# has_postgres succeeds if all binaries of one supported PostgreSQL version are installed.
has_postgres() {
  local version program
  [[ -z ${XPD_PG_BIN:-} ]] || return 0
  for version in "${pg_versions[@]}"; do
    for program in "${pg_programs[@]}"; do
      [[ -x /usr/lib/postgresql/$version/bin/$program ]] || continue 2
    done
    return 0
  done
  return 1
}

# postgres_package prints the newest supported PostgreSQL package that apt offers, or the metapackage if apt lists none yet.
postgres_package() {
  local version
  for version in "${pg_versions[@]}"; do
    if apt-cache show "postgresql-$version" 2>/dev/null | grep '^Filename:' >/dev/null; then
      echo "postgresql-$version"
      return
    fi
  done
  echo postgresql
}

# lacks_clickhouse succeeds if the purpose needs ClickHouse and ClickHouse is missing. Debian 13 has no ClickHouse package.
lacks_clickhouse() {
  [[ $purpose == servers || $purpose == clickhouse ]] && ! command -v clickhouse-server >/dev/null &&
    grep -qs '^12\.' /etc/debian_version
}

# is_for succeeds if the purpose is one of the arguments.
is_for() { [[ -n $purpose && " $* " == *" $purpose "* ]]; }

# need prints each argument that is not on PATH. The program and its package have the same name.
need() {
  local program
  for program; do
    command -v "$program" >/dev/null || echo "$program"
  done
}

lacks_postgres_15() { is_for compat cluster && [[ ! -x /usr/lib/postgresql/15/bin/postgres ]]; }

lacks_etcd() { is_for patroni cluster && ! command -v etcd >/dev/null; }

lacks_glewlwyd() { is_for sso servers && [[ ! -x $glewlwyd_root/usr/bin/glewlwyd ]]; }

is_installed() { dpkg-query -W -f='${Status}' "$1" 2>/dev/null | grep -q 'ok installed'; }

# missing_compilers prints the packages of the missing C++ compilers for the architectures in ARCHS.
missing_compilers() {
  local arch
  for arch in ${ARCHS:-amd64 arm64}; do
    case $arch in
    "$(go env GOHOSTARCH)") need g++ ;;
    amd64) command -v x86_64-linux-gnu-g++ >/dev/null || echo g++-x86-64-linux-gnu ;;
    arm64) command -v aarch64-linux-gnu-g++ >/dev/null || echo g++-aarch64-linux-gnu ;;
    esac
  done
}

# missing_extensions prints the missing packages of the tested extensions, for the PostgreSQL version that the tests use.
missing_extensions() {
  local version name
  for version in ${XPD_PG:-${pg_versions[@]}}; do
    [[ -x /usr/lib/postgresql/$version/bin/postgres ]] || continue
    for name in cron postgis-3 pgvector; do
      [[ $version-$name == 15-pgvector ]] || is_installed "postgresql-$version-$name" || echo "postgresql-$version-$name" # Debian 12 has no pgvector.
    done
    return 0
  done
}

# missing_packages prints the Debian packages that are missing on this host, one per line.
# It checks for the binaries, so it does not matter how they were installed.
missing_packages() {
  if is_for engine; then
    need g++
    return 0
  fi
  if is_for package; then
    missing_compilers
    return 0
  fi
  if is_for lint; then
    need flake8 mypy eslint g++
    command -v tsc >/dev/null || echo node-typescript
    return 0
  fi
  has_postgres || postgres_package
  if ((EUID == 0)); then # other users skip the tests that partition networks
    command -v ip >/dev/null || echo iproute2
    command -v iptables >/dev/null || echo iptables
  fi
  if is_for test cluster; then
    need zsh fish openssl curl
  fi
  if is_for test sdks cluster; then
    need python3 gunicorn
    command -v uwsgi_python3 >/dev/null || echo uwsgi-plugin-python3 # unlike the package uwsgi, it starts no service
    command -v node >/dev/null || echo nodejs
  fi
  if is_for sdks cluster; then
    is_for cluster || need curl
    need npm
    python3 -c 'import ensurepip' 2>/dev/null || echo python3-venv
    php -r 'exit(extension_loaded("curl") ? 0 : 1);' 2>/dev/null || printf '%s\n' php-cli php-curl
    command -v javac >/dev/null || echo default-jdk-headless
    [[ -f /usr/share/java/gson.jar ]] || echo libgoogle-gson-java
  fi
  if is_for faults compat test endpoints cluster soak; then
    [[ -x /usr/sbin/pgbouncer ]] || echo pgbouncer
  fi
  if is_for test-shop; then
    need gunicorn
  fi
  if is_for test endpoints cluster shop test-shop; then
    is_installed python3-django || echo python3-django
    is_installed python3-psycopg2 || echo python3-psycopg2
  fi
  if is_for test endpoints cluster test-shop; then
    [[ -x /usr/sbin/haproxy ]] || echo haproxy
  fi
  if is_for endpoints cluster; then
    is_installed python3-psycopg || echo python3-psycopg
    [[ -f /usr/share/java/postgresql.jar ]] || echo libpostgresql-jdbc-java
    is_for cluster || command -v javac >/dev/null || echo default-jdk-headless
  fi
  if is_for cluster; then
    need chromium ansible-lint
    command -v ansible-community >/dev/null || echo ansible
  fi
  if is_for backups compat cluster faults servers soak; then
    need pgbackrest
  fi
  if is_for patroni cluster; then # Patroni's service does not start without /etc/patroni/config.yml
    need patroni
    is_installed python3-etcd || echo python3-etcd
  fi
  if is_for sso servers; then
    need sqlite3
  fi
  if is_for backups; then
    command -v aws >/dev/null || echo awscli
  fi
  if is_for backups extensions; then
    missing_extensions
  fi
  if is_for containers; then
    need curl
    docker compose version &>/dev/null || need docker-compose
  fi
  if is_for servers hosts containers roots && ((EUID == 0)); then
    need debootstrap
  fi
  if lacks_postgres_15; then
    echo postgresql-15
  fi
  [[ $purpose != servers || -x /usr/sbin/sshd && -x /usr/lib/openssh/sftp-server ]] || printf '%s\n' openssh-server openssh-sftp-server
  if lacks_clickhouse; then
    is_installed clickhouse-common || echo clickhouse-common
  fi
  if [[ $purpose == servers || $purpose == hosts ]] && ((EUID == 0)) && command -v docker >/dev/null; then
    [[ $purpose != hosts ]] || command -v ansible-community >/dev/null || echo ansible
    command -v ssh >/dev/null || echo openssh-client
    need curl
  fi
  [[ ${CGO_ENABLED:-} != 0 ]] || return 0
  # go test -race needs a C compiler and the C library's headers.
  command -v "${CC:-gcc}" >/dev/null || echo gcc
  # The report engine needs the C++ library. A chroot uses the engine that the host has built.
  [[ -n ${XPD_PG:-} ]] || command -v "${CXX:-g++}" >/dev/null || echo g++
  if command -v dpkg-query >/dev/null; then
    is_installed libc6-dev || echo libc6-dev
  fi
}

# apt runs apt-get non-interactively, and waits for the lock of another apt process.
apt() {
  "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -q -y \
    -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confold "$@" </dev/null
}

# disable_default_cluster prevents Debian's packages from creating and starting a default cluster on port 5432, because xpd runs its
# own PostgreSQL.
disable_default_cluster() {
  apt install --no-install-recommends postgresql-common
  if [[ $(pg_conftool -bs "$pg_common_conf" show create_main_cluster 2>/dev/null) != off ]]; then
    "${as_root[@]}" pg_conftool "$pg_common_conf" set create_main_cluster off
  fi
}

# unpack_glewlwyd installs Glewlwyd's libraries, and unpacks its package into glewlwyd_root. Installing the package would start
# a service that has a default password and listens on all addresses.
unpack_glewlwyd() (
  local libraries temp
  mapfile -t libraries < <(LC_ALL=C apt-cache depends glewlwyd | awk '$1 == "Depends:" && $2 ~ /^lib/ { print $2 }')
  apt install --no-install-recommends --no-upgrade "${libraries[@]}"
  temp=$(mktemp -d)
  trap 'rm -rf "$temp"' EXIT
  cd "$temp"
  apt-get -qq -o "APT::Sandbox::User=$(id -un)" download glewlwyd # apt's sandbox user cannot enter this directory
  "${as_root[@]}" dpkg-deb -x glewlwyd_*.deb "$glewlwyd_root"
)

check_go
[[ -z ${XPD_PG_BIN:-} ]] || check_pg_bin
mapfile -t packages < <(missing_packages)
((${#packages[@]})) || lacks_clickhouse || lacks_etcd || lacks_glewlwyd || exit 0

command -v apt-get >/dev/null ||
  die "missing on this host: ${packages[*]} (Debian package names); PostgreSQL must be in /usr/lib/postgresql"
if ((EUID == 0)); then
  as_root=()
elif sudo -n true 2>/dev/null; then
  as_root=(sudo -n)
else
  die "packages are missing, and installing them requires root or passwordless sudo." \
    $'As root run:\n\n    apt-get install' "${packages[*]}"
fi

echo "install-deps: installing ${packages[*]:-server programs}"
apt update
mapfile -t packages < <(missing_packages) # again, with the updated package lists
if ! is_for lint engine package && ! has_postgres || lacks_postgres_15; then
  disable_default_cluster
fi
if lacks_postgres_15 && grep -qs '^13\.' /etc/debian_version; then
  echo "install-deps: adding Debian 12's packages as a low-priority apt source, for PostgreSQL 15"
  "${as_root[@]}" "$(dirname "$0")/../ansible/roles/postgresql/files/debian-12-packages.sh"
fi
if [[ " ${packages[*]} " == *" openssh-server "* && ! -x /usr/sbin/sshd ]]; then # tests start their own, on loopback
  echo "install-deps: /etc/ssh/sshd_not_to_be_run keeps OpenSSH's server from running as a service"
  "${as_root[@]}" install -D -m 644 /dev/null /etc/ssh/sshd_not_to_be_run
fi
apt install --no-install-recommends "${packages[@]}"
for service in pgbouncer haproxy; do # tests start their own
  [[ " ${packages[*]} " == *" $service "* ]] || continue
  "${as_root[@]}" env PATH="$PATH:/usr/sbin" sh -c "invoke-rc.d $service stop; update-rc.d $service disable" ||
    echo "install-deps: could not disable the $service service, which the tests do not need" >&2
done
if lacks_clickhouse; then # unpack only, because installing the package would start a service
  "${as_root[@]}" "$(dirname "$0")/unpack-deb.sh" /usr/local/bin clickhouse-server clickhouse-server
fi
if lacks_etcd; then
  "${as_root[@]}" "$(dirname "$0")/unpack-deb.sh" /usr/local/bin etcd-server etcd
fi
if lacks_glewlwyd && apt-cache show glewlwyd 2>/dev/null | grep '^Filename:' >/dev/null; then
  unpack_glewlwyd
fi

mapfile -t packages < <(missing_packages)
((${#packages[@]} == 0)) || die "still missing after the installation: ${packages[*]}"
