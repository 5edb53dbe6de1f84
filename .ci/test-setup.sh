# shellcheck shell=bash
# Sourced before tests run.

# The tests of ssh, run, logs, top, releases and queues start real servers. On Debian and Ubuntu they must not be skipped.
if [ -f /etc/debian_version ]; then
  if [ ! -x /usr/sbin/sshd ] || [ ! -x /usr/sbin/haproxy ] || ! hash gawk mawk busybox free redis-server prometheus 2> /dev/null; then
    .ci/apt-install openssh-server haproxy gawk mawk busybox procps redis-server prometheus
  fi
  export DROPSCALE_TEST_SERVERS=1
fi
