#!/bin/sh
# Counts the Celery tasks of one queue that are running or ready to run, for a custom metric of dropscale:
#
#   celery.sh QUEUE CONCURRENCY [OPTION OF redis-cli...]
#
# It only reads, and fails if it cannot tell the count. Redis serves nobody else while a script runs, so each call reads only a part of
# the tasks.
set -eu

if [ $# -lt 2 ]; then
  echo 'usage: celery.sh QUEUE CONCURRENCY [OPTION OF redis-cli...]' >&2
  exit 2
fi
queue=$1
concurrency=$2
shift 2

fail() {
  echo "$*" >&2
  exit 1
}

# Runs redis-cli, and prints a reply that consists of numbers. After an error from Redis, redis-cli itself exits with 0.
ask() {
  reply=$(redis-cli "$@") || exit
  case $reply in
    '' | *[!0-9\ ]*) fail "Redis answered: $reply" ;;
  esac
  echo "$reply"
}

COMMON=$(
  cat << 'LUA'
-- The values of the transport option `sep`: the default, and the one that Celery's manual suggests for priorities.
local SEPARATORS = { '\006\022', ':' }

local queue = ARGV[1]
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

-- Converts a time such as 2027-01-05T10:00:00.5+01:00 or 2027-01-05 10:00 to seconds since 1970. Without an offset, it is in UTC.
local function parse_time(text)
  local year, month, day, hour, minute, rest = text:match('^(%d+)-(%d+)-(%d+).(%d+):(%d+)(.*)')
  if not year then
    return nil
  end
  local second = rest:match('^:(%d+)') or 0
  local seconds = days_since_1970(tonumber(year), tonumber(month), tonumber(day)) * 86400 + hour * 3600 + minute * 60 + second
  local sign, offset_hours, offset_minutes = rest:match('([+-])(%d%d):?(%d*)$')
  if not sign then
    return seconds
  end
  local offset = offset_hours * 3600 + (tonumber(offset_minutes) or 0) * 60
  return sign == '+' and seconds - offset or seconds + offset
end

-- Delayed tasks and retries have the header `eta`. Searching for it is much faster than decoding the whole task.
local function find_eta(task)
  local start = task:find('"eta":', 1, true)
  return start and task:match('^"eta": ?"([^"]+)"', start)
end

-- A task whose time cannot be read is counted.
local function is_due(eta)
  local time = eta and parse_time(eta)
  return not time or time <= now
end

-- Returns the routing keys for which an exchange delivers to the queue. Each binding is a key, a topic's pattern or nothing, and a queue.
local function read_bindings(redis_key)
  local bindings = {}
  for _, member in ipairs(redis.call('smembers', redis_key)) do
    for _, separator in ipairs(SEPARATORS) do
      local key, pattern, name = member:match('^(.-)' .. separator .. '(.-)' .. separator .. '(.*)$')
      if name == queue then
        table.insert(bindings, { key = key, is_topic = pattern ~= '' })
      end
    end
  end
  return bindings
end
LUA
)

# Counts the tasks of one priority. Delayed tasks stay in its list for as long as all workers are busy.
COUNT_WAITING=$(
  cat << 'LUA'
-- The rest of a longer list counts as ready without being read.
local MAX_READ = 1000

local function count_list(list)
  local count = redis.call('llen', list)
  for _, task in ipairs(redis.call('lrange', list, -MAX_READ, -1)) do
    if not is_due(find_eta(task)) then
      count = count - 1
    end
  end
  return count
end

local priority = ARGV[2]
if priority == '0' then
  return count_list(queue)
end
local count = 0
for _, separator in ipairs(SEPARATORS) do
  count = count + count_list(queue .. separator .. priority)
end
return count
LUA
)

