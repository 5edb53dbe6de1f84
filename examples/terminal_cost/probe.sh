#!/usr/bin/env bash
# Compares the CPU time of the probe with that of btop in the same minute, each with its own sshd on this machine.
set -euo pipefail
probe=$(realpath "$(dirname "$0")/../../assets/probe.sh")
folder=$(mktemp -d)
trap 'wait; rm -r "$folder"' EXIT
cd "$folder"
ssh-keygen -q -t ed25519 -N '' -f key
mkdir btop
echo 'update_ms = 1000' > btop/btop.conf

# Runs a command over SSH, without a network. The file NAME gets the process ID of its sshd.
login() {
  local name=$1 server="/usr/sbin/sshd -i -f /dev/null -h $folder/key -o AuthorizedKeysFile=$folder/key.pub -o StrictModes=no"
  shift
  timeout 70 ssh -q -F /dev/null -i key -o UserKnownHostsFile=/dev/null -o StrictHostKeyChecking=no \
    -o ProxyCommand="sh -c 'echo \$\$ > $name; exec $server'" localhost "$@" > /dev/null
}

# Prints the milliseconds of a process and of all that it has started.
cpu_ms() {
  local sum child
  sum=$(sed 's/.*) //' "/proc/$1/stat" | awk -v hz="$(getconf CLK_TCK)" '{ print ($12 + $13 + $14 + $15) * 1000 / hz }')
  for child in $(pgrep -P "$1"); do sum=$((sum + $(cpu_ms "$child" 2> /dev/null || echo 0))); done
  echo "$sum"
}

# As dropscale asks: for programs every 4 seconds, and for disks every 20.
for second in $(seq 0 68); do
  case $((second % 20)) in 0) echo pd ;; 4 | 8 | 12 | 16) echo p ;; *) echo ;; esac
  sleep 1
done | login probe.pid "PATH='$PATH' sh '$probe'" &
sleep 70 | TERM=xterm-256color login btop.pid -tt "stty cols 120 rows 36; LANG=C.UTF-8 XDG_CONFIG_HOME=$folder exec btop" &

sleep 5
ours=$(cpu_ms "$(< probe.pid)") theirs=$(cpu_ms "$(< btop.pid)")
sleep 60
ours=$(($(cpu_ms "$(< probe.pid)") - ours)) theirs=$(($(cpu_ms "$(< btop.pid)") - theirs))
awk "BEGIN { printf \"probe: %.1f ms/s, btop: %.1f ms/s, with $(pgrep -c '') processes\n\", $ours / 60, $theirs / 60 }"
