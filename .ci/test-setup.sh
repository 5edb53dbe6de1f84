# shellcheck shell=bash
# Sourced before tests run.

# For the tests in modules named `servers`, which fail if a server is missing.
if [ -f /etc/debian_version ]; then
  if [ ! -x /usr/sbin/sshd ] || [ ! -x /usr/sbin/haproxy ] || ! hash curl gawk mawk busybox free redis-server prometheus promtool 2> /dev/null; then
    .ci/apt-install openssh-server haproxy curl gawk mawk busybox procps redis-server prometheus
  fi
  if [ ! -x /usr/sbin/nginx ] || [ ! -x /usr/sbin/apache2 ] || [ ! -x /usr/bin/caddy ] || [ ! -x /usr/sbin/logrotate ]; then
    .ci/apt-install nginx apache2 caddy logrotate
  fi
  if [ ! -x /usr/bin/celery ] || [ ! -d /usr/lib/python3/dist-packages/redis ]; then
    .ci/apt-install celery python3-redis
  fi
  compgen -G '/usr/lib/postgresql/*/bin/initdb' > /dev/null || .ci/apt-install postgresql

  # For tests/scripts/multiplexers/run.
  hash tmux screen expect 2> /dev/null || .ci/apt-install tmux screen expect
  # A faster allocator, for the tests in virtual time.
  dpkg-query -s libjemalloc2 2> /dev/null | grep '^Status: .* installed$' > /dev/null || .ci/apt-install libjemalloc2
  # For the lints.
  hash shellcheck 2> /dev/null || .ci/apt-install shellcheck
fi

# tests/scripts/servers/run needs root and several servers, which a contributor's own account should not get unasked.
# In CI on Linux it always runs, and fails if it cannot.
wants_test_of_servers() {
  if [ -n "${CI:-}" ]; then
    [ "$(uname)" = Linux ]
  else
    [ -f /etc/debian_version ] && [ "$(id -u)" = 0 ]
  fi
}

# It builds its droplets from these packages.
if wants_test_of_servers && [ -f /etc/debian_version ]; then
  packages=(nginx caddy certbot python3-certbot-nginx postgresql sqlite3 php-fpm php-sqlite3 php-pgsql
    apache2 libapache2-mod-php python3-certbot-apache cron bindfs curl git iproute2 jq openssl)
  if [ "$(dpkg-query -s "${packages[@]}" 2> /dev/null | grep -c '^Status: .* installed$')" != ${#packages[@]} ]; then
    .ci/apt-install "${packages[@]}"
  fi
fi
