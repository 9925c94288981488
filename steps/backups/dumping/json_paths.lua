-- Finds the paths at which the JSON documents in dump lines may have typed values. Called by json_screen.py.
--
-- Such a value is written as a number, as a string that looks like a date or a time, or as a string that starts with
-- "base64:". A string from a UTF-16 column is typed too, and has \u00 escapes. Each backslash in a line is doubled.
local ffi = require("ffi")
local TAB, NEWLINE, QUOTE, COMMA, MINUS, POINT, BACKSLASH = 9, 10, 34, 44, 45, 46, 92
local OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT, COLON, LETTER_E, LETTER_U = 91, 93, 123, 125, 58, 101, 117
local MOST_NODES = 5000

local function starts_number(c) return c == MINUS or (c >= 48 and c <= 57) end

local function may_be_typed(text, first, length)
  if length == 10 or length == 26 or (length >= 15 and length <= 17) then
    if starts_number(text[first]) then return true end
  end
  return length > 11 and text[first + 6] == COLON and ffi.string(text + first, 7) == "base64:"
end

-- `positions` has the zero-based positions of the JSON columns. Returns the function that reads complete lines, and
-- the result, whose `paths` have the form "POSITION $.path".
return function(positions, longest_double)
  local result = { paths = {}, nodes = 0, has_long_double = false }
  local roots, parents, indexes = {}, {}, {}
  for _, position in ipairs(positions) do roots[position] = { path = position .. " $", children = {} } end

  local function child(parent, step)
    local node = parent.children[step]
    if not node then
      local leg = type(step) == "number" and "[" .. step .. "]" or "." .. step
      node = { path = parent.path .. leg, children = {} }
      parent.children[step], result.nodes = node, result.nodes + 1
    end
    return node
  end

  local function mark(node)
    if not node.is_marked then
      node.is_marked = true
      table.insert(result.paths, node.path)
    end
  end

  local function scan(lines)
    local text, stop, i, column, depth = ffi.cast("const uint8_t *", lines), #lines, 0, 0, 0
    local node = roots[0]
    while i < stop and result.nodes < MOST_NODES do
      local c = text[i]
      i = i + 1
      if c == TAB or c == NEWLINE then
        column, depth = c == TAB and column + 1 or 0, 0
        node = roots[column]
      elseif not node then
        while text[i] ~= TAB and text[i] ~= NEWLINE do i = i + 1 end
      elseif c == QUOTE then
        local first, has_code = i, false
        while text[i] ~= QUOTE and text[i] ~= NEWLINE do
          if text[i] == BACKSLASH then
            has_code = has_code or text[i + 2] == LETTER_U
            i = i + (text[i + 2] == BACKSLASH and 3 or 2)
          end
          i = i + 1
        end
        i = i + 1
        if text[i] == COLON then
          node = child(parents[depth], ffi.string(text + first - 1, i - first + 1))
        elseif has_code or may_be_typed(text, first, i - first - 1) then
          mark(node)
        end
      elseif starts_number(c) then
        local first, has_point, has_exponent = i - 1, false, false
        while starts_number(text[i]) or text[i] == POINT or text[i] == LETTER_E do
          has_point, has_exponent = has_point or text[i] == POINT, has_exponent or text[i] == LETTER_E
          i = i + 1
        end
        if has_exponent or (has_point and i - first > longest_double) then result.has_long_double = true end
        mark(node)
      elseif c == OPEN_ARRAY or c == OPEN_OBJECT then
        depth = depth + 1
        parents[depth], indexes[depth] = node, c == OPEN_ARRAY and 0 or -1
        if c == OPEN_ARRAY then node = child(node, 0) end
      elseif c == COMMA and indexes[depth] >= 0 then
        indexes[depth] = indexes[depth] + 1
        node = child(parents[depth], indexes[depth])
      elseif c == CLOSE_ARRAY or c == CLOSE_OBJECT then
        depth = depth - 1
      end
    end
    return result.nodes < MOST_NODES
  end
  return scan, result
end
