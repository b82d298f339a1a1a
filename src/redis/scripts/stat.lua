-- Results: size, unacknowledged values, waiting sends, waiting receives, handles, closed.

local c, status = load_channel()
if not c then
    return { status }
end
local function waiting(line)
    local total = 0
    for count in string.gmatch(line, ':(%d+)') do
        total = total + count
    end
    return total
end

sweep(c)
local handles, held = count_handles(c), 0
for _, holder in ipairs(call('XPENDING', c.values, GROUP)[4] or {}) do
    held = held + (holder[1] == RETURNED and 0 or holder[2])
end
wake(c, 'receivers', c.returned and 1 or 0)
save_lines(c)
return {
    'ok', call('XLEN', c.values), held, waiting(c.senders), waiting(c.receivers), handles,
    c.closed and 1 or 0,
}
