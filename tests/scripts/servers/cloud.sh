# shellcheck shell=bash
# Gives the simulator's droplets, snapshot and load balancer real counterparts.
# Needs HERE, BINARY and SITE, and works in /run/test.

API=http://127.0.0.1:8080
declare -A ADDRESS=([web-1]=10.77.0.2 [web001]=10.77.0.3 [web002]=10.77.0.4 [web003]=10.77.0.5)

api() {
  curl -fsS -H "Authorization: Bearer $DIGITALOCEAN_ACCESS_TOKEN" "$API/v2/$1" | jq -r "$2"
}

start_cloud() {
  ip link set lo up
  ip address add "$VISITORS.0/24" dev lo
  ip link add name vpc up type bridge
  ip link set vpc address 02:00:00:00:00:01
  ip address add "$GATEWAY/24" dev vpc

  install -d -o www-data share
  ssh-keygen -q -t ed25519 -N '' -f key
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$DOMAIN" \
    -keyout shop.key -out shop.crt
  cat shop.crt shop.key > balancer.pem

  "$BINARY" simulate --port 8080 --scenario "$HERE/account.toml" &
  haproxy -D -f "$HERE/haproxy.cfg"
  start_postgres "$PWD/managed-database" "$GATEWAY"
  wait_until listens 8080
}

# --- Droplets ---

# Fills a folder with what the packages need, including their own timers and cron jobs.
create_disk() (
  mkdir "$1"
  cd "$1" || exit
  mkdir -p dev proc run usr mnt home opt srv root/.ssh etc/{ssh,ssl,cron.d} \
    etc/systemd/system/timers.target.wants var/{backups,cache,spool/cron/crontabs} \
    var/log/{apache2,nginx} var/lib/{apache2,dpkg,nginx,php}
  mkdir -m 1777 tmp var/lib/php/sessions
  ln -s usr/bin usr/lib usr/lib64 .
  ln -s /run var/run
  ln -s /run var/lock

  cp -a /etc/{alternatives,crontab,group,ld.so.cache,mime.types,os-release,pam.d,php,security} etc
  case $SITE in
  apache) cp -a /etc/apache2 etc ;;
  nginx-*) cp -a /etc/nginx etc ;;
  esac
  # Whether cron may start a session must not depend on this machine's audit settings.
  printf '%s required pam_permit.so\n' auth account session > etc/pam.d/cron
  cp -a /etc/cron.d/{certbot,php} etc/cron.d
  ln -s /lib/systemd/system/{certbot,phpsessionclean}.timer etc/systemd/system/timers.target.wants
  sed 's/:x:/:*:/' /etc/passwd > etc/passwd
  echo '127.0.0.1 localhost web-1 web001 web002 web003' > etc/hosts
  touch etc/fstab etc/ssh/sshd_config

  ssh-keygen -q -t ed25519 -N '' -f etc/ssh/ssh_host_ed25519_key
  cp ../key.pub root/.ssh/authorized_keys
  cp ../shop.{crt,key} etc/ssl
  cp -r "$HERE/guest" sbin
  cat "$HERE"/../../../docs/{preparing,moving-data,web-servers}.md > sbin/remedies.md
  # certbot finds its libraries with this.
  ln -s /usr/sbin/ldconfig sbin
)

on() {
  nsenter --all --target "$(cat "$1.pid")" env HOME=/root "${@:2}"
}

# Boots a droplet from the folder of the same name.
boot() {
  local name=$1 address
  unshare --net --pid --ipc --uts --mount --fork "$HERE/guest/boot" "$name" "$PWD/$name" &
  wait_until test -e "$name/booted"
  rm "$name/booted"
  pgrep --parent $! > "$name.pid"

  ip link add name "$name" up master vpc type veth peer name eth1 netns "$(cat "$name.pid")"
  on "$name" ip address add "${ADDRESS[$name]}/24" dev eth1
  on "$name" ip link set eth1 up
  on "$name" ip link set lo up
  on "$name" ip route add "$VISITORS.0/24" via "$GATEWAY"
  wait_until on "$name" pg_isready -h "$GATEWAY" -U postgres

  # Our ssh finds the droplet by its simulated addresses.
  local droplet=".droplets[] | select(.name == \"$name\")"
  for address in $(api droplets "$droplet | .networks.v4[].ip_address"); do
    ln -sf "$name.pid" "$address.pid"
  done
}

destroy() {
  local pid
  pid=$(cat "$1.pid")
  kill -KILL "$pid"
  wait_until test ! -e "/proc/$pid"
  rm -r --one-file-system "$1" "$1.pid"
}

# --- The load balancer ---

balancer() {
  { echo "$1" >&0; grep . || true; } <> /dev/tcp/127.0.0.1/9999
}

is_idle() {
  [ "$(balancer 'show stat' | grep "^shop,$1," | cut -d , -f 5)" = 0 ]
}

# --- Following the simulator ---

catch_up() {
  local active members snapshot name id
  # In this order, a droplet that left the load balancer before it stopped does so here, too.
  active=$(api droplets '[.droplets[] | select(.status == "active") | {(.name): .id}] | add')
  members=$(api load_balancers '.load_balancers[].droplet_ids[]')

  # Clones come from the newest snapshot.
  snapshot=$(api snapshots '[.snapshots[].id | tonumber] | max // empty')
  if [ -n "$snapshot" ] && [ ! -d "snapshot-$snapshot" ]; then
    cp -a web-1 "snapshot-$snapshot"
  fi

  for name in "${!ADDRESS[@]}"; do
    id=$(jq ".\"$name\" // empty" <<< "$active")
    if [ -n "$id" ]; then
      echo "$id" > "$name.id"
    fi
    if [ -n "$id" ] && [ ! -d "$name" ]; then
      cp -a "snapshot-$snapshot" "$name"
      boot "$name"
      on "$name" /sbin/shop start "$SITE"
    fi
    [ -d "$name" ] || continue

    if grep -qxf "$name.id" <<< "$members"; then
      balancer "set server shop/$name state ready"
    else
      balancer "set server shop/$name state maint"
      wait_until is_idle "$name"
    fi
    [ -n "$id" ] || destroy "$name"
  done
}

# Runs a command, and meanwhile repeats what it does to the simulator.
follow() {
  "$@" &
  local pid=$!
  while [ -e "/proc/$pid" ]; do
    catch_up
    sleep 0.3
  done
  wait $pid
  catch_up
}
