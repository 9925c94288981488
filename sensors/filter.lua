-- Validates a webhook event (header, body) against a runbook's rules. Returns true, or false and the reason.
local event, rules = ...

local function show(value)
  local text = tostring(value)
  -- Truncate at a character boundary, so that the reason is valid UTF-8.
  if #text > 60 then text = text:sub(1, 60):gsub("[\192-\255][\128-\191]*$", "") .. "..." end
  return "'" .. text .. "'"
end

-- Mirrors problem() in steps/core/parameters/spelling.py.
local function check_form(rule, value)
  local number, unit = value:match("^(%d+%.?%d*) *(.*)$")
  unit = unit or "?"
  if rule.form == "duration" and value ~= "0" and value:gsub("%d+[smhd]", "") ~= "" then
    if unit == "" then return "the unit is missing: write " .. ("Ns, Nm, Nh or Nd"):gsub("N", number) end
    if unit == "M" then return "M could be minutes or months: write m for minutes, or d for days" end
    return "write numbers with s, m, h or d, such as 90s or 1h30m"
  elseif rule.form == "size" then
    if unit:find("^[KMGTPE]i$") or unit:find("^[kMGTPE]$") or unit:find("^[eE]%d+$") then return nil end
    if #value >= 7 and value:find("^%d+$") then return nil end
    local letter = unit:upper():match("^([MGTPE])B?$")
    if letter then return "write " .. ("Ni (powers of 1024) or N (powers of 1000)"):gsub("N", number .. letter) end
    return "write a number with Mi, Gi or Ti, such as 5Gi"
  elseif rule.form == "version" and not value:find("^%d+%.%d+%.%d+%.?%d*$") then
    for _, series in ipairs(rule.series) do
      if value == series then return nil end
    end
    if value:find("^%d+%.%d+$") then return "name a release of that series: " .. value .. ".N" end
    return "write three numbers, such as 9.7.4, or an LTS series, such as 9.7"
  end
end

local function check_characters(rule, value)
  if value == "" then return "it is empty" end
  if #value > rule.longest then return "it is too long" end
  local character = value:match("[^" .. rule.alphabet .. "][\128-\191]*")
  if character then return "it cannot contain " .. (character == " " and "a space" or show(character)) end
  if not value:find("^[" .. rule.first .. "]") then return "it cannot start with " .. show(value:sub(1, 1)) end
  if not value:find("[" .. rule.last .. "]$") then return "it cannot end with " .. show(value:sub(-1)) end
end

local function check_text(rule, value)
  if not rule.alphabet then
    if #value > 1024 then return "is longer than 1024 characters" end
    if value:find("{{", 1, true) then return "contains '{{', which Argo would expand" end
    if value:gsub("[\t\n\r]", ""):find("%c") then return "contains a control character" end
    return nil
  end
  local problem = #value <= 60 and check_form(rule, value)
  if problem then return show(value) .. " is not a " .. rule.form .. ": " .. problem end
  problem = check_characters(rule, value)
  if problem then return show(value) .. " is not valid: " .. problem .. "; expected " .. rule.pattern end
end

local function check_number(rule, value)
  local text = tostring(value)
  local number = value
  if type(value) == "string" then
    local form = rule.kind == "integer" and "^%-?%d+$" or "^%-?%d+%.?%d*$"
    number = #text <= 20 and text:find(form) and tonumber(text) or nil
  end
  if type(number) ~= "number" or (rule.kind == "integer" and number ~= math.floor(number)) then
    local hint = text:find(",", 1, true) and ": write it without a comma, such as 1500 or 1.5" or ""
    return show(value) .. " is not a valid " .. rule.kind .. hint
  end
  if number < (rule.least or -9007199254740992) then return text .. " is less than " .. (rule.least or "-2^53") end
  if number > (rule.most or 9007199254740992) then return text .. " is more than " .. (rule.most or "2^53") end
end

local function check_value(rule, value)
  if type(value) == "table" then return "must be a single value, not an object or a list" end
  if value == "" and rule.may_be_empty then return nil end
  if rule.kind == "integer" or rule.kind == "number" then return check_number(rule, value) end
  if rule.allowed then
    local text = tostring(value)
    for _, choice in ipairs(rule.allowed) do
      if text == choice then return nil end
    end
    return show(value) .. " is not one of: " .. table.concat(rule.allowed, ", ")
  end
  if type(value) ~= "string" then return "must be a string, such as \"" .. tostring(value) .. "\"" end
  return check_text(rule, value)
end

local function check_key(keys)
  if #keys > 1 then return "the header Idempotency-Key must be sent once, not " .. #keys .. " times" end
  local key = keys[1]
  if type(key) ~= "string" or #key > 40 or not key:find("^%w") or not key:find("%w$") or key:find("[^%w_.%-]") then
    return "the header Idempotency-Key must be 1 to 40 letters, digits, '-', '_' and '.', "
      .. "with a letter or digit at the start and end"
  end
end

-- Suggests the parameter with the smallest edit distance from `typed`, if it is near enough.
local function suggest(typed)
  local best, least = nil, math.max(3, #typed / 2)
  for _, rule in ipairs(rules) do
    local name, row = rule.name, {}
    if math.abs(#name - #typed) < least then
      for i = 1, #typed do
        local diagonal, left = i - 1, i
        for j = 1, #name do
          local above = row[j] or j
          left = math.min(above + 1, left + 1, diagonal + (typed:byte(i) == name:byte(j) and 0 or 1))
          row[j] = left
          diagonal = above
        end
      end
      if (row[#name] or least) < least then best, least = name, row[#name] end
    end
  end
  return best and " (did you mean '" .. best .. "'?)" or ""
end

local function check_body(body)
  if type(body) ~= "table" then return "the body must be a JSON object such as {\"cluster\": \"demo\"}" end
  local names, known, unknown = {}, {}, {}
  for _, rule in ipairs(rules) do
    names[rule.name] = rule
    known[#known + 1] = rule.name
  end
  for name in pairs(body) do
    if type(name) ~= "string" then return "the body must be a JSON object, not a list" end
    -- Argo Events turns JSON that was sent as a form into one name, which may contain secrets.
    if name:find('[{"]') then return "the body was read as a form; send Content-Type: application/json" end
    if not names[name] then unknown[#unknown + 1] = name end
  end
  if #unknown > 0 then
    table.sort(unknown)
    for i = 1, math.min(#unknown, 5) do unknown[i] = show(unknown[i]) .. (i < 3 and suggest(unknown[i]:lower()) or "") end
    return "unknown parameter " .. table.concat(unknown, ", ", 1, math.min(#unknown, 5)) .. "; this runbook takes: "
      .. table.concat(known, ", ")
  end
  for _, rule in ipairs(rules) do
    local value = body[rule.name]
    if value == nil then
      if rule.required then return "parameter '" .. rule.name .. "' is missing and has no default" end
    else
      local problem = check_value(rule, value)
      if problem then return "parameter '" .. rule.name .. "': " .. problem end
    end
  end
end

local keys = type(event.header) == "table" and event.header["Idempotency-Key"] or nil
local reason = check_body(event.body) or (keys ~= nil and check_key(keys) or nil)
return reason == nil, reason
