# shellcheck shell=sh disable=SC2154,SC3013
# Prints the logs of web servers, and the rotated parts of any log. The caller sets `since` and `end`
# in seconds since 1970, `lines` to the most lines of a log, and `mark` to the start of the script's
# own lines. `follows` is empty unless new lines are wanted too.

export LC_ALL=C
root=${DROPSCALE_LOG_ROOT:-/var/log}
max_logs=50
tab=$(printf '\t')
newline='
'
followed=

# Prints the first time after byte $2 of file $1. Fails for an unknown format.
time_at() {
  # The first line is skipped, because it may be incomplete. At the first byte, an empty one is added.
  stamp=$({ [ "$2" -gt 1 ] || echo; tail -c "+$2" "$1"; } 2>/dev/null | sed -nE '1d
    s|^[^[]*\[([0-9]{2})/([A-Za-z]{3})/([0-9]{4}):([0-9:]{8} [-+][0-9]{4})\].*|\1 \2 \3 \4|p; t end
    s|^([0-9/]{10} [0-9:]{8}) .*|\1|p; t end
    s|^\{.*"ts":([0-9]{10})[.,].*|@\1|p; t end
    s|^\{.*"@?time[_a-z0-9]*": ?"([-0-9]{10}T[0-9:.]+[-+Z][0-9:]*)".*|\1|p; t end
    s|^\[... (... .. [0-9:]{8})[.0-9]* ([0-9]{4})\].*|\1 \2|p; t end
    20!d
    :end
    q')
  [ -n "$stamp" ] && date -d "$stamp" +%s 2>/dev/null
}

# Sets `low` and `high` to bytes before and after time $2 in file $1, so that a day of requests
# need not be sent to show a few minutes.
bisect() {
  low=0 high=$size
  if [ "$size" -gt 32768 ] && at=$(time_at "$1" 1) && [ "$at" -ge "$2" ]; then
    high=32768
  fi
  while [ $((high - low)) -gt 32768 ]; do
    middle=$(((low + high) / 2))
    at=$(time_at "$1" "$middle") || return
    if [ "$at" -lt "$2" ]; then low=$middle; else high=$middle; fi
  done
}

is_compressed() {
  case $1 in *.gz | *.bz2 | *.xz | *.zst | *.lz4 | *.zip) return 0 ;; esac
  return 1
}

# Succeeds if file $1 is one of the other arguments, also under another name.
is_among() {
  sought=$1
  shift
  for other; do
    if [ "$other" -ef "$sought" ]; then return 0; fi
  done
  return 1
}

reaches_into_period() {
  [ -s "$1" ] && [ "$(date -r "$1" +%s)" -ge "$since" ]
}

# Lists the rotated files of log $1, the newest first. Caddy puts the date before the extension.
# shellcheck disable=SC2012
list_all_rotated() {
  ls -dt -- "$1"[.-][0-9]* "${1%.*}"[.-][0-9]*."${1##*.}".gz 2>/dev/null | while IFS= read -r rotated; do
    case $rotated in *[0-9]) ;; *) is_compressed "$rotated" || continue ;; esac
    [ ! -s "$rotated" ] || printf '%s\n' "$rotated"
  done
}

# Says when log $1 begins, if that is inside the period. A rotation may have moved its older lines to a
# folder or a name that this script does not know.
report_beginning() {
  oldest=$(list_all_rotated "$1" | tail -n 1)
  oldest=${oldest:-$1}
  if ! is_compressed "$oldest" && first=$(time_at "$oldest" 1) && [ "$first" -gt "$since" ]; then
    printf '%s\n' "${mark}begins $first ${1#"$root"/}"
  fi
}

# Lists the rotated files of log $1 that reach into the period, the oldest first.
list_rotated() {
  list_all_rotated "$1" | while IFS= read -r rotated; do
    reaches_into_period "$rotated" || break
    printf '%s\n' "$rotated"
  done | tac
}

# Prints the rotated files of log $1 that can be read. For the others, it says from when on the log is
# complete. Standard error reaches dropscale even while the caller captures the list.
choose_rotated() {
  list_rotated "$1" | {
    complete=0 oldest_read=
    while IFS= read -r rotated; do
      if is_compressed "$rotated" || [ ! -r "$rotated" ]; then
        complete=$(($(date -r "$rotated" +%s) + 1))
      else
        oldest_read=${oldest_read:-$rotated}
        printf '%s\n' "$rotated"
      fi
    done
    [ "$complete" -gt "$since" ] || return 0

    # Copying or compressing can change a file long after its last line.
    if first=$(time_at "${oldest_read:-$1}" 1) && [ "$first" -lt "$complete" ]; then complete=$first; fi
    [ "$complete" -gt "$since" ] || return 0
    printf '%s\n' "${mark}complete $complete ${1#"$root"/}" "${mark}note older rotated logs are not read" >&2
  }
}

# Names the newest rotated file that has lines of the period, for each of the given logs that lacks them.
report_rotated() {
  for log; do
    if first=$(time_at "$log" 1) && [ "$first" -le "$since" ]; then continue; fi
    list_rotated "$log" | while IFS= read -r rotated; do
      if is_among "$rotated" "$@"; then continue; fi
      advice="To see its older lines, name $rotated too"
      if is_compressed "$rotated"; then advice="Its older lines are in $rotated, which is compressed"; fi
      printf '%s\n' "${mark}note $log was rotated during the period. $advice"
    done | tail -n 1
  done
}

# Prints the rotated parts of the given logs as `tail` would print the logs themselves.
print_rotated() {
  for log; do
    [ -f "$log" ] || continue
    report_beginning "$log"
    all_rotated=$(choose_rotated "$log")
    [ -n "$all_rotated" ] || continue

    printf '\n==> %s <==\n' "$log"
    printf '%s\n' "$all_rotated" | while IFS= read -r rotated; do
      if is_among "$rotated" "$@"; then continue; fi
      tail -n "$lines" -- "$rotated"
    done | tail -n "$lines"
    echo
  done
}

# Succeeds if file $1 has the name of another file, followed by a number or a date.
is_rotated() {
  name=${1##*/}
  while :; do
    case $name in *[.-]*[0-9]) name=${name%[.-]*} ;; *) return 1 ;; esac
    [ ! -f "${1%/*}/$name" ] || return 0
  done
}

