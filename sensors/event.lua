-- Turns the global `event` into the fields of a run (ok) or of a rejection (bad). Both have the data of a dead letter.
-- The argument is the runbook of the webhook's route. A GitHub delivery names its own.
local name = ...
local dependency = name or "dispatch"
local function call(variable, ...) return assert(loadstring(os.getenv("TIPHYS_" .. variable)))(...) end
local runbooks, is_elsewhere = call("RULES")
local request = event
if not name then
  request = call("DISPATCH", event, os.getenv("TIPHYS_REPOSITORY"))
  name = request.runbook or ""
  if request.is_routine or is_elsewhere(name) then return {ok = false} end
end

local function text(value, longest)
  value = type(value) == "number" and value == math.floor(value) and ("%.0f"):format(value) or tostring(value)
  if longest and #value > longest then value = value:sub(1, longest):gsub("[\192-\255][\128-\191]*$", "") .. "..." end
  return value
end

local function member(key, value)
  return '"' .. key .. '":"' .. value:gsub('[%c"\\]', function(c) return ("\\u%04x"):format(c:byte()) end) .. '"'
end

local rules, forms = runbooks[name] or {}, {}
for _, rule in ipairs(rules) do
  for key, value in pairs(rule.text or {}) do rule[key] = value end
  forms[rule.name] = rule.spelling or ""
end
local ran, ok, why = pcall(function() return call("FILTER", call("NORMALIZE", request, forms), rules) end)
if not ran then ok, why = false, "the event could not be checked" end
if not runbooks[name] then ok, why = false, request.problem or "the event type is not a runbook that events can start" end

local keys, run = request.header["Idempotency-Key"], ""
if keys and name ~= "" and (ok or call("FILTER", {header = request.header, body = {}}, {})) then
  run = text(name, 60) .. "-" .. keys[1]:lower():gsub("[_.]", "-")
end
-- Only known parameters are copied, because the value of another field may be a secret.
local body, given, defaults, parameters = type(request.body) == "table" and request.body or {}, {}, {}, {}
for index, rule in ipairs(rules) do
  local value = body[rule.name]
  value = value ~= nil and type(value) ~= "table" and text(value, not ok and 60)
  if value then given[#given + 1] = member(rule.name, value) end
  if rule.default then defaults[#defaults + 1] = member(rule.name, rule.default) end
  parameters[index] = {name = rule.name, value = value or rule.default}
end
local letter = {template = text(name, 60), workflow = run, parameters = "{" .. table.concat(given, ",") .. "}"}
if not ok then
  letter.reason = text(why, 1000)
  return {bad = true, why = runbooks[name] and why, letter = letter}
end
letter.defaults = "{" .. table.concat(defaults, ",") .. "}"
local spec = {workflowTemplateRef = {name = name}, priority = rules.priority}
if #parameters > 0 then spec.arguments = {parameters = parameters} end
local expiring = rules.expires and dependency or "none"
return {ok = true, run = run, prefix = name .. "-", spec = spec, letter = letter, expiring = expiring}
