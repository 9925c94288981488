-- Reduces a change of a server's pod to the parameters of dispatch-failure. The result has no `body` unless the change
-- is the first sign of a failure. The operator's role labels are not used, because they change minutes later.

local function find(pod, list, key, name)
  for _, item in ipairs((pod.status or {})[list] or {}) do
    if item[key] == name then return item end
  end
  return {}
end
local function condition(pod, name) return find(pod, "conditions", "type", name) end
local function holds(pod, name) return condition(pod, name).status == "True" end
local function server(pod) return find(pod, "containerStatuses", "name", "mysql") end
local function is_running(pod) return (server(pod).state or {}).running ~= nil end

local MEMBER = "mysql.oracle.com/ready"
local new = event.body
local old = event.oldBody or new
local was_ready = holds(old, "Ready")
-- The operator adds this condition when it starts to join the server to the group.
local was_known = was_ready or condition(old, MEMBER).status ~= nil

local function failure(change, at, grace)
  local ready_since = was_ready and condition(old, "Ready").lastTransitionTime or ""
  return {run = "", body = {
    pod = new.metadata.name, change = change, at = at or "", ["grace-seconds"] = tostring(grace or 0),
    ["ready-since"] = ready_since,
  }}
end

local function deletion()
  local change = holds(new, "DisruptionTarget") and "evicted" or "deleted"
  return failure(change, new.metadata.deletionTimestamp, new.metadata.deletionGracePeriodSeconds)
end

if event.type == "DELETE" then
  -- After a graceful deletion the server has stopped, and the start of the deletion has already been reported.
  if was_ready and is_running(new) then return deletion() end
elseif old.metadata.uid ~= new.metadata.uid then
  -- The pod was replaced while the watch was interrupted.
  if was_known and not old.metadata.deletionTimestamp then return failure("deleted", new.metadata.creationTimestamp) end
elseif new.metadata.deletionTimestamp then
  if was_known and not old.metadata.deletionTimestamp then return deletion() end
elseif is_running(old) and (not is_running(new) or (server(new).restartCount or 0) > (server(old).restartCount or 0)) then
  local exit = (server(new).state or {}).terminated or (server(new).lastState or {}).terminated or {}
  -- A server that is joining exits with code 0 after it has cloned the data.
  if was_ready or holds(old, MEMBER) or (was_known and exit.exitCode ~= 0) then
    return failure("stopped", exit.finishedAt)
  end
elseif was_ready and not holds(new, "Ready") and holds(new, "ContainersReady") then
  -- Without a kubelet, the node controller changes only the condition Ready.
  for _, gate in ipairs((new.spec or {}).readinessGates or {}) do
    if not holds(new, gate.conditionType) then return {ignored = true} end
  end
  return failure("node-lost", condition(new, "Ready").lastTransitionTime)
end
return {ignored = true}
