-- Reads or writes the value in the hash KEYS[1], unless the fencing token ARGV[1] is stale.
-- ARGV[2] is the value to write. Without it, the script reads. See docs/guides/fencing.md.
local token, value = ARGV[1], ARGV[2]
if not string.find(token, '^%d+$') then
  return redis.error_reply('ERR the fencing token must be a decimal integer')
end
local mark = redis.call('HMGET', KEYS[1], 'seen', 'written')
local seen, written = mark[1] or '0', mark[2] or '0'
local required = value and seen or written
if tonumber(token) < tonumber(required) then
  return redis.error_reply('STALE token ' .. token .. ' is below ' .. required)
end
if tonumber(token) > tonumber(seen) then
  redis.call('HSET', KEYS[1], 'seen', token)
end
if value then
  redis.call('HSET', KEYS[1], 'written', token, 'value', value)
end
return redis.call('HGET', KEYS[1], 'value')
