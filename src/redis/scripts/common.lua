-- Functions that all scripts share.
--
-- A channel is a table with its key names (meta, values, dead), the prefix of its notification
-- channels (wake), the server's id, the handle that runs the script, and the hash
-- fields that the script has read.

-- Reads a channel and the record of one of its handles.
-- Returns nil and a status if the keys no longer hold the incarnation `id`.
local function load(meta, values, dead, wake, server, id, handle)
    local f = call('HMGET', meta, 'version', 'id', 'closed', 'senders', 'receivers', 'returned',
        'largest', 'h:' .. handle)
    if f[1] and f[1] ~= VERSION then
        return nil, 'version'
    elseif f[2] ~= id then
        return nil, 'destroyed'
    end
    return {
        meta = meta, values = values, dead = dead, wake = wake, server = server, handle = handle,
        stored = f, closed = f[3], senders = f[4] or '', receivers = f[5] or '', returned = f[6],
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

local function is_alive(c, handle)
    return call('PUBSUB', 'SHARDNUMSUB', c.wake .. handle)[2] > 0 or not is_lost(c, handle)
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

local function remove(c, ...)
    call('XACK', c.values, GROUP, ...)
    call('XDEL', c.values, ...)
end

-- Without the option dead_letter, c.dead is the default stream. That keeps what has used up its
-- tries, but not what a program has rejected.
local function dead_letter(c, id, tries, reason, rejected)
    local f = call('HMGET', c.meta, 'name', 'codec', 'dead_letter')
    local entry = c.dead and not (rejected and f[3] == '') and call('XRANGE', c.values, id, id)[1]
    if entry then
        call('XADD', c.dead, '*', 'value', entry[2][2], 'channel', f[1], 'codec', f[2],
            'tries', tries, 'reason', reason)
    end
    if entry and f[3] == '' then
        call('SPUBLISH', c.wake .. c.handle, 'kept')
    end
    remove(c, id)
end

-- Requeues an entry as XPENDING lists it. With a reason, the delivery counts as a failed try.
local function requeue(c, pending, reason)
    local id, deliveries = pending[1], pending[4]
    if reason then
        local tries_max = tonumber(call('HGET', c.meta, 'tries_max'))
        -- A handle that is still opening may not know the dead-letter key.
        if c.dead and tries_max > 0 and deliveries >= tries_max then
            return dead_letter(c, id, deliveries, reason)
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
        if not (keep and keep[pending[1]]) then
            requeue(c, pending, reason)
        end
    end
end

-- Requeues the values of lost receivers and those past the visibility timeout.
local function sweep(c)
    local holders = call('XPENDING', c.values, GROUP)[4]
    local visibility_ms = holders and call('HGET', c.meta, 'visibility_ms')
    for _, holder in ipairs(holders or {}) do
        local handle = holder[1]
        if handle ~= RETURNED and not is_alive(c, handle) then
            reclaim(c, handle, '0', 'its receiver was lost')
        elseif handle ~= RETURNED and visibility_ms ~= '0' then
            reclaim(c, handle, visibility_ms, 'it was not acknowledged in time')
        end
    end
end
