#!/usr/bin/env bash
# Prints the CPU seconds that it takes to read a million lines of an access log, and for nginx's format how many times as fast as
# GoAccess that is. Name several programs to compare builds or versions:
#
#     benches/logs.sh target/release/dropscale target/dist/dropscale
#
# Needs Linux, and GoAccess for the comparison. A stand-in for ssh runs the droplet's script on this machine.
# `logs` has a limit, so it reads a part of the lines, and its time is scaled. LOG_LINES makes a run shorter.
set -euo pipefail
lines=${LOG_LINES:-1000000}
folder=$(mktemp -d)
"$1" simulate --scenario calm --output text > "$folder/simulator" &
simulator=$!
trap 'kill $simulator; rm -r "$folder"' EXIT

# Prints $2 lines of format $1, spread over the last four minutes.
generate() {
  local now second
  now=$(date +%s)
  for second in $(seq $((now - 240)) $((now - 1))); do
    LC_ALL=C date -u -d "@$second" '+%d/%b/%Y:%T %FT%T'
  done | awk -v format="$1" -v lines="$2" '{
    for (; n < lines * NR / 240; n++) {
      ip = "192.0.2." n % 250
      path = n % 3 ? "/products/" n % 5000 : "/search?q=" n % 997
      status = n % 101 ? 200 : 502
      agent = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/" 100 + n % 40 ".0 Safari/537.36"
      if (format == "nginx")
        printf "%s - - [%s +0000] \"GET %s HTTP/1.1\" %d 5120 \"-\" \"%s\"\n", ip, $1, path, status, agent
      else if (format == "haproxy")
        printf "%s.120000+00:00 lb haproxy[81]: %s:40112 [%s.100] front shop/app1 0/0/1/9/10 %d 5120 - - ---- 1/1/0/0/0 0/0 \"GET %s HTTP/1.1\"\n", $2, ip, $1, status, path
      else {
        printf "{\"ClientAddr\":\"%s:40112\",\"ClientHost\":\"%s\",\"DownstreamContentSize\":5120,\"DownstreamStatus\":%d,\"Duration\":3000000,", ip, ip, status
        printf "\"OriginStatus\":%d,\"RequestCount\":%d,\"RequestHost\":\"shop.example\",\"RequestMethod\":\"GET\",\"RequestPath\":\"%s\",", status, n, path
        printf "\"RequestProtocol\":\"HTTP/1.1\",\"RouterName\":\"shop@docker\",\"StartUTC\":\"%s.1Z\",\"level\":\"info\",\"msg\":\"\",\"time\":\"%sZ\"}\n", $2, $2
      }
    }
  }'
}

# Runs a command that reads $1 lines, and prints its time for a million.
time_s() {
  local count=$1 TIMEFORMAT='%U %S'
  shift
  if ! { time env -i HOME="$folder" PATH="$folder:$PATH" "$@" > "$folder/output" 2>&1; } 2> "$folder/time"; then
    tail "$folder/output" >&2
    exit 1
  fi
  awk -v count="$count" '{ print ($1 + $2) * 1e6 / count }' "$folder/time"
}

# Runs a command that reads $3 lines of format $2, and prints its row with the name $1.
measure() {
  local name=$1 format=$2 seconds
  seconds=$(time_s "${@:3}")
  awk -v name="$name" -v format="$format" -v seconds="$seconds" -v goaccess_s="$goaccess_s" 'BEGIN {
    ratio = format == "nginx" && seconds > 0 ? sprintf("%.1fx", goaccess_s / seconds) : ""
    printf "%6.1f  %6s  %s, %s\n", seconds, ratio, name, format
  }'
}

part=$((lines / 10))
log=$folder/nginx/access.log
mkdir "$folder/nginx"
generate nginx $part > "$log"
goaccess_s=$(time_s $part goaccess "$log" --log-format=COMBINED --no-progress -o "$folder/report.json")
printf '%6.1f  %6s  GoAccess, nginx\n' "$goaccess_s" ''

for format in nginx haproxy traefik; do
  generate $format "$lines" > "$folder/trace.log"
  for program; do
    measure "$program backtest" $format "$lines" "$program" backtest --trace "$folder/trace.log"
  done
done

cat > "$folder/ssh" << 'END'
#!/bin/sh
for command; do :; done
case $command in *date*) exec setsid -w sh -c "$command" ;; esac
END
printf '#!/bin/sh\ncase $* in *--system*) echo readable ;; esac\n' > "$folder/journalctl"
chmod +x "$folder/ssh" "$folder/journalctl"
mapfile -t cloud < <(grep -oE '[A-Z_]+=[^ ]+' "$folder/simulator" | tr -d "'")

for program; do
  for format in traefik nginx; do
    generate $format $part > "$log"
    measure "$program logs --summary" $format $part "${cloud[@]}" DROPSCALE_LOG_ROOT="$folder" "$program" logs --summary --on web-base
    if ! grep -q "\"requests\": $part," "$folder/output"; then
      echo "the summary has not counted $part requests" >&2
      exit 1
    fi
  done
  measure "$program logs" nginx $part "${cloud[@]}" "$program" logs --on web-base --file "$log"
done
