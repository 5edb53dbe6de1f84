#!/usr/bin/env bash
# Prints the CPU seconds that it takes to read a million lines of an access log.
#
#     benches/logs.sh PROGRAM [EARLIER_PROGRAM]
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

# Runs a command that reads $2 lines, and prints its time as row $1.
measure() {
  local name=$1 count=$2 TIMEFORMAT='%U %S'
  shift 2
  if ! { time env -i HOME="$folder" PATH="$folder:$PATH" "$@" > "$folder/output" 2>&1; } 2> "$folder/time"; then
    tail "$folder/output" >&2
    exit 1
  fi
  awk -v name="$name" -v count="$count" '{ printf "%6.1f  %s\n", ($1 + $2) * 1e6 / count, name }' "$folder/time"
}

for format in nginx haproxy traefik; do
  generate $format "$lines" > "$folder/trace.log"
  for program; do
    measure "backtest of $format, $("$program" --version)" "$lines" "$program" backtest --trace "$folder/trace.log"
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

part=$((lines / 10))
log=$folder/nginx/access.log
mkdir "$folder/nginx"
for format in traefik nginx; do
  generate $format $part > "$log"
  measure "logs --summary of $format" $part "${cloud[@]}" DROPSCALE_LOG_ROOT="$folder" "$1" logs --summary --on web-base
  if ! grep -q "\"requests\": $part," "$folder/output"; then
    echo "the summary has not counted $part requests" >&2
    exit 1
  fi
done
for program; do
  measure "logs, $("$program" --version)" $part "${cloud[@]}" "$program" logs --on web-base --file "$log"
done
measure GoAccess $part goaccess "$log" --log-format=COMBINED --no-progress -o "$folder/report.json"
