-- Placed in front of stat.lua. Several channels can share one dead-letter stream.

-- Calls `visit(id, fields)` for the channel's dead letters among the oldest `limit` entries, until
-- it returns true. Returns how many entries it has examined.
local function visit_dead_letters(c, limit, visit)
    local name, from, examined = call('HGET', c.meta, 'name'), '-', 0
    repeat
        local entries = call('XRANGE', c.dead, from, '+', 'COUNT', c.stored[7] and 1 or 20)
        for _, entry in ipairs(entries) do
            from, examined = '(' .. entry[1], examined + 1
            if entry[2][4] == name and visit(entry[1], entry[2]) then
                return examined
            end
        end
    until #entries == 0 or examined >= limit
    return examined
end

local function count_dead_letters(c, limit)
    local found = 0
    local examined = visit_dead_letters(c, limit, function()
        found = found + 1
    end)
    return found + call('XLEN', c.dead) - examined
end

-- Appends up to `count` dead letters to the channel, as far as it has room, also if it is closed.
local function requeue_dead_letters(c, limit, count)
    local f = call('HMGET', c.meta, 'capacity', 'codec')
    local slots = free_slots(c.values, math.max(f[1], 1), c.passed, count)
    local room, returned = math.min(count, slots), 0
    if room <= 0 then
        return 0
    end
    visit_dead_letters(c, limit, function(id, fields)
        if fields[6] ~= f[2] then
            return false
        end
        append(c, fields[2])
        if f[1] == '0' then -- a rendezvous delivers only offers and requeued values
            call('XREADGROUP', 'GROUP', GROUP, RETURNED, 'STREAMS', c.values, '>')
            call('HSET', c.meta, 'returned', '1')
        end
        call('XDEL', c.dead, id)
        returned = returned + 1
        return returned == room
    end)
    wake(c, 'receivers', returned)
    return returned
end
