-- The loops over binlog events. Runs in LuaJIT, called by scanner.py.
--
-- `scan` accepts only transactions that it can check completely. It stops at anything else, including damage, and
-- BinlogReader then reads that item or raises its error. The input comes from outside, and LuaJIT does not check
-- pointers, so each offset is compared with the end of its event or block before it is used.
local ffi = require("ffi")
local band, bor, bxor, bnot, rshift = bit.band, bit.bor, bit.bxor, bit.bnot, bit.rshift
local cast, copy, to_string = ffi.cast, ffi.copy, ffi.string
local bytes, quads = ffi.typeof("uint8_t *"), ffi.typeof("int32_t *")
assert(ffi.abi("le"), "the scanner needs a little-endian processor")

-- Offsets in an event. Table maps and row events begin with a table ID and flags.
local TYPE, SERVER, LENGTH, POSITION, HEADER = 4, 5, 9, 13, 19
local TABLE_ID, ROW_FLAGS, TABLE_BODY = 19, 25, 27
local UUID, NUMBER, COMMIT_TIME, AFTER_COMMIT_TIME = 20, 36, 61, 68
local SCHEMA_LENGTH, STATUS_LENGTH, STATUS = 27, 30, 32

local QUERY, XID, TABLE_MAP, ROWS_QUERY, GTID, PAYLOAD = 2, 16, 19, 29, 33, 40
local INSERT, UPDATE, DELETE = 1, 2, 3
local ROW_KINDS = ffi.new("uint8_t[256]")
ROW_KINDS[23], ROW_KINDS[24], ROW_KINDS[25] = INSERT, UPDATE, DELETE
ROW_KINDS[30], ROW_KINDS[31], ROW_KINDS[32], ROW_KINDS[39] = INSERT, UPDATE, DELETE, UPDATE
local END_OF_STATEMENT, NO_FOREIGN_KEY_CHECKS, CASCADES_LOGGED = 0x1, 0x2, 0x10
local UNCOMPRESSED_SIZE = 3

-- The flags of `Handling` in scanner.py.
local OMIT, SHOW_UNLOGGED_UPDATES, SHOW_UNLOGGED_DELETES, SHOW_REPLACE = 2, 4, 8, 16

local MAX_TABLES, MAX_TRANSACTIONS, FIELDS = 64, 8192, 4
local MAX_PACKET, PACKET_HEADER = 0xFFFFFF, 4
local EXACT_BELOW = 2 ^ 53
local INTACT = 0x2144DF1C

-- CRC-32, eight bytes at a time. Row k of the table is the effect of a byte that is followed by k more bytes.
local crcs = ffi.new("int32_t[2048]")
for byte = 0, 255 do
  local crc = byte
  for _ = 1, 8 do crc = bxor(rshift(crc, 1), band(0xEDB88320, -band(crc, 1))) end
  crcs[byte] = crc
end
for i = 256, 2047 do
  local previous = crcs[i - 256]
  crcs[i] = bxor(rshift(previous, 8), crcs[band(previous, 255)])
end

local function crc32(p, start, stop)
  local crc = -1
  local tail = stop - band(stop - start, 7)
  for at = start, tail - 8, 8 do
    local low = bxor(crc, cast(quads, p + at)[0])
    local high = cast(quads, p + at)[1]
    crc = bxor(
      crcs[1792 + band(low, 255)], crcs[1536 + band(rshift(low, 8), 255)],
      crcs[1280 + band(rshift(low, 16), 255)], crcs[1024 + rshift(low, 24)],
      crcs[768 + band(high, 255)], crcs[512 + band(rshift(high, 8), 255)],
      crcs[256 + band(rshift(high, 16), 255)], crcs[rshift(high, 24)]
    )
  end
  for at = tail, stop - 1 do
    crc = bxor(crcs[band(bxor(crc, p[at]), 255)], rshift(crc, 8))
  end
  return bnot(crc)
end

