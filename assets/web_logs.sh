# shellcheck shell=sh disable=SC2154
# Prints the stock logs of nginx and Apache. The caller sets `since` and `end` in seconds since 1970,
# `lines` to the most lines of a file, and `mark` to the start of the script's own lines.

export LC_ALL=C
root=${DROPSCALE_LOG_ROOT:-/var/log}
followed=

# Prints the first time after byte $2 of file $1. Fails for an unknown format.
time_at() {
  stamp=$(tail -c "+$2" "$1" 2>/dev/null | head -n 20 | sed -nE '1d
    s|^[^[]*\[([0-9]{2})/([A-Za-z]{3})/([0-9]{4}):([0-9:]{8} [-+][0-9]{4})\].*|\1 \2 \3 \4|p; t
    s|^([0-9/]{10} [0-9:]{8}) .*|\1|p; t
    s|^\[... (... .. [0-9:]{8})[.0-9]* ([0-9]{4})\].*|\1 \2|p' | head -n 1)
  [ -n "$stamp" ] && date -d "$stamp" +%s 2>/dev/null
}

# Sets `low` and `high` to bytes before and after time $2 in file $1, so that a day of requests
# need not be sent to show a few minutes.
bisect() {
  low=0 high=$size
  while [ $((high - low)) -gt 32768 ]; do
    middle=$(((low + high) / 2))
    at=$(time_at "$1" "$middle") || return
    if [ "$at" -lt "$2" ]; then low=$middle; else high=$middle; fi
  done
}

# Marks each line as one of file $1. Other programs print at the same time once logs are followed.
label() {
  name=${1#"$root"/}
  shift
  grep -aH --label="${mark}web $name" "$@" ''
}

print_period() {
  size=$(wc -c <"$1")
  [ "$(date -r "$1" +%s)" -ge "$since" ] || return
  high=$size
  [ -z "$end" ] || bisect "$1" "$end"
  last=$high
  # Apache logs a request when it ends, with the time of its start.
  bisect "$1" $((since - 120))
  [ $((last - low)) -le $((lines * 2000)) ] || low=$((last - lines * 2000))
  [ "$low" -lt "$last" ] || return

  # A line at either end may be incomplete.
  trim=
  [ "$low" -eq 0 ] || trim='1d;'
  [ "$last" -eq "$size" ] || trim="$trim\$d"
  tail -c "+$((low + 1))" "$1" 2>/dev/null | head -c $((last - low)) | sed "$trim" |
    tail -n "$lines" | label "$1"
}

# Says from when on log $1 is complete, if a rotated file that is not read reaches into the period.
report_unread() {
  oldest_read=$1
  [ ! -r "$1.1" ] || oldest_read=$1.1
  complete=0
  for rotated in "$1"[.-][0-9]*; do
    if [ -s "$rotated" ] && [ "$rotated" != "$oldest_read" ]; then
      changed=$(date -r "$rotated" +%s)
      [ "$changed" -lt "$complete" ] || complete=$((changed + 1))
    fi
  done
  [ "$complete" -gt "$since" ] || return

  # Copying or compressing can change a file long after its last line.
  if first=$(time_at "$oldest_read" 1) && [ "$first" -lt "$complete" ]; then complete=$first; fi
  [ "$complete" -gt "$since" ] || return
  echo "${mark}complete $complete"
  echo "older rotated logs are not read, so the period is shortened"
}

print_web_logs() {
  for log in httpd/ssl_error_log httpd/error_log httpd/ssl_access_log httpd/access_log \
    apache2/error.log apache2/other_vhosts_access.log apache2/access.log \
    nginx/error.log nginx/access.log; do
    file=$root/$log
    if [ -f "$file" ] && [ -r "$file" ]; then
      report_unread "$file"
      [ ! -r "$file.1" ] || print_period "$file.1"
      print_period "$file"
      followed="$followed $((size + 1)):$log"
    elif [ -f "$file" ] || { [ -d "${file%/*}" ] && [ ! -x "${file%/*}" ]; }; then
      echo "cannot open $file: Permission denied"
    fi
  done
}

# Continues each file at the byte at which its past ended.
follow_web_logs() {
  for entry in $followed; do
    file=$root/${entry#*:}
    tail -c "+${entry%%:*}" -F "$file" 2>/dev/null | label "$file" --line-buffered &
  done
}
