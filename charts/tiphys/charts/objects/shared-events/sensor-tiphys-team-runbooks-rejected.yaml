# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: Sensor
metadata:
  name: tiphys-@TEAM@-runbooks-rejected
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
    tiphys.dev/team: '@NAMESPACE@'
  namespace: '@EVENTS_NAMESPACE@'
spec:
  dependencies:
    - name: bad-backup
      eventName: backup
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('backup')
    - name: bad-check-cluster
      eventName: check-cluster
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('check-cluster')
    - name: bad-delete-cluster
      eventName: delete-cluster
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('delete-cluster')
    - name: bad-deploy-cluster
      eventName: deploy-cluster
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('deploy-cluster')
    - name: bad-failover-drill
      eventName: failover-drill
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('failover-drill')
    - name: bad-game-day
      eventName: game-day
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('game-day')
    - name: bad-incident-report
      eventName: incident-report
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('incident-report')
    - name: bad-load-sample-data
      eventName: load-sample-data
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('load-sample-data')
    - name: bad-node-drain-drill
      eventName: node-drain-drill
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('node-drain-drill')
    - name: bad-prune-backups
      eventName: prune-backups
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('prune-backups')
    - name: bad-recover-table
      eventName: recover-table
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('recover-table')
    - name: bad-restore
      eventName: restore
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('restore')
    - name: bad-rolling-restart
      eventName: rolling-restart
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('rolling-restart')
    - name: bad-scale-cluster
      eventName: scale-cluster
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('scale-cluster')
    - name: bad-set-config
      eventName: set-config
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('set-config')
    - name: bad-set-topology
      eventName: set-topology
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('set-topology')
    - name: bad-switch-primary
      eventName: switch-primary
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('switch-primary')
    - name: bad-upgrade-cluster
      eventName: upgrade-cluster
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('upgrade-cluster')
    - name: bad-verify-backup
      eventName: verify-backup
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
      transform:
        script: return loadstring(os.getenv'TIPHYS_EVENT')('verify-backup')
  template:
    container:
      env:
        - name: TIPHYS_FILTER
          value: |
            local event, rules = ...
            local function show(value)
            local text = tostring(value)
            if #text > 60 then text = text:sub(1, 60):gsub("[\192-\255][\128-\191]*$", "") .. "..." end
            return "'" .. text .. "'"
            end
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
        - name: TIPHYS_NORMALIZE
          value: |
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
        - name: TIPHYS_EVENT
          value: |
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
        - name: TIPHYS_RULES
          value: |
            local t = {
            {alphabet='a-z0-9%-',first='a-z',last='a-z0-9',longest=28,pattern='at most 28 characters (lowercase letters, digits and \'-\'), for example orders-db'},
            {alphabet='a-z0-9%.%-',first='a-z0-9',last='a-z0-9',longest=63,pattern='at most 63 characters (lowercase letters, digits and \'.\' \'-\'), for example orders-db-0'},
            {alphabet='0-9%.',first='0-9',last='0-9',form='version',series={'8.4','9.7'},longest=20,pattern='at most 20 characters (digits and \'.\'), for example 9.7.4'},
            {alphabet='0-9A-Za-z%.',first='1-9',last='0-9A-Za-z',form='size',longest=16,pattern='at most 16 characters (digits, letters and \'.\'), for example 5Gi'},
            {alphabet='0-9A-Za-z%.% ',first='0-9%.',last='0-9A-Za-z%.% ',longest=16,pattern='at most 16 characters (digits, letters, spaces and \'.\'), for example 500m'},
            {alphabet='0-9%.kKMGTPi',first='0-9',last='0-9%.kKMGTPi',form='size',longest=20,pattern='at most 20 characters (digits and \'.\' \'k\' \'K\' \'M\' \'G\' \'T\' \'P\' \'i\'), for example 4Gi'},
            {alphabet='a-z0-9%.%-',first='a-z0-9',last='a-z0-9',longest=253,pattern='at most 253 characters (lowercase letters, digits and \'.\' \'-\'), for example gp3'},
            {alphabet='A-Za-z0-9%_%.%,%-',first='A-Za-z0-9',last='A-Za-z0-9%_%.%,%-',form='patterns',longest=200,pattern='at most 200 characters (letters, digits and \'_\' \'.\' \',\' \'-\'), for example production'},
            {alphabet='0-9smhd',first='1-9',last='smhd',form='duration',longest=12,pattern='at most 12 characters (digits and \'s\' \'m\' \'h\' \'d\'), for example 1h30m'},
            {alphabet='a-z%,% %-',first='a-z',last='a-z',form='drills',longest=400,pattern='at most 400 characters (lowercase letters, spaces and \',\' \'-\')'},
            {alphabet='A-Za-z0-9%_',first='A-Za-z',last='A-Za-z0-9%_',form='names',longest=64,pattern='at most 64 characters (letters, digits and \'_\')'},
            {alphabet='A-Za-z0-9%_%.%,%*%?%$%`%-',first='A-Za-z0-9%_%.%,%*%?%$%`%-',last='A-Za-z0-9%_%.%,%*%?%$%`%-',form='patterns',longest=1000,pattern='at most 1000 characters (letters, digits and \'_\' \'.\' \',\' \'*\' \'?\' \'$\' \'`\' \'-\'), for example shop.*,crm'},
            {alphabet='A-Za-z0-9%:%.%,%+%/%_%=%@%(%)% %-',first='A-Za-z0-9%:%.%,%+%/%_%=%@%(%)% %-',last='A-Za-z0-9%:%.%,%+%/%_%=%@%(%)% %-',longest=100,pattern='at most 100 characters (letters, digits, spaces and \':\' \'.\' \',\' \'+\' \'/\' \'_\' \'=\' \'@\' \'(\' \')\' \'-\')'},
            {alphabet='A-Za-z0-9%_%:%,% %-',first='A-Za-z0-9%_%:%,% %-',last='A-Za-z0-9%_%:%,% %-',form='gtids',longest=4000,pattern='at most 4000 characters (letters, digits, spaces and \'_\' \':\' \',\' \'-\'), for example 3e11fa47-71ca-11e1-9e33-c80aa9429562:42'},
            {alphabet='a-z0-9%.%-',first='a-z0-9',last='a-z0-9',longest=63,pattern='at most 63 characters (lowercase letters, digits and \'.\' \'-\')'},
            {alphabet='A-Za-z0-9%_%,%$%-',first='A-Za-z0-9%_%,%$%-',last='A-Za-z0-9%_%,%$%-',form='names',longest=2000,pattern='at most 2000 characters (letters, digits and \'_\' \',\' \'$\' \'-\')'},
            {alphabet='A-Za-z0-9%_%,%.%$%-',first='A-Za-z0-9%_%,%.%$%-',last='A-Za-z0-9%_%,%.%$%-',form='names',longest=2000,pattern='at most 2000 characters (letters, digits and \'_\' \',\' \'.\' \'$\' \'-\')'},
            {alphabet='0-9TZ%:%.%+%-',first='0-9',last='0-9Z',form='time',longest=35,pattern='at most 35 characters (digits and \'T\' \'Z\' \':\' \'.\' \'+\' \'-\'), for example 2026-12-18T10:00:00Z'},
            {alphabet='a-z0-9%.%-',first='a-z0-9',last='a-z0-9',longest=253,pattern='at most 253 characters (lowercase letters, digits and \'.\' \'-\'), for example worker-2'},
            {alphabet='0-9smhd',first='0-9',last='smhd',form='duration',longest=12,pattern='at most 12 characters (digits and \'s\' \'m\' \'h\' \'d\'), for example 1h30m'}}
            local r = {
            {name='cluster',kind='text',required=true,text=t[1]},
            {name='parallel',kind='integer',least=1,most=32,default='4',spelling='number'},
            {name='method',kind='enum',allowed={'tiphys','operator','physical'},default='tiphys',spelling='choice'},
            {name='server',kind='text',may_be_empty=true,default='',text=t[2]},
            {name='rate-limit',kind='number',least=0,default='0',spelling='number'},
            {name='lock-timeout',kind='integer',least=0,most=3600,default='30',spelling='number'},
            {name='memory',kind='integer',may_be_empty=true,least=144,default='',spelling='number'},
            {name='keep-days',kind='integer',may_be_empty=true,least=0,most=36500,default='',spelling='days'},
            {name='fail-on',kind='enum',allowed={'critical','warning','never'},default='critical',spelling='choice'},
            {name='print-json',kind='boolean',allowed={'true','false'},default='false',spelling='boolean'},
            {name='dry-run',kind='boolean',allowed={'true','false'},default='true',spelling='boolean'},
            {name='accept',kind='enum',may_be_empty=true,allowed={'','applications'},default='',spelling='choice'},
            {name='servers',kind='integer',may_be_empty=true,least=1,most=9,default='',spelling='number'},
            {name='routers',kind='integer',may_be_empty=true,least=0,most=9,default='',spelling='number'},
            {name='version',kind='text',may_be_empty=true,default='',spelling='version',text=t[3]},
            {name='storage',kind='text',may_be_empty=true,default='',spelling='size',text=t[4]},
            {name='drills',kind='enum',allowed={'allowed','forbidden','keep'},default='keep',spelling='choice'},
            {name='timeout-seconds',kind='integer',may_be_empty=true,least=10,most=7200,default='',spelling='seconds'},
            {name='cpu',kind='text',may_be_empty=true,default='',text=t[5]},
            {name='memory',kind='text',may_be_empty=true,default='',spelling='size',text=t[6]},
            {name='storage-class',kind='text',may_be_empty=true,default='',text=t[7]},
            {name='profile',kind='text',may_be_empty=true,default='',spelling='patterns',text=t[8]},
            {name='dry-run',kind='boolean',allowed={'true','false'},default='false',spelling='boolean'},
            {name='ttl',kind='text',may_be_empty=true,default='',spelling='duration',text=t[9]},
            {name='fault',kind='enum',required=true,allowed={'switchover','delete-pod','crash','restart-container','freeze','partition','router-kill','quorum-loss','full-outage'},spelling='choice'},
            {name='survivor',kind='enum',allowed={'primary','secondary'},default='primary',spelling='choice'},
            {name='hold-seconds',kind='number',least=1,most=120,default='30',spelling='seconds'},
            {name='max-write-downtime-seconds',kind='number',least=0,most=3600,default='30',spelling='seconds'},
            {name='max-lost-writes',kind='integer',least=0,default='0',spelling='number'},
            {name='steady-seconds',kind='number',least=1,most=600,default='3',spelling='seconds'},
            {name='settle-seconds',kind='number',least=0,most=600,default='2',spelling='seconds'},
            {name='timeout-seconds',kind='number',least=0,most=3600,default='0',spelling='seconds'},
            {name='write-interval-ms',kind='integer',least=5,most=1000,default='20',spelling='number'},
            {name='writers',kind='integer',least=1,most=32,default='4',spelling='number'},
            {name='readers',kind='integer',least=0,most=32,default='2',spelling='number'},
            {name='keep-ledger',kind='boolean',allowed={'true','false'},default='false',spelling='boolean'},
            {name='max-app-downtime-seconds',kind='number',may_be_empty=true,least=0,most=3600,default='',spelling='seconds'},
            {name='drills',kind='text',default='switchover, router-kill, crash',spelling='drills',text=t[10]},
            {name='on-failure',kind='enum',allowed={'continue','stop'},default='continue',spelling='choice'},
            {name='steady-limit-seconds',kind='integer',least=1,most=3600,default='360',spelling='seconds'},
            {name='drill-limit-minutes',kind='integer',least=1,most=1440,default='60',spelling='minutes'},
            {name='min-score',kind='integer',least=0,most=100,default='0',spelling='number'},
            {name='fail-on-regression',kind='boolean',allowed={'true','false'},default='false',spelling='boolean'},
            {name='regression-percent',kind='integer',least=1,most=1000,default='50',spelling='number'},
            {name='regression-floor-seconds',kind='number',least=0,most=600,default='1',spelling='seconds'},
            {name='reason',kind='text',may_be_empty=true,default=''},
            {name='since',kind='text',default='1h',spelling='duration',text=t[9]},
            {name='wait-seconds',kind='integer',least=0,most=120,default='45',spelling='seconds'},
            {name='rows',kind='integer',least=1000,most=200000000,default='100000',spelling='number'},
            {name='schema',kind='text',default='employees',spelling='names',text=t[11]},
            {name='seed',kind='integer',least=0,most=2147483647,default='1',spelling='number'},
            {name='parallel',kind='integer',least=1,most=16,default='3',spelling='number'},
            {name='switchover-first',kind='boolean',allowed={'true','false'},default='false',spelling='boolean'},
            {name='eviction-seconds',kind='integer',least=0,most=7200,default='0',spelling='seconds'},
            {name='hold-seconds',kind='number',least=1,most=3600,default='10',spelling='seconds'},
            {name='spread-members',kind='boolean',allowed={'true','false'},default='true',spelling='boolean'},
            {name='tables',kind='text',required=true,spelling='patterns',text=t[12]},
            {name='until',kind='text',may_be_empty=true,default='',text=t[13]},
            {name='until-gtid',kind='text',may_be_empty=true,default='',spelling='gtids',text=t[14]},
            {name='before-gtid',kind='text',may_be_empty=true,default='',spelling='gtids',text=t[14]},
            {name='skip-gtid',kind='text',may_be_empty=true,default='',spelling='gtids',text=t[14]},
            {name='backup',kind='text',required=true,text=t[2]},
            {name='backup',kind='text',required=true,text=t[15]},
            {name='from-cluster',kind='text',may_be_empty=true,default='',text=t[1]},
            {name='create',kind='boolean',allowed={'true','false'},default='false',spelling='boolean'},
            {name='schemas',kind='text',may_be_empty=true,default='',spelling='names',text=t[16]},
            {name='tables',kind='text',may_be_empty=true,default='',spelling='names',text=t[17]},
            {name='invisible-key',kind='boolean',allowed={'true','false'},default='false',spelling='boolean'},
            {name='accept-missing',kind='boolean',allowed={'true','false'},default='false',spelling='boolean'},
            {name='keep-events-disabled',kind='boolean',may_be_empty=true,allowed={'','true','false'},default='',spelling='boolean'},
            {name='clone',kind='enum',allowed={'auto','always','never'},default='auto',spelling='choice'},
            {name='mask',kind='text',may_be_empty=true,default='',text=t[2]},
            {name='method',kind='enum',allowed={'pod','server'},default='pod',spelling='choice'},
            {name='since',kind='text',may_be_empty=true,default='',spelling='time',text=t[18]},
            {name='member-timeout-seconds',kind='integer',least=0,most=7200,default='0',spelling='seconds'},
            {name='measure',kind='boolean',allowed={'true','false'},default='true',spelling='boolean'},
            {name='delete-claims',kind='boolean',allowed={'true','false'},default='false',spelling='boolean'},
            {name='mode',kind='enum',required=true,allowed={'multi-primary','single-primary'},spelling='choice'},
            {name='primary',kind='text',may_be_empty=true,default='',text=t[2]},
            {name='lifetime',kind='text',may_be_empty=true,default='',spelling='duration',text=t[9]},
            {name='timeout-seconds',kind='integer',least=5,most=3600,default='120',spelling='seconds'},
            {name='to',kind='text',may_be_empty=true,default='',text=t[2]},
            {name='transaction-seconds',kind='integer',least=1,most=3600,default='20',spelling='seconds'},
            {name='timeout-seconds',kind='integer',least=5,most=3600,default='60',spelling='seconds'},
            {name='off-node',kind='text',may_be_empty=true,default='',text=t[19]},
            {name='max-pause-seconds',kind='integer',may_be_empty=true,least=1,most=3600,default='',spelling='seconds'},
            {name='version',kind='text',required=true,spelling='version',text=t[3]},
            {name='make-backup',kind='boolean',allowed={'true','false'},default='false',spelling='boolean'},
            {name='mode',kind='enum',allowed={'full','objects'},default='full',spelling='choice'},
            {name='servers',kind='integer',least=1,most=9,default='1',spelling='number'},
            {name='queries',kind='text',may_be_empty=true,default='',text=t[2]},
            {name='query-seconds',kind='integer',least=1,most=3600,default='60',spelling='seconds'},
            {name='max-rto',kind='text',may_be_empty=true,default='',spelling='duration',text=t[20]},
            {name='max-age',kind='text',may_be_empty=true,default='',spelling='duration',text=t[20]},
            {name='timeout-seconds',kind='integer',least=30,most=7200,default='900',spelling='seconds'},
            {name='compare',kind='enum',allowed={'backup','source'},default='backup',spelling='choice'},
            {name='compare-server',kind='text',may_be_empty=true,default='',text=t[2]}}
            local own = {
            ['backup']={r[1],r[2],r[3],r[4],r[5],r[6],r[7],r[8]},
            ['check-cluster']={r[1],r[9],r[10]},
            ['delete-cluster']={r[1],r[11],r[12],expires=true},
            ['deploy-cluster']={r[1],r[13],r[14],r[15],r[16],r[17],r[18],r[19],r[20],r[21],r[22],r[23],r[24],expires=true},
            ['failover-drill']={r[1],r[25],r[26],r[23],r[27],r[28],r[29],r[30],r[31],r[32],r[33],r[34],r[35],r[36],r[37],expires=true},
            ['game-day']={r[1],r[38],r[23],r[39],r[40],r[41],r[42],r[43],r[44],r[45],expires=true},
            ['incident-report']={r[1],r[46],r[47],r[48]},
            ['load-sample-data']={r[1],r[49],r[50],r[51],r[52],expires=true},
            ['node-drain-drill']={r[1],r[53],r[54],r[23],r[55],r[56],r[28],r[29],r[30],r[31],r[32],r[33],r[34],r[35],r[36],r[37],expires=true},
            ['prune-backups']={r[1],r[11]},
            ['recover-table']={r[1],r[57],r[58],r[59],r[60],r[61],r[62],r[23],priority=10,expires=true},
            ['restore']={r[1],r[63],r[64],r[65],r[66],r[67],r[68],r[69],r[2],r[70],r[58],r[59],r[60],r[61],r[13],r[14],r[15],r[16],r[18],r[71],r[23],r[19],r[20],r[21],r[22],r[72],r[24],priority=10,expires=true},
            ['rolling-restart']={r[1],r[73],r[74],r[75],r[76],r[23],expires=true},
            ['scale-cluster']={r[1],r[13],r[14],r[77],r[23],r[18],expires=true},
            ['set-config']={r[1],r[75],r[23],expires=true},
            ['set-topology']={r[1],r[78],r[79],r[80],r[81],r[23],expires=true},
            ['switch-primary']={r[1],r[82],r[76],r[83],r[84],r[23],r[85],r[86],priority=10,expires=true},
            ['upgrade-cluster']={r[1],r[87],r[88],r[76],r[23],r[75],expires=true},
            ['verify-backup']={r[1],r[62],r[89],r[90],r[91],r[92],r[93],r[94],r[2],r[95],r[96],r[97],r[5]}}
            return own, function(name) return ({})[name] end
      resources:
        limits:
          cpu: "500m"
          memory: "256Mi"
        requests:
          cpu: "50m"
          memory: "64Mi"
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
            - ALL
        readOnlyRootFilesystem: true
        runAsNonRoot: true
    securityContext:
      runAsGroup: 65532
      runAsNonRoot: true
      runAsUser: 65532
      seccompProfile:
        type: RuntimeDefault
    serviceAccountName: tiphys-@TEAM@-events
  triggers:
    - atLeastOnce: true
      rateLimit:
        requestsPerUnit: 2
        unit: Second
      retryStrategy:
        duration: "1s"
        factor: 2
        steps: 10
      template:
        name: rejected
        conditions: bad-backup || bad-check-cluster || bad-delete-cluster || bad-deploy-cluster || bad-failover-drill || bad-game-day || bad-incident-report || bad-load-sample-data || bad-node-drain-drill || bad-prune-backups || bad-recover-table || bad-restore || bad-rolling-restart || bad-scale-cluster || bad-set-config || bad-set-topology || bad-switch-primary || bad-upgrade-cluster || bad-verify-backup
        k8s:
          operation: create
          parameters:
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-backup
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-check-cluster
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-delete-cluster
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-deploy-cluster
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-failover-drill
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-game-day
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-incident-report
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-load-sample-data
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-node-drain-drill
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-prune-backups
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-recover-table
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-restore
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-rolling-restart
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-scale-cluster
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-set-config
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-set-topology
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-switch-primary
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-upgrade-cluster
                useRawData: true
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-verify-backup
                useRawData: true
          source:
            resource:
              apiVersion: v1
              kind: ConfigMap
              metadata:
                generateName: undelivered-
                labels:
                  tiphys.dev/undelivered: webhook
                namespace: '@NAMESPACE@'
              data:
                template: ''
