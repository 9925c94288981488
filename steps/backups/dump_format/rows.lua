-- Converts the packets of a text result set to lines in LOAD DATA format. Runs in LuaJIT, called by result_set.py.
--
-- Input arrives in buffers that can end anywhere. A row that fits in one buffer takes the fast path, `row`. A row that
-- crosses a buffer boundary or a 16 MiB packet boundary goes through `step`, a state machine whose state is in `S`.
local ffi = require("ffi")
ffi.cdef [[
typedef struct {
  int32_t phase;                  // parser state for the next byte
  int32_t have, need;             // bytes of a length prefix: read so far, and in total
  double value;                   // value of the length prefix so far
  double packet, field;           // bytes remaining in the packet and in the field
  int32_t column, next;           // current column; expected packet number, or -1 before the first packet
  int32_t whole;                  // 1 if the row ends in this packet
  int32_t line, carried, carry;   // Base64: characters in the line, number of pending bytes (0 to 2), those bytes
  int32_t done, length;             // 1 for an EOF packet, 2 for an error packet; length of `text`
  double rows;
  uint8_t text[1024];
} tiphys_rows;
size_t strcspn(const void *text, const char *stops);
]]
-- Parser states: header of a row's first packet, first payload byte, field length, field data, trailing empty packet,
-- EOF or error packet, finished.
local HEADER, BEGIN, LENGTH, DATA, EMPTY, LAST, OVER = 0, 1, 2, 3, 4, 5, 6
local FULL = 16777215
local ESCAPED, PLAIN, BASE64 = 0, 1, 2
local TAB, NEWLINE, BACKSLASH = 9, 10, 92
local LINE_BYTES, LINE_DIGITS = 57, 76
local SPECIAL = "\t\n\\"

local band, lshift, rshift, bor, bswap = bit.band, bit.lshift, bit.rshift, bit.bor, bit.bswap
local copy, cast, C = ffi.copy, ffi.cast, ffi.C
local words, quads = ffi.typeof("uint64_t *"), ffi.typeof("int32_t *")
assert(ffi.abi("le"), "the parser needs a little-endian processor")

local letters = ffi.new("uint8_t[256]")
letters[TAB], letters[NEWLINE], letters[BACKSLASH] = 116, 110, BACKSLASH

-- The two Base64 digits for each value of 12 bits.
local digit_pairs = ffi.new("uint16_t[4096]")
local DIGITS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
for value = 0, 4095 do
  digit_pairs[value] = DIGITS:byte(rshift(value, 6) + 1) + 256 * DIGITS:byte(band(value, 63) + 1)
end

-- Copies up to the next special or zero byte. The C library searches with vector instructions where it can.
local function copy_ordinary(src, i, dst, o)
  local length = tonumber(C.strcspn(src + i, SPECIAL))
  copy(dst + o, src + i, length)
  return i + length, o + length
end

local function escaped(src, i, stop, dst, o)
  local following = src[stop]
  src[stop] = 0 -- This ends the search.
  i, o = copy_ordinary(src, i, dst, o)
  while i < stop do
    if src[i] ~= 0 then
      dst[o] = BACKSLASH
      o = o + 1
    end
    dst[o] = letters[src[i]]
    i, o = copy_ordinary(src, i + 1, dst, o + 1)
  end
  src[stop] = following
  return o
end

-- Copies short fields eight bytes at a time. The slack that result_set.py adds to both buffers makes the overrun safe.
local function plain(src, i, length, dst, o)
  if length <= 8 then
    cast(words, dst + o)[0] = cast(words, src + i)[0]
  elseif length <= 16 then
    cast(words, dst + o)[0] = cast(words, src + i)[0]
    cast(words, dst + o + 8)[0] = cast(words, src + i + 8)[0]
  else
    copy(dst + o, src + i, length)
  end
  return o + length
end

-- Writes four Base64 digits for a value of 24 bits.
local function group(value, to)
  cast(quads, to)[0] = bor(digit_pairs[rshift(value, 12)], lshift(digit_pairs[band(value, 4095)], 16))
end

-- These encode 3, 9 and 27 bytes, and read one more. They have no loops, because LuaJIT runs short inner loops slowly.
local function encode_3(from, to)
  group(rshift(bswap(cast(quads, from)[0]), 8), to)
end