local function u16(p, at) return p[at] + p[at + 1] * 0x100 end
local function u24(p, at) return u16(p, at) + p[at + 2] * 0x10000 end
local function u32(p, at) return u24(p, at) + p[at + 3] * 0x1000000 end
local function u48(p, at) return u24(p, at) + u24(p, at + 3) * 2 ^ 24 end

-- Returns a length-encoded integer of up to three bytes and the offset after it, or nil.
local function packed(p, at, stop)
  if at >= stop then return nil end
  local first = p[at]
  if first < 251 then return first, at + 1 end
  if first == 252 and at + 3 <= stop then return u16(p, at + 1), at + 3 end
  if first == 253 and at + 4 <= stop then return u24(p, at + 1), at + 4 end
  return nil
end

-- Returns the end of the event at `at`, or nil if it does not end by `stop` or has a wrong checksum.
local function event_end(p, at, stop, checksum)
  if at + HEADER > stop then return nil end
  local finish = at + u32(p, at + LENGTH)
  if finish < at + HEADER + checksum or finish > stop then return nil end
  if checksum > 0 and crc32(p, at, finish) ~= INTACT then return nil end
  return finish
end

-- Returns the number, the original commit time and the transaction's size from a GTID event, or nil.
local function read_gtid(p, at, stop)
  local field = at + AFTER_COMMIT_TIME
  if p[at + TYPE] ~= GTID or field > stop then return nil end
  local number = u48(p, at + NUMBER) + u16(p, at + NUMBER + 6) * 2 ^ 48
  local time_at = at + COMMIT_TIME
  if p[field - 1] >= 0x80 then
    -- The highest bit of the immediate commit time says that the original one follows.
    time_at = field
    field = field + 7
    if field > stop then return nil end
  end
  local time = u48(p, time_at) + p[time_at + 6] * 2 ^ 48
  -- A transaction from MySQL 5.7 has no original time, and a Lua number cannot hold every 64-bit integer.
  if time == 0 or time >= EXACT_BELOW or number >= EXACT_BELOW then return nil end
  local size = packed(p, field, stop)
  return number, time, size
end

local function is_begin(p, at, stop)
  if p[at + TYPE] ~= QUERY or at + STATUS > stop then return false end
  local after_schema = at + STATUS + u16(p, at + STATUS_LENGTH) + p[at + SCHEMA_LENGTH]
  return after_schema + 6 == stop and to_string(p + after_schema, 6) == "\0BEGIN"
end

-- Returns the uncompressed size that the header of a compressed transaction gives, or nil.
local function payload_size(p, at, stop)
  local size = 0
  at = at + HEADER
  while at < stop and p[at] ~= 0 do
    local length, value_at = packed(p, at + 1, stop)
    if not length then return nil end
    local value = packed(p, value_at, stop)
    if not value then return nil end
    if p[at] == UNCOMPRESSED_SIZE then size = value end
    at = value_at + length
  end
  return at < stop and size or nil
end

local function handling_of(tables, p, at, stop)
  return tables[to_string(p + at + TABLE_BODY, stop - at - TABLE_BODY)]
end

-- Returns whether a table's handling asks for a row event. `after_delete` is true if its statement has deleted rows.
local function is_shown(handling, kind, flags, after_delete)
  local is_unlogged = kind ~= INSERT and band(flags, CASCADES_LOGGED) == 0
  local reasons = 0
  if is_unlogged then reasons = kind == UPDATE and SHOW_UNLOGGED_UPDATES or SHOW_UNLOGGED_DELETES end
  if after_delete and (kind == INSERT or is_unlogged) then reasons = bor(reasons, SHOW_REPLACE) end
  return band(handling, reasons) ~= 0
end

local table_ids, handlings = ffi.new("double[?]", MAX_TABLES), ffi.new("int32_t[?]", MAX_TABLES)

local function find_handling(id, mapped)
  for i = mapped - 1, 0, -1 do
    if table_ids[i] == id then return handlings[i] end
  end
  return nil
end

