#!/usr/bin/env bash
# Usage: run.sh CLUSTER_DIRECTORY PORT
# Sets up the shop on the cluster of make run, and serves the shop on PORT. make shop calls this script. Every step can be repeated.
set -euo pipefail

cluster_dir=$(realpath -m "${1:?name the directory of the cluster}")
readonly cluster_dir port=${2:?name a port}
cd "$(dirname "${BASH_SOURCE[0]}")"
PATH=$PWD/../../bin:$PATH

die() {
  echo "shop: $*" >&2
  exit 1
}

# The addresses come from the cluster's directory, so that the shell's XPD_SERVER cannot send the shop to another cluster.
[[ -f $cluster_dir/cluster ]] || die "$cluster_dir has no cluster. Run make run in another terminal, wait for Ready, and run make shop again."
XPD_URLS=$(sed -E 's#[^=,]+=([^:]+:[0-9]+)[0-9:]*#http://\1#g' "$cluster_dir/cluster")
unset XPD_CA XPD_TOKEN XPD_TOKEN_FILE PGCTL_CA PGCTL_TOKEN PGCTL_TOKEN_FILE
export XPD_URLS XPD_SERVER=$XPD_URLS PGCTL_SERVER=$XPD_URLS
dsn=$(pgctl dsn --user shop --database shop 2>/dev/null) ||
  die "no cluster responds at $XPD_URLS. Run make run in another terminal, wait for Ready, and run make shop again." \
    "The shop does not support a cluster with --secure."
if (: <>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; then
  die "port $port is in use. If the shop is running, open http://localhost:$port. For another port, run make shop SHOP_PORT=$((port + 1))."
fi

echo "== Creating the database (cluster.yaml)"
# The local cluster has no authentication, so a secret password would protect nothing.
grep -qs '^shop\.password *=' "$cluster_dir/keys" || (umask 077 && printf '\nshop.password = example\n' >>"$cluster_dir/keys")
password=$(sed -n 's/^shop\.password *= *//p' "$cluster_dir/keys")
export DATABASE_URL=$dsn PGPASSWORD=$password
pgctl apply --file cluster.yaml --yes

echo "== Migrating the database (shop/migrations)"
./manage.py migrate

echo "== Applying the flag and the experiment (definitions.yaml)"
xpd apply --file definitions.yaml --merge --yes # --merge keeps your changes on the cluster, such as a shipped winner

echo "== Serving the shop on http://localhost:$port. For simulated traffic, run make shoppers in another terminal."
exec ./manage.py runserver "127.0.0.1:$port"