local function encode_9(from, to)
  encode_3(from, to)
  encode_3(from + 3, to + 4)
  encode_3(from + 6, to + 8)
end

local function encode_27(from, to)
  encode_9(from, to)
  encode_9(from + 9, to + 12)
  encode_9(from + 18, to + 24)
end

-- Writes a line break and a full line.
local function encode_line(from, to)
  to[0], to[1] = BACKSLASH, 110
  encode_27(from, to + 2)
  encode_27(from + 27, to + 38)
  encode_3(from + 54, to + 74)
end

-- Like the server, break Base64 into lines of 76 characters. The line break is escaped like any other newline.
local function wrap_line(S, dst, o)
  if S.line == LINE_DIGITS then
    dst[o], dst[o + 1] = BACKSLASH, 110
    o = o + 2
    S.line = 0
  end
  S.line = S.line + 4
  return o
end

local function base64(S, src, i, stop, dst, o)
  while S.carried > 0 and i < stop do
    if S.carried == 1 then
      S.carry, S.carried = bor(lshift(S.carry, 8), src[i]), 2
    else
      o = wrap_line(S, dst, o)
      group(bor(lshift(S.carry, 8), src[i]), dst + o)
      o, S.carried = o + 4, 0
    end
    i = i + 1
  end
  while i + 3 <= stop do
    if S.line == LINE_DIGITS and i + LINE_BYTES <= stop then
      encode_line(src + i, dst + o)
      o, i = o + 2 + LINE_DIGITS, i + LINE_BYTES
    else
      o = wrap_line(S, dst, o)
      encode_3(src + i, dst + o)
      o, i = o + 4, i + 3
    end
  end
  if S.carried == 0 and i < stop then
    if i + 1 == stop then
      S.carry, S.carried = src[i], 1
    else
      S.carry, S.carried = bor(lshift(src[i], 8), src[i + 1]), 2
    end
  end
  return o
end

local function base64_end(S, dst, o)
  if S.carried > 0 then
    o = wrap_line(S, dst, o)
    if S.carried == 1 then
      group(lshift(S.carry, 16), dst + o)
      dst[o + 2] = 61
    else
      group(lshift(S.carry, 8), dst + o)
    end
    dst[o + 3] = 61
    o = o + 4
  end
  S.carried, S.line = 0, 0
  return o
end

-- Converts one complete row in src[i] to src[stop - 1].
local function row(S, kinds, count, src, i, stop, dst, o)
  for column = 0, count - 1 do
    if column > 0 then
      dst[o] = TAB
      o = o + 1
    end
    local length = src[i]
    i = i + 1
    if length == 251 then
      dst[o], dst[o + 1] = BACKSLASH, 78
      o = o + 2
    else
      if length == 252 then
        length = src[i] + src[i + 1] * 256
        i = i + 2
      elseif length == 253 then
        length = src[i] + src[i + 1] * 256 + src[i + 2] * 65536
        i = i + 3
      elseif length > 253 then
        error("invalid field length for a packet of this size", 0)
      end
      if i + length > stop then error("a field extends past the end of its packet", 0) end
      local kind = kinds[column]
      if kind == PLAIN then
        o = plain(src, i, length, dst, o)
      elseif kind == ESCAPED then
        o = escaped(src, i, i + length, dst, o)
      else
        o = base64_end(S, dst, base64(S, src, i, i + length, dst, o))
      end
      i = i + length
    end
  end
  if i ~= stop then error("unexpected data after the end of a row", 0) end
  dst[o] = NEWLINE
  return o + 1
end

local function check_sequence(S, number)
  if S.next ~= -1 and number ~= S.next then error("packet " .. number .. " received, expected " .. S.next, 0) end
  S.next = band(number + 1, 255)
end

-- Writes the separator after a field, or the newline after the last field of a row.
local function field_done(S, count, dst, o)
  S.column = S.column + 1
  if S.column < count then
    dst[o] = TAB
    S.phase, S.need = LENGTH, 0
    return o + 1
  end
  if S.packet > 0 then error("unexpected data after the end of a row", 0) end
  S.rows = S.rows + 1
  -- A row that exactly fills its last packet is followed by an empty packet.
  S.phase = S.whole == 1 and HEADER or EMPTY
  dst[o] = NEWLINE
  return o + 1
end

