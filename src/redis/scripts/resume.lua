-- Starts a new session of a handle after a lost connection or a redirection. Commands of older
-- sessions that are still in transit are refused from now on, so the result is final. The script
-- always writes, so a WAIT that follows it also covers the sends that it reports.
-- Arguments: the ids of the values that the client knows it holds.
-- Results: the sequence numbers of the handle's latest stored sends, or nil if it was forgotten;
-- the field `largest`.

local c, record = load_channel()
if not c then
    return { record }
end
local function epoch(session)
    return tonumber(string.match(session, '^%d+'))
end
if record and epoch(record) > epoch(SESSION) then
    return { 'stale' }
end
call('HSET', c.meta, 'h:' .. HANDLE, SESSION)

local keep = {}
for i = 6, #ARGV do
    keep[ARGV[i]] = true
end
-- The others were in a reply that never arrived. No program has seen them, so no try is counted.
reclaim(c, HANDLE, '0', nil, keep)
leave_lines(c, HANDLE)
finish(c)
return { 'ok', record and (call('HGET', c.meta, 's:' .. HANDLE) or ''), c.stored[7] }