-- Checks the events after BEGIN. Returns whether the transaction is ordinary, the offset of a table map that `tables`
-- lacks, and the number of row events that are not omitted.
local function check_rows(p, at, stop, checksum, tables)
  local kept, mapped = 0, 0
  local has_rows, has_deleted = false, false
  while true do
    local finish = event_end(p, at, stop, checksum)
    if not finish then return false end
    local code, body_end = p[at + TYPE], finish - checksum
    local kind = ROW_KINDS[code]
    if code == XID then
      return finish == stop and mapped == 0, nil, kept
    elseif code ~= ROWS_QUERY and at + TABLE_BODY > body_end then
      return false
    elseif code == TABLE_MAP then
      -- MySQL logs all table maps of a statement before its rows.
      if has_rows or mapped == MAX_TABLES then return false end
      local handling = tables and handling_of(tables, p, at, body_end)
      if tables and not handling then return false, at end
      table_ids[mapped] = u48(p, at + TABLE_ID)
      handlings[mapped] = handling or 0
      -- A statement of which only a part is omitted must be split.
      if band(bxor(handlings[mapped], handlings[0]), OMIT) ~= 0 then return false end
      mapped = mapped + 1
    elseif kind ~= 0 then
      local handling, flags = find_handling(u48(p, at + TABLE_ID), mapped), p[at + ROW_FLAGS]
      if not handling or is_shown(handling, kind, flags, has_deleted) then return false end
      if band(handling, OMIT) == 0 then kept = kept + 1 end
      has_rows = true
      has_deleted = has_deleted or kind == DELETE
      if band(flags, END_OF_STATEMENT) ~= 0 then
        mapped, has_rows, has_deleted = 0, false, false
      end
    elseif code ~= ROWS_QUERY or mapped > 0 then
      return false
    end
    at = finish
  end
end

-- Checks the events after a GTID event. Returns what `check_rows` does, and then the uncompressed size, if any.
local function check_transaction(p, at, stop, checksum, tables)
  local finish = event_end(p, at, stop, checksum)
  if not finish then return false end
  if p[at + TYPE] == PAYLOAD then
    -- Only Python can decompress the table maps, so this is ordinary only if the tables do not matter.
    local size = not tables and finish == stop and payload_size(p, at, finish - checksum)
    if not size then return false end
    return true, nil, 1, size
  end
  if not is_begin(p, at, finish - checksum) then return false end
  return check_rows(p, finish, stop, checksum, tables)
end

-- A GTID set maps each UUID to the ascending list of the first and last numbers of its intervals.
local function contains(set, uuid, number)
  local bounds = set[uuid]
  if not bounds then return false end
  local low, high = 1, #bounds / 2
  while low <= high do
    local middle = rshift(low + high, 1)
    if number < bounds[2 * middle - 1] then
      high = middle - 1
    elseif number > bounds[2 * middle] then
      low = middle + 1
    else
      return true
    end
  end
  return false
end

local found = ffi.new("int64_t[?]", MAX_TRANSACTIONS * FIELDS)

-- Accepts up to `limit` consecutive ordinary transactions that have the same UUID, and are all wanted or all unwanted.
-- Returns their end, whether they are wanted, the largest size, the `FIELDS` integers of each transaction, and the
-- offset of a table map whose handling is needed to go on.
local function scan(address, at, stop, checksum, limit, wanted, shown, tables)
  local p = cast(bytes, address)
  local count, largest = 0, 0
  local first_uuid, are_wanted, unknown_map
  while count < limit and count < MAX_TRANSACTIONS do
    local finish = event_end(p, at, stop, checksum)
    if not finish then break end
    local number, time, size = read_gtid(p, at, finish - checksum)
    if not size or at + size > stop then break end
    local uuid = to_string(p + at + UUID, 16)
    local is_wanted = not wanted or contains(wanted, uuid, number)
    if count == 0 then first_uuid, are_wanted = uuid, is_wanted end
    if uuid ~= first_uuid or is_wanted ~= are_wanted or contains(shown, uuid, number) then break end
    local is_ordinary, map, kept, expanded = check_transaction(p, finish, at + size, checksum, is_wanted and tables)
    if not is_ordinary then
      unknown_map = map
      break
    end
    largest = math.max(largest, size, expanded or 0)
    found[count * FIELDS] = number
    found[count * FIELDS + 1] = time
    found[count * FIELDS + 2] = u32(p, at + SERVER)
    found[count * FIELDS + 3] = kept
    count = count + 1
    at = at + size
  end
  return at, are_wanted, largest, to_string(found, count * FIELDS * 8), unknown_map
