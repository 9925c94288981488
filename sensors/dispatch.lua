-- Converts a GitHub delivery to a webhook event (header, body, run) and sets `runbook` to its event type. The run's key
-- is the delivery ID, which a redelivery keeps. Other events and other repositories match no runbook.
local event, repository = ...
local delivery = type(event.body) == "table" and event.body or {}
local sender = type(delivery.repository) == "table" and delivery.repository.full_name
local result = {header = {}}
if delivery["X-GitHub-Event"] == "repository_dispatch" and type(delivery.action) == "string"
    and type(sender) == "string" and sender:lower() == repository:lower() then
  local key = tostring(delivery["X-GitHub-Delivery"] or ""):lower()
  result.header["Idempotency-Key"] = {key}
  result.runbook, result.body, result.run = delivery.action, delivery.client_payload, delivery.action .. "-" .. key
else
  -- GitHub sends these events to every App, whatever it has subscribed to.
  local kind = tostring(delivery["X-GitHub-Event"])
  result.is_routine = kind == "ping" or kind:find("^installation") ~= nil
  result.problem = "the delivery is not a repository_dispatch from " .. repository
end
return result
