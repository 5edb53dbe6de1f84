#!/bin/sh -e
# Compares CPU targets with and without the forecast, on the last days of a trace.
#
#     benches/targets.sh PROGRAM FILE [DAYS]
#
# FILE is what `backtest --trace` reads. It needs two weeks before those days, from which the forecast learns.
# With `max = 20`, `backtest` scales the traffic so that its busiest minute keeps 10 droplets fully busy.
program=$1 trace=$2 days=${3:-28}
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT

printf '%-20s%-22s%-22s%s\n' "" "minutes/day above 90%" "droplet-hours/day" "changes/day"
for forecast in off full; do
  cat > "$folder/config.toml" <<END
[clusters.web]
tag = "web"
base_droplet = "web-1"
snapshot = "web"
clone_prefix = "web"
load_balancer = "web-lb"
max = 20
target.cpu = 60
forecast = "$forecast"
END
  # Without a token, no account is read.
  env -i HOME="$folder" "$program" backtest --config "$folder/config.toml" --trace "$trace" --days "$days" \
    --targets 50,60,70,80 --quiet --output json > "$folder/result.json"
  jq -r --arg forecast "$forecast" --argjson days "$days" '
    .results[] | select(.forecast == $forecast)
    | [.name, (.outcome | .overloaded_s / 60, .droplet_hours, .changes | . / $days)] | @tsv' "$folder/result.json" |
    awk -F '\t' '{ printf "%-20s%-22.1f%-22.1f%.1f\n", $1, $2, $3, $4 }'
done
