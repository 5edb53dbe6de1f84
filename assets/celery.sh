#!/bin/sh
# Counts the Celery tasks of one queue that are running or ready to run, for a custom metric of dropscale:
#
#   celery.sh QUEUE CONCURRENCY [OPTION OF redis-cli...]
#
# It only reads, and expects Celery's default names of keys and its default steps of priority. Redis serves nobody else while a script
# runs, so each call reads only a part of the tasks.
set -eu

if [ $# -lt 2 ]; then
  echo 'usage: celery.sh QUEUE CONCURRENCY [OPTION OF redis-cli...]' >&2
  exit 2
fi
queue=$1
concurrency=$2
shift 2

IS_DUE=$(
  cat << 'LUA'
local now = tonumber(redis.call('time')[1])

local function days_since_1970(year, month, day)
  -- A year that starts in March has its leap day at the end.
  if month < 3 then
    year, month = year - 1, month + 12
  end
  local leap_days = math.floor(year / 4) - math.floor(year / 100) + math.floor(year / 400)
  local days_since_march = math.floor((153 * (month - 3) + 2) / 5)
  return 365 * year + leap_days + days_since_march + day - 719469
end

-- Converts a time such as 2027-01-05T10:00:00.5+01:00 to seconds since 1970. Without an offset, it is in UTC.
local function parse_time(text)
  local year, month, day, hour, minute, second = text:match('^(%d+)-(%d+)-(%d+)T(%d+):(%d+):(%d+)')
  local seconds = days_since_1970(tonumber(year), tonumber(month), tonumber(day)) * 86400 + hour * 3600 + minute * 60 + second
  local sign, offset_hours, offset_minutes = text:match('([+-])(%d%d):(%d%d)$')
  if not sign then
    return seconds
  end
  local offset = offset_hours * 3600 + offset_minutes * 60
  return sign == '+' and seconds - offset or seconds + offset
end

-- Delayed tasks and retries have the header `eta`. Searching for it is much faster than decoding the whole task.
local function is_due(task)
  local start = task:find('"eta":', 1, true)
  local eta = start and task:match('^"eta": ?"([^"]+)"', start)
  return not eta or parse_time(eta) <= now
end
LUA
)

# Counts the tasks of one priority. Delayed tasks stay in its list for as long as all workers are busy.
COUNT_WAITING=$(
  cat << 'LUA'
-- The rest of a longer list counts as ready without being read.
local MAX_READ = 1000

local queue, priority = ARGV[1], ARGV[2]
local list = priority == '0' and queue or queue .. '\006\022' .. priority
local count = redis.call('llen', list)
for _, task in ipairs(redis.call('lrange', list, -MAX_READ, -1)) do
  if not is_due(task) then
    count = count - 1
  end
end
return count
LUA
)

# Returns the next cursor, and the count for one part of the hash `unacked`, which has the tasks that the workers of all queues have
# fetched.
COUNT_HELD=$(
  cat << 'LUA'
local queue, cursor = ARGV[1], ARGV[2]
local next_cursor, entries = unpack(redis.call('hscan', 'unacked', cursor, 'count', 500))
local count = 0
for index = 2, #entries, 2 do
  -- An entry is a JSON list that ends with the routing key.
  local entry = entries[index]
  if is_due(entry) and cjson.decode(entry:sub(-300):match('("[^"]*")%]$')) == queue then
    count = count + 1
  end
end
return next_cursor .. ' ' .. count
LUA
)

# The lists are read first, so that a task which a worker fetches meanwhile is not missed.
waiting=0
for priority in 0 3 6 9; do
  count=$(redis-cli -e "$@" eval "$IS_DUE $COUNT_WAITING" 0 "$queue" "$priority")
  waiting=$((waiting + count))
done

running=0
cursor=0
while true; do
  part=$(redis-cli -e "$@" eval "$IS_DUE $COUNT_HELD" 0 "$queue" "$cursor")
  cursor=${part% *}
  running=$((running + ${part#* }))
  [ "$cursor" != 0 ] || break
done

# A worker keeps all the delayed tasks that it has fetched, so new droplets could not help with those that it cannot start yet. Each
# worker has an entry in this set, unless its remote control is off.
workers=$(redis-cli -e "$@" scard _kombu.binding.celery.pidbox)
if [ "$workers" -gt 0 ] && [ "$running" -gt $((workers * concurrency)) ]; then
  running=$((workers * concurrency))
fi

echo $((waiting + running))
