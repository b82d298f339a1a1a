-- Removes a handle and requeues the values it holds. An empty channel goes with its last handle,
-- or when its time to be kept has passed.

local c, status = load_channel()
if not c then
    return { status }
end
forget_handle(c, HANDLE, 'its receiver stopped')
local _, handles = count_handles(c)
local unused = handles == 0 and call('XLEN', c.values) == 0
local kept_until = unused and call('HGET', c.meta, 'kept_until')
if kept_until and tonumber(kept_until) > now_ms() then
    save_lines(c)
    call('PEXPIREAT', c.meta, kept_until)
    call('PEXPIREAT', c.values, kept_until)
    call('HSET', c.meta, 'expires', '1')
    delete_unused_dead_letters(c)
elseif unused then
    delete_channel(c)
else
    finish(c)
end
return { 'ok' }
