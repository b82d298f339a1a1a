-- The fast path of exchange.lua, with the same arguments and results: one handle of an open channel
-- that acknowledges, and either only sends or only receives. It runs before the general code has
-- built its functions and tables, which costs more than the Redis commands do.
-- `break` leaves the request to the general code. Only acks, which can be repeated, come before it.

repeat
    local ARGV, read = ARGV, struct.unpack
    local numbers = ARGV[2]
    local handle_count, flags, capacity, sends, receives, acks, settlements, at =
        read('<I4I4I4I4I4I4I4', numbers)
    if handle_count > 1 or flags > HAS_DEAD or settlements > 0 or acks > 1000
        or sends * receives > 0 then
        break
    end
    local first, listed, plain = 7 + acks, (#numbers - at + 1) / 16, true
    local wanted = 0
    for i = at, #numbers - 15, 16 do
        local mode, cases, _, batch = read('<I4I4I4I4', numbers, i)
        plain, wanted = plain and mode == 0 and cases == 1, wanted + batch
    end
    for i = first + 1, #ARGV, 2 do
        plain = plain and #ARGV[i] <= LARGE_BYTES
    end
    if not plain or wanted > 4096 or (capacity == 0 and (listed > 1 or wanted > 1)) then
        break
    end
    local meta, values, wake, handle = KEYS[1], KEYS[2], ARGV[3], ARGV[5]
    -- A missing field costs a scan of the hash, and `largest` only bounds batches.
    local f = wanted > 1
        and call('HMGET', meta, 'version', 'id', 'h:' .. handle, 'senders', 'receivers', 'closed',
            'returned', 'passed', 'largest')
        or call('HMGET', meta, 'version', 'id', 'h:' .. handle, 'senders', 'receivers', 'closed',
            'returned', 'passed')
    if f[1] ~= VERSION or f[2] ~= ARGV[4] or f[3] ~= ARGV[6] or f[6] or f[7] or f[9] then
        break
    end
    local passed = f[8]
    if acks > 0 then
        local left = call('XACK', values, GROUP, unpack(ARGV, 7, first - 1))
        if acks > 8 and left == acks then
            -- Trimming is cheaper than deleting. All before the oldest pending entry are done.
            local oldest = call('XPENDING', values, GROUP)[2] or ARGV[first - 1]
            left = left - call('XTRIM', values, 'MINID', oldest) - call('XDEL', values, ARGV[first - 1])
        end
        if left > 0 then
            call('XDEL', values, unpack(ARGV, 7, first - 1))
        end
        passed = passed and pass_failed_values(meta, values, passed)
    end

    local senders, receivers, out, done = f[4] or '', f[5] or '', nil, 0
    local has_values, room = false, nil
    local field, content -- written together with the lines
    if sends > 0 and capacity == 0 then
        if listed == 0 then
            break
        end
        field, content = 'o:' .. handle, ARGV[first] .. ' ' .. ARGV[first + 1]
        out, has_values = { WAITS, 1, 0 }, true
    elseif sends > 0 then
        local sent = ' '
        room = free_slots(values, capacity, passed, sends + 1)
        for i = first, first + 2 * (listed < room and listed or room) - 1, 2 do
            if not call('XADD', values, 'NOMKSTREAM', '*', 'v', ARGV[i + 1]) then
                return redis.error_reply(NO_STREAM)
            end
            sent, done = sent .. ARGV[i] .. ' ', done + 1
        end
        if done > 0 then
            field, content = 's:' .. handle, sent
        end
        out, has_values, room = listed > 0 and { 0, 0 } or {}, done > 0, room - done
        for i = 1, listed do
            out[2 * i - 1], out[2 * i] = i <= done and SENT or WAITS, i <= done and 1 or 0
        end
        out[2 * listed + 1] = done < sends and room or nil
    elseif listed == 0 then
        break
    elseif capacity == 0 and senders == '' then
        out = { WAITS, 0 }
    else
        if capacity == 0 then
            local sender, waiting = senders:match('^(%x+):(%d+)')
            local offer = call('HGET', meta, 'o:' .. sender)
            local space = offer and #offer <= LARGE_BYTES and find(offer, ' ', 1, true)
            if not space or call('TYPE', values).ok == 'none'
                or call('SPUBLISH', wake .. sender, sub(offer, 1, space - 1)) == 0 then
                break
            end
            call('XADD', values, '*', 'v', sub(offer, space + 1))
            call('HDEL', meta, 'o:' .. sender)
            call('HSET', meta, 's:' .. sender, ' ' .. sub(offer, 1, space))
            senders = place(senders, sender, waiting - 1, true)
        end
        local fresh = call('XREADGROUP', 'GROUP', GROUP, handle, 'COUNT',
            wanted == 1 and '1' or wanted, 'STREAMS', values, '>')
        local entries, taken, n = fresh and fresh[1][2] or {}, 0, 0
        out = { 0, 0, nil, nil, nil, nil } -- sized for one value
        for i = at + 12, #numbers, 16 do
            local count = math.min(#entries - taken, (read('<I4', numbers, i)))
            if count == 0 then
                out[n + 1], out[n + 2], n = WAITS, 0, n + 2
            else
                out[n + 1], out[n + 2], out[n + 3], n, done = VALUES, 1, count, n + 3, done + 1
            end
            for k = taken + 1, taken + count do
                out[n + 1], out[n + 2], out[n + 3], n = entries[k][1], 0, entries[k][2][2], n + 3
            end
            taken = taken + count
        end
        has_values = capacity == 0 and senders ~= ''
    end

    if senders ~= '' or sends > done then
        senders = place(senders, handle, sends - done, done > 0)
    end
    if receivers ~= '' or receives > done then
        receivers = place(receivers, handle, receives - done, done > 0)
    end
    if receivers ~= '' and capacity > 0 and not has_values then
        has_values = call('XLEN', values) > call('XPENDING', values, GROUP)[1]
    end
    local has_room = senders ~= '' and capacity > 0
        and (room or free_slots(values, capacity, passed, 1)) > 0
    for side = has_values and receivers ~= '' and 1 or 2, has_room and 2 or 1 do
        for waiter in (side == 1 and receivers or senders):gmatch('(%x+):%d+ ') do
            if waiter ~= handle and call('SPUBLISH', wake .. waiter, 'ready') > 0 then
                if side == 1 then
                    receivers = mark(receivers, waiter)
                else
                    senders = mark(senders, waiter)
                end
                break
            end
        end
    end
    if senders ~= (f[4] or '') or receivers ~= (f[5] or '') then
        if field then
            call('HSET', meta, 'senders', senders, 'receivers', receivers, field, content)
        else
            call('HSET', meta, 'senders', senders, 'receivers', receivers)
        end
    elseif field then
        call('HSET', meta, field, content)
    end
    return out
until true
