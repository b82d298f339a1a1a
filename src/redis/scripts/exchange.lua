-- Settles, sends, receives and selects in one atomic step. A send or receive is a select with one
-- case. Calls that cannot complete stay in the client, which lists them again when it is notified.
--
-- At capacity 0 a waiting send leaves an offer, which another client may take. That is the only way
-- in which a call completes outside its own script. A call has at most one offer, and the script
-- removes it if the call completes or offers another case, so no select completes twice.
--
-- KEYS  for each handle: meta, values, and the dead-letter stream if the channel has one
-- ARGV  1: server id
--       2: all numbers, packed as little-endian 32-bit integers (marked # below)
--       then all strings, in this order:
--   #handles, then for each: #flags, #capacity, #waiting sends, #waiting receives, #acks,
--       #settlements, wake prefix, incarnation, handle, session, the id of each ack, and the id,
--       verdict and reason (for 'failed', the delay) of each settlement
--   for each call: #mode, #cases, then for each case in random order: #handle, #batch size (0 for
--       a send, STORED for a send that is on offer), and for a send its sequence number and its
--       value, which is empty with STORED
--
-- Returns { status, handle } without any change if a handle is unusable. Otherwise a flat list:
--   for each settlement: 1, or 0 if it had expired
--   for each call: outcome, case, and for VALUES their count and the id, tries and bytes of each
--   for each handle with waiting sends: how many more could be decided now

local ARGV, KEYS, read, band, min = ARGV, KEYS, struct.unpack, bit.band, math.min

local handles, own, channels, calls, out = {}, {}, {}, {}, {}
local reply_budget = 64 * 1024 * 1024
local STORED = 4294967295

-- Read the arguments and check every handle before anything is written.

local numbers, key, arg = ARGV[2], 1, 3
local handle_count, at = read('<I4', numbers)
for i = 1, handle_count do
    local flags, capacity, sends, receives, acks, settlements
    flags, capacity, sends, receives, acks, settlements, at = read('<I4I4I4I4I4I4', numbers, at)
    local meta, dead = KEYS[key], band(flags, HAS_DEAD) ~= 0 and KEYS[key + 2]
    local id, session = ARGV[arg + 2], ARGV[arg + 3]
    local c, record = load(meta, KEYS[key + 1], dead, ARGV[arg], ARGV[1], ARGV[arg + 1], id)
    if not c then
        return { record, i }
    elseif record ~= session and not (record and find(record, session .. ' ', 1, true) == 1) then
        return { 'stale', i }
    end
    c = channels[meta] or c
    c.capacity, channels[meta], own[id] = capacity, c, true
    handles[i] = {
        id = id, channel = c, flags = flags, sends = sends, receives = receives, acks = acks,
        settlements = settlements, arg = arg + 4, renewed = record ~= session and session,
    }
    key, arg = key + (dead and 3 or 2), arg + 4 + acks + 3 * settlements
