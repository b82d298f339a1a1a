-- Closes a channel. A repeated close writes again, so that a WAIT after it has something to cover.
-- Argument: for how many milliseconds the channel is kept even if it is empty and unused.

local c, status = load_channel()
if not c then
    return { status }
end
call('HSET', c.meta, 'closed', '1')
if ARGV[6] ~= '0' then
    local kept_until = math.max(now_ms() + ARGV[6], call('HGET', c.meta, 'kept_until') or 0)
    call('HSET', c.meta, 'kept_until', string.format('%d', kept_until))
end
wake_all(c)
save_lines(c)
return { 'ok' }