-- Consumes one header, length byte or run of field data. Returns the new offsets in src and dst, and a third value
-- that is true if more input is needed.
local function step(S, kinds, count, src, i, stop, dst, o)
  local phase = S.phase
  if phase == HEADER or phase == EMPTY or (S.packet == 0 and (phase == LENGTH or phase == DATA)) then
    if stop - i < 4 then return i, o, true end
    local size = src[i] + src[i + 1] * 256 + src[i + 2] * 65536
    check_sequence(S, src[i + 3])
    if phase == HEADER then
      if size == 0 then error("received an empty packet instead of a row", 0) end
      S.phase = BEGIN
    elseif phase == EMPTY then
      if size > 0 then error("unexpected data after the end of a row", 0) end
      S.phase = HEADER
    elseif S.whole == 1 then
      error("a packet ends in the middle of a row", 0)
    end
    S.packet, S.whole = size, size < FULL and 1 or 0
    return i + 4, o
  end
  local c = src[i]
  if phase == BEGIN then
    if c == 255 or (c == 254 and S.packet < 9) then
      S.phase, S.done = LAST, c == 255 and 2 or 1
    else
      S.phase, S.column, S.need = LENGTH, 0, 0
    end
    return i, o
  elseif phase == LENGTH then
    S.packet = S.packet - 1
    if S.need == 0 then
      if c == 251 then
        dst[o], dst[o + 1] = BACKSLASH, 78
        return i + 1, field_done(S, count, dst, o + 2)
      elseif c > 251 then
        if c == 255 then error("error marker inside a row", 0) end
        S.need, S.have, S.value = c == 252 and 2 or c == 253 and 3 or 8, 0, 0
        return i + 1, o
      end
      S.field = c
    else
      S.value = S.value + c * 256 ^ S.have
      S.have = S.have + 1
      if S.have < S.need then return i + 1, o end
      S.field = S.value
    end
    S.phase = DATA
    if S.field == 0 then o = field_done(S, count, dst, o) end
    return i + 1, o
  elseif phase == DATA then
    local take = math.min(S.field, S.packet, stop - i)
    local kind = kinds[S.column]
    if kind == PLAIN then
      copy(dst + o, src + i, take)
      o = o + take
    elseif kind == ESCAPED then
      o = escaped(src, i, i + take, dst, o)
    else
      o = base64(S, src, i, i + take, dst, o)
    end
    S.field, S.packet = S.field - take, S.packet - take
    if S.field == 0 then
      if kind == BASE64 then o = base64_end(S, dst, o) end
      o = field_done(S, count, dst, o)
    end
    return i + take, o
  elseif phase == LAST then
    if S.length < 1024 then
      S.text[S.length] = c
      S.length = S.length + 1
    end
    S.packet = S.packet - 1
    if S.packet == 0 then S.phase = OVER end
    return i + 1, o
  end
  error("unexpected data after the last packet", 0)
end

-- Parses as much of src[0] to src[stop - 1] as possible. Returns the number of bytes consumed and the length of dst.
local function feed(S, kinds, count, src, stop, dst, o)
  local i = 0
  while i < stop do
    local incomplete
    if S.phase == HEADER and stop - i >= 5 then
      local size = src[i] + src[i + 1] * 256 + src[i + 2] * 65536
      local c = src[i + 4]
      if size > 0 and size < FULL and i + 4 + size <= stop and c < 254 then
        check_sequence(S, src[i + 3])
        o = row(S, kinds, count, src, i + 4, i + 4 + size, dst, o)
        S.rows = S.rows + 1
        i = i + 4 + size
      else
        i, o, incomplete = step(S, kinds, count, src, i, stop, dst, o)
      end
    else
      i, o, incomplete = step(S, kinds, count, src, i, stop, dst, o)
    end
    if incomplete then break end
  end
  return i, o
end

return function(kinds)
  local S, count = ffi.new("tiphys_rows"), #kinds
  local encodings = ffi.new("int32_t[?]", count)
  for number = 1, count do encodings[number - 1] = kinds[number] end
  S.next = -1
  local bytes = ffi.typeof("uint8_t *")
  return function(src, stop, dst, o)
    local used, length = feed(S, encodings, count, cast(bytes, src), stop, cast(bytes, dst), o)
    local rows = S.rows
    S.rows = 0
    return used, length, rows, S.phase == OVER and S.done or 0
  end, function() return ffi.string(S.text, S.length) end
end