end

local output, output_size = nil, -1

local function reserve(size)
  if size > output_size then output, output_size = ffi.new("uint8_t[?]", size), size end
  return output
end

local function put32(p, at, value) cast(quads, p + at)[0] = bit.tobit(value) end

-- Returns the length of an event that `scan` has accepted. A failure here is a bug in the caller.
local function accepted_length(p, at, stop, shortest)
  assert(at + HEADER <= stop, "an event header is truncated")
  local length = u32(p, at + LENGTH)
  assert(length >= shortest and at + length <= stop, "an event has a wrong length")
  return length
end

-- Returns the events that `scan` has accepted, as `edit_transaction` and `OutputLog.rewrite` would make them.
local function rewrite(address, stop, checksum, tables, keeps_text, server, position)
  local p, out = cast(bytes, address), reserve(stop)
  local at, o = 0, 0
  local omits_statement = false
  while at < stop do
    local length = accepted_length(p, at, stop, HEADER + checksum)
    local code = p[at + TYPE]
    local kind = ROW_KINDS[code]
    local of_table = code == TABLE_MAP or kind ~= 0
    assert(not of_table or length >= TABLE_BODY + checksum, "a table's event is too short")
    if code == TABLE_MAP then omits_statement = band(handling_of(tables, p, at, at + length - checksum), OMIT) ~= 0 end
    local is_omitted = (of_table and omits_statement) or (code == ROWS_QUERY and not keeps_text)
    if not is_omitted then
      copy(out + o, p + at, length)
      put32(out, o + SERVER, server)
      put32(out, o + POSITION, position + o + length)
      if kind == DELETE and band(p[at + ROW_FLAGS], CASCADES_LOGGED) ~= 0 then
        -- The cascades have their own events, so the applier must not repeat them.
        out[o + ROW_FLAGS] = bor(p[at + ROW_FLAGS], NO_FOREIGN_KEY_CHECKS)
      end
      o = o + length
      if checksum > 0 then put32(out, o - checksum, crc32(out, o - length, o - checksum)) end
    end
    at = at + length
  end
  return to_string(out, o)
end

-- Returns a packet for each event, and the sequence number that follows theirs.
local function pack(address, stop, sequence)
  -- Each event has at least `HEADER` bytes, and gains five.
  local p, out = cast(bytes, address), reserve(2 * stop)
  local at, o = 0, 0
  while at < stop do
    local length = accepted_length(p, at, stop, HEADER)
    assert(length + 1 < MAX_PACKET, "an event needs several packets")
    put32(out, o, length + 1 + sequence % 256 * 0x1000000)
    out[o + PACKET_HEADER] = 0
    copy(out + o + PACKET_HEADER + 1, p + at, length)
    sequence = sequence + 1
    at = at + length
    o = o + PACKET_HEADER + 1 + length
  end
  return to_string(out, o), sequence
end

-- Returns the events of the leading packets that are whole and are no errors, and the size of those packets.
local function unpack(address, stop)
  local p, out = cast(bytes, address), reserve(stop)
  local at, o = 0, 0
  while at + PACKET_HEADER < stop do
    local length = u24(p, at)
    local finish = at + PACKET_HEADER + length
    if length < 2 or length == MAX_PACKET or finish > stop or p[at + PACKET_HEADER] ~= 0 then break end
    copy(out + o, p + at + PACKET_HEADER + 1, length - 1)
    at = finish
    o = o + length - 1
  end
  return to_string(out, o), at
end

return { scan = scan, rewrite = rewrite, pack = pack, unpack = unpack }
