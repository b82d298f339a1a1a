-- Functions that all scripts share.
--
-- A channel is a table with its key names (meta, values, dead), the prefix of its notification
-- channels (wake), the server's id, the handle that runs the script, and the hash
-- fields that the script has read.

local function now_ms()
    local time = call('TIME')
    return time[1] * 1000 + math.floor(time[2] / 1000)
end

-- Reads a channel and the record of one of its handles.
-- Returns nil and a status if the keys no longer hold the incarnation `id`.
local function load(meta, values, dead, wake, server, id, handle)
    local f = call('HMGET', meta, 'version', 'id', 'closed', 'senders', 'receivers', 'returned',
        'largest', 'h:' .. handle, 'swept', 'passed')
    if f[1] and f[1] ~= VERSION then
        return nil, 'version'
    elseif f[2] ~= id then
        return nil, 'destroyed'
    end
    return {
        meta = meta, values = values, dead = dead, wake = wake, server = server, handle = handle,
        stored = f, closed = f[3], senders = f[4] or '', receivers = f[5] or '', returned = f[6],
        passed = f[10],
    }, f[8]
end

local function save_lines(c)
    if c.senders ~= (c.stored[4] or '') or c.receivers ~= (c.stored[5] or '') then
        call('HSET', c.meta, 'senders', c.senders, 'receivers', c.receivers)
    end
end

local function leave_lines(c, handle)
    c.senders, c.receivers = place(c.senders, handle, 0), place(c.receivers, handle, 0)
    call('HDEL', c.meta, 'o:' .. handle)
end

-- Decides about a handle that has no subscription here. If it was subscribed on this server, its
-- connection is gone. Otherwise the channel has moved, and the handle has 10 s to follow.
-- Returns whether it is lost, and for how many seconds it has been missing.
local function is_lost(c, handle)
    local record = call('HGET', c.meta, 'h:' .. handle)
    if not record then
        return true, 0
    end
    local now = call('TIME')[1]
    local server, since = string.match(record, '^%d+ (%S+) ?(%d*)$')
    if since == '' then
        since = now
        call('HSET', c.meta, 'h:' .. handle, record .. ' ' .. now)
    end
    return server == c.server or now - since > 10, now - since
end

