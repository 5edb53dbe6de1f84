# shellcheck shell=bash disable=SC2034
# What the test and its droplets share.

DOMAIN=shop.example.com
GATEWAY=10.77.0.1
VPC=10.77.0.0/24
DATABASE_URL=postgresql://www-data@$GATEWAY/shop
SHARE=$GATEWAY:/share
SECRET=planted-s3cret
# Visitors have the addresses of this network, which is outside the VPC. Two of them have a role.
VISITORS=203.0.113
OFFICE=7
CLOUDFLARE=200

fail() {
  echo "error: $*" >&2
  exit 1
}

wait_until() {
  local deadline=$((SECONDS + 120))
  until "$@" > /dev/null; do
    [ $SECONDS -lt $deadline ] || fail "timed out waiting for: $*"
    sleep 0.1
  done
}

listens() {
  [ -n "$(ss -Hltn "sport = $1")" ]
}

pg_ctl() {
  runuser -u postgres -- "$(printf '%s\n' /usr/lib/postgresql/*/bin/pg_ctl | tail -n 1)" "$@"
}

# Starts PostgreSQL in a new FOLDER and on an ADDRESS, with the empty database "shop".
start_postgres() {
  install -d -o postgres "$1" /run/postgresql
  pg_ctl init -D "$1" -o '--no-sync --auth trust'
  echo 'host all all samenet trust' >> "$1/pg_hba.conf"
  pg_ctl start -D "$1" -o "-h $2"
  psql -U postgres -c 'CREATE USER "www-data"' -c 'CREATE DATABASE shop OWNER "www-data"'
}
