-- Normalizes the values in an event's body, like steps/core/parameters/spelling.py. Invalid values are left for the filter
-- to reject.
local event, form_of = ...

local NUMBER = "(%d+%.?%d*)"
local SECONDS = {s = 1, m = 60, h = 3600, d = 86400, w = 604800}
local TIME_UNITS = "s sec secs second seconds m min mins minute minutes h hr hrs hour hours d day days w week weeks"
local forms = {choice = string.lower}

local function is_one_of(words, text)
  for word in words:gmatch("%S+") do
    if word == text then return true end
  end
end

local function in_largest_unit(seconds)
  for unit in ("dhms"):gmatch(".") do
    if seconds % SECONDS[unit] == 0 then return tostring(seconds / SECONDS[unit]) .. unit end
  end
end

local function list(text)
  return (text:gsub("[ \t\r\n]*,[ \t\r\n]*", ","):gsub(",$", ""))
end

function forms.boolean(text)
  if is_one_of("true t yes y on 1", text:lower()) then return "true" end
  return is_one_of("false f no n off 0", text:lower()) and "false" or text
end

function forms.drills(text)
  return (text:gsub("%s+", " "):gsub(" ?([:;=]) ?", "%1"))
end

function forms.gtids(text)
  text = text:gsub("/%*[^%*]*%*/", " "):gsub("\\[nr]", " "):gsub("['\"`|;]", " "):gsub("^%s*[Ss][Ee][Tt]%s[%w_@%. ]*=", "")
  return (text:gsub("[ \t\r\n]*,[ \t\r\n]*", ","):gsub("^[ \t\r\n]+", ""):gsub("[ \t\r\n]+$", ""))
end

function forms.names(text)
  return (list(text):gsub("[^.,]+", function(name) return name:match("^`([%w_%$%-]+)`$") or name end))
end

function forms.patterns(text)
  for quoted in text:gmatch("`[^`]*`") do
    if quoted:find("%s") then return text end
  end
  return list(text)
end

function forms.duration(text)
  local part, result = NUMBER .. " *([a-z]+),? *", ""
  if #text > 60 or text:find("^" .. NUMBER .. " *M$") or text:lower():gsub(part, "") ~= "" then return text end
  for number, word in text:lower():gmatch(part) do
    if not is_one_of(TIME_UNITS, word) then return text end
    local unit = word:sub(1, 1)
    if number:find("^%d+$") and unit ~= "w" then
      result = result .. number .. unit
    else
      local seconds = tonumber(number) * SECONDS[unit]
      local whole = math.floor(seconds + 0.5)
      if math.abs(seconds - whole) > 1e-6 then return text end
      result = result .. in_largest_unit(whole)
    end
  end
  return result
end

function forms.number(text)
  return (text:gsub("^%+(%d)", "%1"):gsub("^%.(%d)", "0.%1"))
end

for _, name in ipairs({"seconds", "minutes", "hours", "days"}) do
  local unit = SECONDS[name:sub(1, 1)]
  forms[name] = function(text)
    local duration, seconds = forms.duration(text), 0
    if duration == "" or duration:gsub("%d+[smhd]", "") ~= "" then return forms.number(text) end
    for number, letter in duration:gmatch("0*(%d+)([smhd])") do seconds = seconds + tonumber(number) * SECONDS[letter] end
    return seconds % unit == 0 and tostring(seconds / unit) or text
  end
end

function forms.size(text)
  local number, unit = text:upper():match("^" .. NUMBER .. " *([KMGTPE])IB?$")
  if number then return number .. unit .. "i" end
  number, unit = text:match("^" .. NUMBER .. " *([MGTPgtp])$")
  return number and number .. unit:upper() or text
end

function forms.time(text)
  return (text:upper():gsub("^([%d%-]+) +(%d)", "%1T%2"):gsub("UTC$", "Z"):gsub(" +([Z%+%-])", "%1"))
end

function forms.version(text)
  return text:match("^[vV](%d.*)$") or text
end

-- The IETF draft of the header sends a key in double quotes, and many clients omit them.
local keys = type(event.header) == "table" and event.header["Idempotency-Key"]
if type(keys) == "table" and type(keys[1]) == "string" then keys[1] = keys[1]:match('^"([^"]*)"$') or keys[1] end

for name, value in pairs(type(event.body) == "table" and event.body or {}) do
  local form = form_of[name]
  if value == 0 or value == 1 then value = value == 0 and "0" or "1" end
  if form and type(value) == "string" and #value <= 4096 then
    local text = value:match("[^ \t\r\n].*") or ""
    text = text:match("^.*[^ \t\r\n]") or ""
    if form ~= "" then text = forms[form](text) end
    if text ~= "" then event.body[name] = text end
  end
end
return event