-- Maps those of `handles` that are lost to the seconds for which they have been missing.
local function find_lost(c, handles)
    local lost = {}
    for before = 0, #handles - 1, 1000 do
        local topics = {}
        for i = 1, math.min(1000, #handles - before) do
            topics[i] = c.wake .. handles[before + i]
        end
        local subscribers = call('PUBSUB', 'SHARDNUMSUB', unpack(topics))
        for i = 1, #topics do
            if subscribers[2 * i] == 0 then
                local is, seconds = is_lost(c, handles[before + i])
                lost[handles[before + i]] = is and seconds
            end
        end
    end
    return lost
end

-- Returns false, and takes the handle out of the lines, if it is lost.
local function notify(c, handle, message)
    if call('SPUBLISH', c.wake .. handle, message) > 0 or not is_lost(c, handle) then
        return true
    end
    leave_lines(c, handle)
    return false
end

-- Notifies the line 'senders' or 'receivers' up to the `count`th live handle that has not been
-- notified already, except those in `skip`.
local function wake(c, side, count, skip)
    for handle, notified in string.gmatch(c[side], '(%x+):%d+(!?)') do
        if count <= 0 then
            return
        elseif not (skip and skip[handle]) and notify(c, handle, 'ready') and notified == '' then
            c[side], count = mark(c[side], handle), count - 1
        end
    end
end

local function append(c, value)
    if not call('XADD', c.values, 'NOMKSTREAM', '*', 'v', value) then
        error(redis.error_reply(NO_STREAM))
    end
    c.size = c.size and c.size + 1
    if #value > LARGE_BYTES and #value > tonumber(c.stored[7] or 0) then
        c.stored[7] = #value
        call('HSET', c.meta, 'largest', #value)
    end
end

local function remove(c, ...)
    call('XACK', c.values, GROUP, ...)
    call('XDEL', c.values, ...)
end

-- Without the option dead_letter, c.dead is the default stream. Returns true.
local function dead_letter(c, id, tries, reason)
    local f = call('HMGET', c.meta, 'name', 'codec')
    local entry = c.dead and call('XRANGE', c.values, id, id)[1]
    if entry then
        call('XADD', c.dead, '*', 'value', entry[2][2], 'channel', f[1], 'codec', f[2],
            'tries', tries, 'reason', reason)
    end
    remove(c, id)
    return true
end

-- Requeues an entry as XPENDING lists it. With a reason, the delivery counts as a failed try.
-- With `delay_ms`, the entry waits with a consumer named for that delay, and its try is counted
-- when it leaves there. Returns true if it has become a dead letter instead.
local function requeue(c, pending, reason, delay_ms)
    local id, deliveries = pending[1], pending[4]
    if reason then
        local tries_max = tonumber(call('HGET', c.meta, 'tries_max'))
        -- A handle that is still opening may not know the dead-letter key.
        if c.dead and tries_max > 0 and deliveries >= tries_max then
            if tonumber(c.passed or 0) > 0 then
                c.passed = c.passed - 1
                call('HSET', c.meta, 'passed', c.passed)
            end
            return dead_letter(c, id, deliveries, reason)
        elseif delay_ms then
            if not c.passed then
                c.passed = 0
                call('HSET', c.meta, 'passed', '0')
            end
            local waiter = 'delay-' .. delay_ms
            return call('XCLAIM', c.values, GROUP, waiter, '0', id, 'RETRYCOUNT', deliveries, 'JUSTID')
        end
        deliveries = deliveries + 1
    end
    call('XCLAIM', c.values, GROUP, RETURNED, '0', id, 'RETRYCOUNT', deliveries, 'JUSTID')
    if not c.returned then
        c.returned = '1'
        call('HSET', c.meta, 'returned', '1')
    end
end

-- Requeues what a handle has held for at least `idle_ms`, except the ids in `keep`.
local function reclaim(c, handle, idle_ms, reason, keep)
    local held = call('XPENDING', c.values, GROUP, 'IDLE', idle_ms, '-', '+', '4294967295', handle)
    for _, pending in ipairs(held) do
        if not (keep and keep[pending[1]]) and requeue(c, pending, reason) == true then
            call('SPUBLISH', c.wake .. c.handle, 'kept') -- Its holder cannot log it.
        end
    end
    return #held
end

-- Requeues the values whose retry delay has passed. Returns the handles that hold values.
local function end_delays(c)
    local handles = {}
    for _, holder in ipairs(call('XPENDING', c.values, GROUP)[4] or {}) do
        local name = holder[1]
        local delay_ms = string.match(name, '^delay%-(%d+)$')
        if not delay_ms then
            handles[#handles + 1] = name ~= RETURNED and name or nil
        elseif reclaim(c, name, delay_ms, 'its receiver failed with it') == tonumber(holder[2]) then
            call('XGROUP', 'DELCONSUMER', c.values, GROUP, name)
            call('HDEL', c.meta, 'h:' .. name) -- A stored channel may have this field.
        end
    end
    return handles
end

-- Requeues the values of lost receivers, and those past their visibility timeout or retry delay.
-- Returns the number of handles that held values.
local function sweep(c)
    local handles = end_delays(c)
    if #handles == 0 then
        return 0
    end
    local lost, visibility_ms = find_lost(c, handles), call('HGET', c.meta, 'visibility_ms')
    -- One query finds the late holders, unless it is cut short.
    local late, old = {}, visibility_ms == '0' and {}
        or call('XPENDING', c.values, GROUP, 'IDLE', visibility_ms, '-', '+', 4 * #handles)
    for _, pending in ipairs(old) do
        late[pending[2]] = true
    end
    for _, handle in ipairs(handles) do
        if lost[handle] then
            reclaim(c, handle, '0', 'its receiver was lost')
        elseif late[handle] or #old == 4 * #handles then
            reclaim(c, handle, visibility_ms, 'it was not acknowledged in time')
        end
    end
    return #handles
end

-- A sweep takes time for each holder, so more than 16 holders share one sweep in 100 ms.
local function sweep_if_due(c)
    local swept = c.stored[9]
    if swept and math.abs(now_ms() - swept) < 100 then
        return
    elseif sweep(c) > 16 then
        call('HSET', c.meta, 'swept', string.format('%d', now_ms()))
    elseif swept then
        call('HDEL', c.meta, 'swept')
    end
end
