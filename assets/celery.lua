-- Counts the Celery tasks of one queue that are running or ready to run, for a custom metric of dropscale:
--
--   redis-cli -e --eval celery.lua QUEUE , CONCURRENCY
--
-- It only reads, and expects Celery's default names of keys and its default steps of priority.

local queue = KEYS[1]
local concurrency = tonumber(ARGV[1])
if not queue or not concurrency then
  return redis.error_reply('usage: redis-cli -e --eval celery.lua QUEUE , CONCURRENCY')
end

local PRIORITY_SUFFIXES = { '', '\006\0223', '\006\0226', '\006\0229' }
-- Redis serves nobody else while a script runs, so the rest of a longer list counts as ready without being read.
local MAX_READ_PER_LIST = 1000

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

-- Delayed tasks and retries have the header `eta`.
local function is_due(message)
  local eta = message.headers.eta
  return type(eta) ~= 'string' or parse_time(eta) <= now
end

-- Delayed tasks stay in the lists for as long as all workers are busy.
local function count_waiting()
  local count = 0
  for _, suffix in ipairs(PRIORITY_SUFFIXES) do
    local list = queue .. suffix
    count = count + redis.call('llen', list)
    for _, text in ipairs(redis.call('lrange', list, -MAX_READ_PER_LIST, -1)) do
      if not is_due(cjson.decode(text)) then
        count = count - 1
      end
    end
  end
  return count
end

-- The hash `unacked` has the tasks that the workers of all queues have fetched.
local function count_running()
  local count = 0
  for _, text in ipairs(redis.call('hvals', 'unacked')) do
    local message, _exchange, routing_key = unpack(cjson.decode(text))
    if routing_key == queue and is_due(message) then
      count = count + 1
    end
  end

  -- A worker keeps all the delayed tasks that it has fetched, so new droplets could not help with those that it cannot start yet.
  -- Each worker has an entry in this set, unless its remote control is off.
  local workers = redis.call('scard', '_kombu.binding.celery.pidbox')
  if workers == 0 then
    return count
  end
  return math.min(count, workers * concurrency)
end

return count_waiting() + count_running()
