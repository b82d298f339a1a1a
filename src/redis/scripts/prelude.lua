-- The start of every script. docs/internals/redis-layout.md describes the stored data.

local call, find, sub = redis.call, string.find, string.sub
local VERSION, GROUP, RETURNED, LARGE_BYTES = '1', 'sluice', 'returned', 16384
local DELAYED_FREE_MIN, DELAYED_FREE_MAX = 16, 1024 -- as on a node
local NO_STREAM = "NOGROUP the channel's stream was deleted or evicted"
-- The flags of a handle, and the modes and outcomes of a call, as in exchange.cpp.
local HAS_DEAD, AT_MOST_ONCE, SWEEP, OFFERED, RETRIES = 1, 2, 4, 8, 16
local FIRST, TRY, NO_WAIT, RETRACT = 1, 2, 4, 8
local WAITS, WAITS_BRIEFLY, SENT, VALUES, CLOSED, OTHERWISE = 0, 1, 2, 3, 4, 5

-- Returns the numbers of all pending values, of the requeued ones and of the delayed ones.
local function count_pending(values)
    local pending, returned, delayed = call('XPENDING', values, GROUP), 0, 0
    for _, holder in ipairs(pending[4] or {}) do
        if holder[1] == RETURNED then
            returned = returned + holder[2]
        elseif sub(holder[1], 1, 6) == 'delay-' then
            delayed = delayed + holder[2]
        end
    end
    return pending[1], returned, delayed
end

-- Follows an acknowledgement if the hash has the field `passed`. Returns the field's new value.
-- Requeued and held values count too, because they may fail again.
local function pass_failed_values(meta, values, passed)
    local pending, returned, delayed = count_pending(values)
    if returned + delayed == 0 then
        call('HDEL', meta, 'passed')
        return false
    elseif pending ~= tonumber(passed) then
        call('HSET', meta, 'passed', pending)
    end
    return pending
end

-- How many values may be sent. A value that a receiver holds takes no slot. Neither do delayed ones,
-- up to `passed` + DELAYED_FREE_MIN. A result of at least `wanted` may be too low.
local function free_slots(values, capacity, passed, wanted)
    local room = capacity - call('XLEN', values)
    if room >= wanted or room == capacity then
        return room
    end
    local pending, returned, delayed = count_pending(values)
    local free = math.min(delayed, (passed or 0) + DELAYED_FREE_MIN, DELAYED_FREE_MAX)
    return math.max(0, room + pending - returned - delayed + free)
end

-- A line is a string of "<handle>:<waiting calls> " entries in the order of service. This sets the
-- number for one handle. A handle that was served passes the turn to the entry after it.
local function place(line, handle, count, served)
    local entry = count > 0 and handle .. (count == 1 and ':1 ' or ':' .. count .. ' ') or ''
    local first, last = line:find(handle, 1, true)
    if not first then
        return line .. entry
    end
    local before, after = line:sub(1, first - 1), line:sub(line:find(' ', last, true) + 1)
    return served and after .. before .. entry or before .. entry .. after
end

-- A '!' after an entry says that the handle was notified. Its next script removes that. Until then
-- others are notified in its place, so a client that has stopped reading holds up nobody.
local function mark(line, handle)
    return (line:gsub(handle .. ':%d+', '%0!', 1))
end