end
while at <= #numbers do
    local op, cases = { false, mode = 0, outcome = false, case = 0 }, nil
    op.mode, cases, at = read('<I4I4', numbers, at)
    for k = 1, cases do
        local handle, batch
        handle, batch, at = read('<I4I4', numbers, at)
        if batch == 0 or batch == STORED then
            local h = handles[handle]
            op[k] = { handle = h, sequence = ARGV[arg], value = ARGV[arg + 1] }
            if batch == STORED and call('HEXISTS', h.channel.meta, 'o:' .. h.id) == 1 then
                h.offer = op[k]
            elseif batch == STORED
                and call('HGET', h.channel.meta, 's:' .. h.id) ~= ' ' .. ARGV[arg] .. ' ' then
                return { 'stale', handle } -- another client took the handle for lost
            end
            arg = arg + 2
        else
            op[k] = { handle = handles[handle], batch = batch }
        end
    end
    calls[#calls + 1] = op
end

local function size(c)
    c.size = c.size or call('XLEN', c.values)
    return c.size
end

local function room(c)
    c.room = c.room or free_slots(c.values, c.capacity, c.passed, math.huge)
    return c.room
end

local function complete(op, outcome, k)
    op.outcome, op.case = outcome, k
    for i = 1, #op do
        local h, count = op[i].handle, op[i].batch and 'receives' or 'sends'
        h[count] = h[count] - 1
    end
    if outcome == SENT then
        local h = op[k].handle
        h.sent = (h.sent or ' ') .. op[k].sequence .. ' '
    end
end

-- Whether another client waits to receive.
local function has_receiver(c)
    for handle in string.gmatch(c.receivers, '(%x+):') do
        if not own[handle] then
            return true
        end
    end
    return false
end

-- Moves up to `count` rendezvous values into the stream, for the receive in `op` to read at once.
local function pick_up(c, op, count)
    for handle, waiting in string.gmatch(c.senders, '(%x+):(%d+)') do
        local offer = not own[handle] and call('HGET', c.meta, 'o:' .. handle)
        if offer then
            local space = find(offer, ' ', 1, true)
            if call('TYPE', c.values).ok == 'none' then -- before the reply to the sender
                error(redis.error_reply(NO_STREAM))
            elseif notify(c, handle, sub(offer, 1, space - 1)) then
                append(c, sub(offer, space + 1))
                call('HDEL', c.meta, 'o:' .. handle)
                call('HSET', c.meta, 's:' .. handle, ' ' .. sub(offer, 1, space))
                c.senders, count = place(c.senders, handle, waiting - 1, true), count - 1
                if count == 0 or #offer > LARGE_BYTES then
                    return
                end
            end
        elseif not own[handle] and notify(c, handle, 'ready') then
            op.has_partner = true -- a select whose offer is on another channel
        end
    end
    for _, other in ipairs(calls) do
        for k, case in ipairs(other) do
            if other ~= op and not other.outcome and case.value and case.handle.channel == c then
                local offer = case.handle.offer == case and call('HGET', c.meta, 'o:' .. case.handle.id)
                append(c, offer and sub(offer, #case.sequence + 2) or case.value)
                return complete(other, SENT, k)
            end
        end
    end
end

-- Takes requeued values first, then new ones. Returns a flat list of id, tries and bytes.
local function take(h, op, batch)
    local c, got = h.channel, {}
    local largest = tonumber(c.stored[7] or LARGE_BYTES)
    local count = min(batch, math.max(1, math.floor(reply_budget / largest)))
    if c.returned then
        local returned = call('XPENDING', c.values, GROUP, '-', '+', count, RETURNED)
        if #returned < count then
            c.returned = false
            call('HDEL', c.meta, 'returned')
        end
        for _, p in ipairs(returned) do
            local entry = call('XCLAIM', c.values, GROUP, h.id, '0', p[1], 'RETRYCOUNT', p[4])[1]
            if entry then
                local n = #got
                got[n + 1], got[n + 2], got[n + 3], count = p[1], p[4] - 1, entry[2][2], count - 1
            end
        end
    end
    if c.capacity == 0 and count > 0 then
        local before = size(c)
        if not c.closed then
            pick_up(c, op, count)
        end
        count = c.size - before
    end
    local fresh = count > 0 and call('XREADGROUP', 'GROUP', GROUP, h.id, 'COUNT',
        count == 1 and '1' or count, 'STREAMS', c.values, '>')
    if fresh then
        for _, entry in ipairs(fresh[1][2]) do
            local n = #got
            got[n + 1], got[n + 2], got[n + 3] = entry[1], 0, entry[2][2]
        end
    end
    for i = 1, #got, 3 do
        reply_budget, c.room = reply_budget - #got[i + 2], nil
        if band(h.flags, AT_MOST_ONCE) ~= 0 then
            remove(c, got[i])
            c.size = nil
        end
    end
    return got
end

-- Completes a call with its first ready case. `pass` marks handles with an earlier waiting send.
local function attempt(op, pass)
    for k = 1, #op do
        local case = op[k]
        local h = case.handle
        local c = h.channel
        if case.batch and reply_budget <= 0 then
            op.postponed = true
        elseif case.batch then
            op.values = take(h, op, case.batch)
            if op.values[1] then
                h.received = true
                return complete(op, VALUES, k)
            elseif c.closed and size(c) == 0 then
                return complete(op, CLOSED, k)
            end
        elseif c.closed then
            return complete(op, CLOSED, k)
        elseif c.capacity == 0 then
            if not op.prefers and has_receiver(c) then
                op.has_partner, op.prefers = true, h.blocked ~= pass and k
                -- Gives a waiting receiver the same chance as the cases that are ready at once.
                if op.prefers and band(op.mode, FIRST) ~= 0 then
                    op.postponed = true
                    return
                end
            end
        elseif h.blocked ~= pass and room(c) > 0 then
            append(c, case.value)
            c.room = c.room - 1
            return complete(op, SENT, k)
        end
    end
end

-- Settle, reclaim, and complete the sends whose offers were picked up.

for i = 1, handle_count do
    local h = handles[i]
    local c, first = h.channel, h.arg + h.acks
    if h.renewed then
        call('HSET', c.meta, 'h:' .. h.id, h.renewed)
    end
    for a = h.arg, first - 1, 1000 do
        remove(c, unpack(ARGV, a, min(a + 999, first - 1)))
    end
    -- Renewals come before the sweep, so that a pause of the server does not expire them.
    for a = first, first + 3 * h.settlements - 1, 3 do
        local id = ARGV[a]
        if ARGV[a + 1] == 'renewed' and call('XPENDING', c.values, GROUP, id, id, '1', h.id)[1] then
            call('XCLAIM', c.values, GROUP, h.id, '0', id, 'JUSTID')
        end
    end
    if band(h.flags, RETRIES) ~= 0 then
        end_delays(c)
    end
    if band(h.flags, SWEEP) ~= 0 then
        sweep_if_due(c)
    end
    local accepted = {}
    for a = first, first + 3 * h.settlements - 1, 3 do
        local id, verdict = ARGV[a], ARGV[a + 1]
        local pending = verdict ~= 'renewed' and call('XPENDING', c.values, GROUP, id, id, '1', h.id)[1]
        out[#out + 1] = pending and 1 or 0
        if pending and verdict == 'accepted' then
            accepted[#accepted + 1] = id
        elseif pending and verdict == 'released' then
            requeue(c, pending)
        elseif pending and verdict == 'failed' then
            requeue(c, pending, 'its receiver failed with it', ARGV[a + 2] ~= '0' and ARGV[a + 2])
        elseif pending then
            dead_letter(c, id, pending[4], ARGV[a + 2])
        end
    end
    for a = 1, #accepted, 1000 do
        remove(c, unpack(accepted, a, min(a + 999, #accepted)))
    end
    if c.passed and h.acks + #accepted > 0 then
        c.passed = pass_failed_values(c.meta, c.values, c.passed)
    end
    if band(h.flags, OFFERED) ~= 0 and not h.offer and call('HDEL', c.meta, 'o:' .. h.id) == 0 then
        local stored = call('HGET', c.meta, 's:' .. h.id)
        for _, op in ipairs(calls) do
            for k, case in ipairs(op) do
                if case.handle == h and case.value and stored == ' ' .. case.sequence .. ' ' then
                    complete(op, SENT, k)
                end
            end
        end
    end
end
for i = 1, #calls do
    if not calls[i].outcome and band(calls[i].mode, RETRACT) ~= 0 then
        complete(calls[i], OTHERWISE, 0)
    end
end

-- Attempt the calls in order, and again while a later one may have unblocked an earlier one.

local pass = 0
repeat
    local waits, again = false, false
    pass = pass + 1
    for i = 1, #calls do
        local op = calls[i]
        if not op.outcome and not op.postponed then
            attempt(op, pass)
            again = again or (waits and op.outcome)
        end
        if not op.outcome then
            waits = true
            for k = 1, #op do
                if op[k].value then
                    op.postponed = op.postponed or op[k].handle.behind_postponed
                    op[k].handle.blocked, op[k].handle.behind_postponed = pass, op.postponed
                end
            end
        end
    end
until not again

-- End the calls that must not wait, leave offers for the others, and report.

for i = 1, #calls do
    local op = calls[i]
    if not op.outcome and not op.postponed and band(op.mode, TRY) ~= 0
        and (not op.has_partner or band(op.mode, NO_WAIT) ~= 0) then
        complete(op, OTHERWISE, 0)
    end
    if not op.outcome then
        -- A pickup overwrites the handle's record of stored sends, so a handle that has just sent
        -- offers again only after its client has seen this reply.
        for k, case in ipairs(op) do
            local h = case.handle
            if case.value and h.channel.capacity == 0 and not h.sent and (h.head or op) == op
                and (op.case == 0 or k == op.prefers or (h.offer == case and not op.prefers)) then
                op.case = k
            end
            h.head = h.head or (case.value and op)
        end
        local offer = op[op.case]
        if offer then
            local h = offer.handle
            if h.offer ~= offer then
                call('HSET', h.channel.meta, 'o:' .. h.id, offer.sequence .. ' ' .. offer.value)
            end
            h.channel.offered, h.offers = true, true
        end
        local briefly = op.postponed or op.has_partner
        op.outcome = briefly and WAITS_BRIEFLY or WAITS
    end
    local n = #out
    out[n + 1], out[n + 2] = op.outcome, op.case
    if op.outcome == VALUES then
        out[n + 3] = #op.values / 3
        for v = 1, #op.values do
            out[n + 3 + v] = op.values[v]
        end
    end
end

for i = 1, handle_count do
    local h = handles[i]
    local c = h.channel
    if h.offer and not h.offers then
        call('HDEL', c.meta, 'o:' .. h.id)
    end
    if h.sent then
        call('HSET', c.meta, 's:' .. h.id, h.sent)
    end
    c.senders = place(c.senders, h.id, h.sends, h.sent)
    c.receivers = place(c.receivers, h.id, h.receives, h.received)
    if h.sends > 0 then
        local next_offer = h.sent and 1 or 0
        out[#out + 1] = c.closed and h.sends or c.capacity == 0 and next_offer or room(c)
    end
end

-- Wake a few waiters. Each of them runs this script and wakes the next if more is left.

for _, c in pairs(channels) do
    if c.senders ~= '' and c.capacity > 0 then
        wake(c, 'senders', min(2, room(c)), own)
    end
    if c.receivers ~= '' then
        local ready = 0
        if c.offered or c.returned or (c.closed and size(c) == 0) then
            ready = 1
        elseif c.capacity == 0 then
            -- A receiver that leaves may be the one that was woken for an offer.
            local before = (c.stored[4] or '') .. '/' .. (c.stored[5] or '')
            local changed = (c.senders .. '/' .. c.receivers):gsub('!', '') ~= before:gsub('!', '')
            ready = changed and c.senders ~= '' and 1 or 0
        elseif size(c) > 0 then
            ready = c.size - call('XPENDING', c.values, GROUP)[1]
        end
        wake(c, 'receivers', min(2, ready), own)
    end
    save_lines(c)
end
return out