# Succeeds for an access log or an error log. If the name does not tell, the last lines do.
is_web_log() {
  case ${1##*/} in
    *modsec* | *request_log | *.old | *.bak) return 1 ;;
    *access* | *error*) return 0 ;;
    *log) [ -s "$1" ] && [ -r "$1" ] || return 0 ;;
  esac
  tail -c 20000 "$1" 2>/dev/null | grep -aqE 'HTTP/[0-9.]+" [0-9]{3} |"status":|(\[|:)(error|warn|crit)\]'
}

is_error_log() {
  case ${1##*/} in *access*) return 1 ;; *error*) return 0 ;; esac
  return 1
}

is_stock_log() {
  case ${1#"$root"/} in
    nginx/access.log | nginx/error.log | apache2/access.log | apache2/error.log) return 0 ;;
    apache2/other_vhosts_access.log | httpd/access_log | httpd/error_log | httpd/ssl_access_log) return 0 ;;
  esac
  return 1
}

# Succeeds if log $1 has rotated files that reach into the period. Unlike `list_rotated`, this starts no
# program, which matters with hundreds of logs.
may_have_rotated() {
  case $changed in *"$newline$1"[.-][0-9]* | *"$newline${1%.*}"[.-][0-9]*) return 0 ;; esac
  return 1
}

has_changed() {
  case $changed in *"$newline$1$newline"*) return 0 ;; esac
  may_have_rotated "$1"
}

# Prints the rank, the kind and the path of each current log in the web servers' folders. If there are too
# many, the stock logs come first, and the requests of the period before the errors. A file sorts before a
# link, because only its own name leads to its rotated parts.
rank_web_logs() {
  for folder in "$root/nginx" "$root/apache2" "$root/httpd" "$root/caddy"; do
    # Caddy's folder is often closed and empty, because Caddy logs to the journal.
    if [ -d "$folder" ] && [ ! -x "$folder" ] && [ "$folder" != "$root/caddy" ]; then
      echo "${mark}note cannot open $folder: Permission denied" >&2
    fi
    for file in "$folder"/* "$folder"/*/*; do
      if [ ! -f "$file" ] || is_compressed "$file" || is_rotated "$file"; then
        continue
      elif is_stock_log "$file"; then
        rank=1
      elif has_changed "$file"; then
        if is_error_log "$file"; then rank=3; else rank=2; fi
      elif [ -n "$follows" ]; then
        rank=4
      else
        continue
      fi
      if [ -L "$file" ]; then kind='link'; else kind='file'; fi
      if is_web_log "$file"; then printf '%s\n' "$rank $kind $file"; fi
    done
  done
}

list_web_logs() {
  count=0
  rank_web_logs | sort | while read -r rank kind file; do
    if is_among "$file" "$@"; then
      continue
    elif [ ! -r "$file" ]; then
      case $rank in
        1) printf '%s\n' "${mark}note cannot open $file: Permission denied" >&2 ;;
        2 | 3) printf '%s\n' "${mark}note the SSH user may not read $file" >&2 ;;
      esac
    elif [ $((count += 1)) -le $max_logs ]; then
      set -- "$@" "$file"
      printf '%s\n' "$file"
    elif [ "$rank" -lt 4 ]; then
      echo "${mark}note only $max_logs logs are read. Name yours in logs.files" >&2
      break
    fi
  done
}