# Reads one part of the hash `unacked`, which has the tasks that the workers of all queues have fetched. Returns the next cursor, the
# number of tasks without a delay, and the number of delayed tasks that are due.
COUNT_HELD=$(
  cat << 'LUA'
-- An entry is a JSON list of the task, its exchange and its routing key.
local function read_route(entry)
  local ending = entry:sub(-300):match('"[^"]*", ?"[^"]*"%]$')
  if ending then
    return unpack(cjson.decode('[' .. ending))
  end
  return unpack(cjson.decode(entry), 2)
end

local function matches(binding, routing_key)
  if not binding.is_topic then
    return binding.key == routing_key
  end
  local wildcards = { ['*'] = '[^.]+', ['#'] = '.*' }
  local pattern = binding.key:gsub('%p', function(sign) return wildcards[sign] or '%' .. sign end)
  return routing_key:find('^' .. pattern .. '$') ~= nil
end

local bindings_of = {}
local function is_of_queue(exchange, routing_key)
  if exchange == '' or exchange == cjson.null then
    return routing_key == queue
  end
  if not bindings_of[exchange] then
    local redis_key = '_kombu.binding.' .. exchange
    if redis.call('exists', redis_key) == 0 then
      error('a worker has a task from the exchange ' .. exchange .. ', whose queues are unknown', 0)
    end
    bindings_of[exchange] = read_bindings(redis_key)
  end
  for _, binding in ipairs(bindings_of[exchange]) do
    if matches(binding, routing_key) then
      return true
    end
  end
  return false
end

local next_cursor, entries = unpack(redis.call('hscan', 'unacked', ARGV[2], 'count', 500))
local undelayed, due = 0, 0
for index = 2, #entries, 2 do
  local eta = find_eta(entries[index])
  if is_due(eta) and is_of_queue(read_route(entries[index])) then
    if eta then
      due = due + 1
    else
      undelayed = undelayed + 1
    end
  end
end
return next_cursor .. ' ' .. undelayed .. ' ' .. due
LUA
)

# Searches one part of the keys for an exchange that delivers to the queue. Returns the next cursor, and the number of its bindings.
FIND_QUEUE=$(
  cat << 'LUA'
local next_cursor, keys = unpack(redis.call('scan', ARGV[2], 'match', '_kombu.binding.*', 'count', 5000))
-- Most queues have an exchange of the same name, which saves the rest of the search.
table.insert(keys, '_kombu.binding.' .. queue)
local count = 0
for _, key in ipairs(keys) do
  count = count + #read_bindings(key)
end
return next_cursor .. ' ' .. count
LUA
)

# The lists are read first, so that a task which a worker fetches meanwhile is not missed.
waiting=0
for priority in 0 1 2 3 4 5 6 7 8 9; do
  count=$(ask "$@" eval "$COMMON $COUNT_WAITING" 0 "$queue" "$priority")
  waiting=$((waiting + count))
done

undelayed=0
held=0
cursor=0
while true; do
  part=$(ask "$@" eval "$COMMON $COUNT_HELD" 0 "$queue" "$cursor")
  cursor=${part%% *}
  counts=${part#* }
  undelayed=$((undelayed + ${counts% *}))
  held=$((held + ${counts% *} + ${counts#* }))
  [ "$cursor" != 0 ] || break
done

# Redis deletes empty lists, so a wrong name or database would look like an idle queue.
if [ $((waiting + held)) -eq 0 ]; then
  while true; do
    part=$(ask "$@" eval "$COMMON $FIND_QUEUE" 0 "$queue" "$cursor")
    [ "${part#* }" -eq 0 ] || break
    cursor=${part% *}
    [ "$cursor" != 0 ] || fail "Redis knows no queue $queue. Check its name, the database (-n), and Celery's global_keyprefix and sep."
  done
fi

# A worker keeps the delayed tasks that it has fetched, and new droplets cannot help with those that it has not started. Redis does not
# show which worker has a task, or whether it runs. So only those count that would also run if a single worker had them all.
running=$((held < concurrency ? held : concurrency))
running=$((undelayed > running ? undelayed : running))

# This set also has killed workers and those of other queues, so it only gives an upper limit. It is empty without remote control.
workers=$(ask "$@" scard _kombu.binding.celery.pidbox)
most_running=$((workers > 0 && workers * concurrency < held ? workers * concurrency : held))

# A count that is far too low would remove busy droplets. If enough tasks wait to rule that out, they may need more droplets.
if [ "$most_running" -gt $((running * 2)) ] && [ $((waiting + running)) -lt "$most_running" ]; then
  fail "The workers hold $((held - undelayed)) delayed tasks that are due, and Redis does not show how many of them run."
fi

echo $((waiting + running))