# Prints the part of file $1 that has the period: its first byte, its end, the size and the path. The
# file has $2 bytes, and belongs to log $3.
find_part() {
  size=$2
  case $changed in *"$newline$1$newline"*) ;; *) return 0 ;; esac
  high=$size
  [ -z "$end" ] || bisect "$1" "$end"
  last=$high
  # Apache logs a request when it ends, with the time of its start.
  bisect "$1" $((since - 120))

  if [ $((last - low)) -gt $((lines * 2000)) ]; then
    low=$((last - lines * 2000))
    if at=$(time_at "$1" "$low"); then printf '%s\n' "${mark}complete $((at + 1)) ${3#"$root"/}" >&2; fi
  fi
  [ "$low" -ge "$last" ] || printf '%s\n' "$low $last $size $1"
}

# Prints the parts of log $1, with $2 bytes, and of its rotated files.
find_parts() {
  if may_have_rotated "$1"; then
    choose_rotated "$1" | while IFS= read -r rotated; do
      find_part "$rotated" $(($(wc -c <"$rotated"))) "$1"
    done
  fi
  find_part "$1" "$2" "$1"
}

# Prints the bytes from $1 to $2 of file $3.
print_bytes() {
  dd if="$3" bs=64k iflag=skip_bytes,count_bytes skip="$1" count=$(($2 - $1)) 2>/dev/null
}

# Prints the lines of the parts $1. A line at either end of a part may be incomplete.
print_parts() {
  printf '%s\n' "$1" | while read -r low last size file; do
    [ -n "$file" ] || continue
    first_line=$((low > 0 ? 2 : 1))
    if [ "$low" -eq 0 ] && [ "$last" -eq "$size" ]; then
      print_bytes 0 "$last" "$file"
    elif [ "$last" -eq "$size" ]; then
      print_bytes "$low" "$last" "$file" | tail -n "+$first_line"
    else
      print_bytes "$low" "$last" "$file" | tail -n "+$first_line" | sed '$d'
    fi
    echo
  done
}

count_lines() {
  printf '%s\n' "$1" | while read -r low last size file; do
    [ -n "$file" ] || continue
    if [ "$low" -eq 0 ] && [ "$last" -eq "$size" ]; then
      wc -l <"$file"
    else
      print_bytes "$low" "$last" "$file" | wc -l
    fi
  done | {
    sum=0
    while read -r part; do sum=$((sum + part)); done
    echo "$sum"
  }
}

# Marks each line as one of log $1. Other programs print at the same time once logs are followed.
label() {
  name=${1#"$root"/}
  shift
  grep -aH --label="${mark}web $name$tab" "$@" ''
}

print_web_logs() {
  changed=$newline$(find -L "$root/nginx" "$root/apache2" "$root/httpd" "$root/caddy" -maxdepth 2 -type f -size +0c \
    -newermt "@$((since - 1))" 2>/dev/null)$newline
  logs=$(list_web_logs)
  set -f
  IFS=$newline
  # shellcheck disable=SC2086
  set -- $logs
  unset IFS
  set +f

  # The arguments become three for each log: its path, its parts and their number of lines.
  total=0
  for log; do
    log_size=$(($(wc -c <"$log")))
    parts=$(find_parts "$log" "$log_size")
    count=0
    [ -z "$parts" ] || count=$(($(count_lines "$parts")))
    [ -z "$parts" ] || is_error_log "$log" || report_beginning "$log"
    is_error_log "$log" || total=$((total + (count < lines ? count : lines)))
    followed="$followed$((log_size + 1)) $log$newline"
    shift
    set -- "$@" "$log" "$parts" "$count"
  done

  # Many busy access logs share twice the lines of one, so that they arrive in time.
  while [ $# -gt 0 ]; do
    kept=$((($3 < lines ? $3 : lines) * 2 * lines / (total + 1) + 1000))
    ! is_error_log "$1" || kept=$((lines / 2))
    [ "$kept" -le "$lines" ] || kept=$lines
    if [ "$3" -ge "$kept" ]; then
      echo "${mark}cut ${1#"$root"/}"
      print_parts "$2" | tail -n "$kept" | label "$1"
    elif [ -n "$2" ]; then
      print_parts "$2" | label "$1"
    fi
    shift 3
  done
}

# Continues each log at the byte at which its past ended.
follow_web_logs() {
  printf %s "$followed" | {
    while read -r start file; do
      tail -c "+$start" -F "$file" 2>/dev/null | label "$file" --line-buffered &
    done
    wait
  } &
}
