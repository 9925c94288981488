# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: Sensor
metadata:
  name: tiphys-@TEAM@-runbooks
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
    tiphys.dev/team: '@NAMESPACE@'
  namespace: '@EVENTS_NAMESPACE@'
spec:
  dependencies:
    - name: backup
      eventName: backup
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="parallel", kind="integer", least=1, most=32},
            {name="method", kind="enum", allowed={"tiphys", "operator", "physical"}},
            {name="server", kind="text", may_be_empty=true, alphabet="a-z0-9%.%-", first="a-z0-9", last="a-z0-9", longest=63, pattern="at most 63 characters (lowercase letters, digits and '.' '-'), for example orders-db-0"},
            {name="rate-limit", kind="number", least=0},
            {name="lock-timeout", kind="integer", least=0, most=3600},
            {name="memory", kind="integer", least=144},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "backup-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["parallel"]="number", ["method"]="choice", ["server"]="", ["rate-limit"]="number", ["lock-timeout"]="number", ["memory"]="number"})
    - name: check-cluster
      eventName: check-cluster
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="fail-on", kind="enum", allowed={"critical", "warning", "never"}},
            {name="print-json", kind="boolean", allowed={"true", "false"}},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "check-cluster-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["fail-on"]="choice", ["print-json"]="boolean"})
    - name: deploy-cluster
      eventName: deploy-cluster
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="servers", kind="integer", least=1, most=9},
            {name="routers", kind="integer", least=0, most=9},
            {name="version", kind="text", may_be_empty=true, alphabet="0-9%.", first="0-9", last="0-9", form="version", series={"9.7"}, longest=12, pattern="at most 12 characters (digits and '.'), for example 9.7.4"},
            {name="storage", kind="text", alphabet="0-9A-Za-z%.", first="1-9", last="0-9A-Za-z", form="size", longest=16, pattern="at most 16 characters (digits, letters and '.'), for example 5Gi"},
            {name="timeout-seconds", kind="integer", least=10, most=7200},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "deploy-cluster-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["servers"]="number", ["routers"]="number", ["version"]="version", ["storage"]="size", ["timeout-seconds"]="seconds"})
    - name: failover-drill
      eventName: failover-drill
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="fault", kind="enum", required=true, allowed={"switchover", "delete-pod", "crash", "restart-container", "freeze", "partition", "router-kill", "quorum-loss", "full-outage"}},
            {name="survivor", kind="enum", allowed={"primary", "secondary"}},
            {name="dry-run", kind="boolean", allowed={"true", "false"}},
            {name="hold-seconds", kind="number", least=1, most=120},
            {name="max-write-downtime-seconds", kind="number", least=0, most=3600},
            {name="max-lost-writes", kind="integer", least=0},
            {name="steady-seconds", kind="number", least=1, most=600},
            {name="settle-seconds", kind="number", least=0, most=600},
            {name="timeout-seconds", kind="number", least=0, most=3600},
            {name="write-interval-ms", kind="integer", least=5, most=1000},
            {name="writers", kind="integer", least=1, most=32},
            {name="readers", kind="integer", least=0, most=32},
            {name="keep-ledger", kind="boolean", allowed={"true", "false"}},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "failover-drill-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["fault"]="choice", ["survivor"]="choice", ["dry-run"]="boolean", ["hold-seconds"]="seconds", ["max-write-downtime-seconds"]="seconds", ["max-lost-writes"]="number", ["steady-seconds"]="seconds", ["settle-seconds"]="seconds", ["timeout-seconds"]="seconds", ["write-interval-ms"]="number", ["writers"]="number", ["readers"]="number", ["keep-ledger"]="boolean"})
    - name: game-day
      eventName: game-day
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="drills", kind="text", alphabet="a-z%,% %-", first="a-z", last="a-z", form="drills", longest=400, pattern="at most 400 characters (lowercase letters, spaces and ',' '-')"},
            {name="dry-run", kind="boolean", allowed={"true", "false"}},
            {name="on-failure", kind="enum", allowed={"continue", "stop"}},
            {name="steady-limit-seconds", kind="integer", least=1, most=3600},
            {name="drill-limit-minutes", kind="integer", least=1, most=1440},
            {name="min-score", kind="integer", least=0, most=100},
            {name="fail-on-regression", kind="boolean", allowed={"true", "false"}},
            {name="regression-percent", kind="integer", least=1, most=1000},
            {name="regression-floor-seconds", kind="number", least=0, most=600},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "game-day-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["drills"]="drills", ["dry-run"]="boolean", ["on-failure"]="choice", ["steady-limit-seconds"]="seconds", ["drill-limit-minutes"]="minutes", ["min-score"]="number", ["fail-on-regression"]="boolean", ["regression-percent"]="number", ["regression-floor-seconds"]="seconds"})
    - name: incident-report
      eventName: incident-report
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="reason", kind="text", may_be_empty=true},
            {name="since", kind="text", alphabet="0-9smhd", first="1-9", last="smhd", form="duration", longest=12, pattern="at most 12 characters (digits and 's' 'm' 'h' 'd'), for example 1h30m"},
            {name="wait-seconds", kind="integer", least=0, most=120},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "incident-report-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["reason"]="", ["since"]="duration", ["wait-seconds"]="seconds"})
    - name: load-sample-data
      eventName: load-sample-data
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="rows", kind="integer", least=1000, most=200000000},
            {name="schema", kind="text", alphabet="A-Za-z0-9%_", first="A-Za-z", last="A-Za-z0-9%_", form="names", longest=64, pattern="at most 64 characters (letters, digits and '_')"},
            {name="seed", kind="integer", least=0, most=2147483647},
            {name="parallel", kind="integer", least=1, most=16},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "load-sample-data-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["rows"]="number", ["schema"]="names", ["seed"]="number", ["parallel"]="number"})
    - name: node-drain-drill
      eventName: node-drain-drill
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="switchover-first", kind="boolean", allowed={"true", "false"}},
            {name="eviction-seconds", kind="integer", least=0, most=7200},
            {name="dry-run", kind="boolean", allowed={"true", "false"}},
            {name="hold-seconds", kind="number", least=1, most=3600},
            {name="spread-members", kind="boolean", allowed={"true", "false"}},
            {name="max-write-downtime-seconds", kind="number", least=0, most=3600},
            {name="max-lost-writes", kind="integer", least=0},
            {name="steady-seconds", kind="number", least=1, most=600},
            {name="settle-seconds", kind="number", least=0, most=600},
            {name="timeout-seconds", kind="number", least=0, most=3600},
            {name="write-interval-ms", kind="integer", least=5, most=1000},
            {name="writers", kind="integer", least=1, most=32},
            {name="readers", kind="integer", least=0, most=32},
            {name="keep-ledger", kind="boolean", allowed={"true", "false"}},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "node-drain-drill-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["switchover-first"]="boolean", ["eviction-seconds"]="seconds", ["dry-run"]="boolean", ["hold-seconds"]="seconds", ["spread-members"]="boolean", ["max-write-downtime-seconds"]="seconds", ["max-lost-writes"]="number", ["steady-seconds"]="seconds", ["settle-seconds"]="seconds", ["timeout-seconds"]="seconds", ["write-interval-ms"]="number", ["writers"]="number", ["readers"]="number", ["keep-ledger"]="boolean"})
    - name: prune-backups
      eventName: prune-backups
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="dry-run", kind="boolean", allowed={"true", "false"}},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "prune-backups-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["dry-run"]="boolean"})
    - name: recover-table
      eventName: recover-table
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="tables", kind="text", required=true, alphabet="A-Za-z0-9%_%.%,%*%?%$%`%-", first="A-Za-z0-9%_%.%,%*%?%$%`%-", last="A-Za-z0-9%_%.%,%*%?%$%`%-", form="patterns", longest=1000, pattern="at most 1000 characters (letters, digits and '_' '.' ',' '*' '?' '$' '`' '-'), for example shop.*,crm"},
            {name="until", kind="text", may_be_empty=true, alphabet="A-Za-z0-9%:%.%,%+%/%_%=%@%(%)% %-", first="A-Za-z0-9%:%.%,%+%/%_%=%@%(%)% %-", last="A-Za-z0-9%:%.%,%+%/%_%=%@%(%)% %-", longest=100, pattern="at most 100 characters (letters, digits, spaces and ':' '.' ',' '+' '/' '_' '=' '@' '(' ')' '-')"},
            {name="until-gtid", kind="text", may_be_empty=true, alphabet="A-Za-z0-9%_%:%,% %-", first="A-Za-z0-9%_%:%,% %-", last="A-Za-z0-9%_%:%,% %-", form="gtids", longest=4000, pattern="at most 4000 characters (letters, digits, spaces and '_' ':' ',' '-'), for example 3e11fa47-71ca-11e1-9e33-c80aa9429562:42"},
            {name="before-gtid", kind="text", may_be_empty=true, alphabet="A-Za-z0-9%_%:%,% %-", first="A-Za-z0-9%_%:%,% %-", last="A-Za-z0-9%_%:%,% %-", form="gtids", longest=4000, pattern="at most 4000 characters (letters, digits, spaces and '_' ':' ',' '-'), for example 3e11fa47-71ca-11e1-9e33-c80aa9429562:42"},
            {name="skip-gtid", kind="text", may_be_empty=true, alphabet="A-Za-z0-9%_%:%,% %-", first="A-Za-z0-9%_%:%,% %-", last="A-Za-z0-9%_%:%,% %-", form="gtids", longest=4000, pattern="at most 4000 characters (letters, digits, spaces and '_' ':' ',' '-'), for example 3e11fa47-71ca-11e1-9e33-c80aa9429562:42"},
            {name="backup", kind="text", required=true, alphabet="a-z0-9%.%-", first="a-z0-9", last="a-z0-9", longest=63, pattern="at most 63 characters (lowercase letters, digits and '.' '-'), for example orders-db-0"},
            {name="dry-run", kind="boolean", allowed={"true", "false"}},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "recover-table-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["tables"]="patterns", ["until"]="", ["until-gtid"]="gtids", ["before-gtid"]="gtids", ["skip-gtid"]="gtids", ["backup"]="", ["dry-run"]="boolean"})
    - name: restore
      eventName: restore
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="backup", kind="text", required=true, alphabet="a-z0-9%.%-", first="a-z0-9", last="a-z0-9", longest=63, pattern="at most 63 characters (lowercase letters, digits and '.' '-')"},
            {name="from-cluster", kind="text", may_be_empty=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="create", kind="boolean", allowed={"true", "false"}},
            {name="schemas", kind="text", may_be_empty=true, alphabet="A-Za-z0-9%_%,%$%-", first="A-Za-z0-9%_%,%$%-", last="A-Za-z0-9%_%,%$%-", form="names", longest=2000, pattern="at most 2000 characters (letters, digits and '_' ',' '$' '-')"},
            {name="tables", kind="text", may_be_empty=true, alphabet="A-Za-z0-9%_%,%.%$%-", first="A-Za-z0-9%_%,%.%$%-", last="A-Za-z0-9%_%,%.%$%-", form="names", longest=2000, pattern="at most 2000 characters (letters, digits and '_' ',' '.' '$' '-')"},
            {name="invisible-key", kind="boolean", allowed={"true", "false"}},
            {name="accept-missing", kind="boolean", allowed={"true", "false"}},
            {name="parallel", kind="integer", least=1, most=32},
            {name="keep-events-disabled", kind="boolean", allowed={"true", "false"}},
            {name="until", kind="text", may_be_empty=true, alphabet="A-Za-z0-9%:%.%,%+%/%_%=%@%(%)% %-", first="A-Za-z0-9%:%.%,%+%/%_%=%@%(%)% %-", last="A-Za-z0-9%:%.%,%+%/%_%=%@%(%)% %-", longest=100, pattern="at most 100 characters (letters, digits, spaces and ':' '.' ',' '+' '/' '_' '=' '@' '(' ')' '-')"},
            {name="until-gtid", kind="text", may_be_empty=true, alphabet="A-Za-z0-9%_%:%,% %-", first="A-Za-z0-9%_%:%,% %-", last="A-Za-z0-9%_%:%,% %-", form="gtids", longest=4000, pattern="at most 4000 characters (letters, digits, spaces and '_' ':' ',' '-'), for example 3e11fa47-71ca-11e1-9e33-c80aa9429562:42"},
            {name="before-gtid", kind="text", may_be_empty=true, alphabet="A-Za-z0-9%_%:%,% %-", first="A-Za-z0-9%_%:%,% %-", last="A-Za-z0-9%_%:%,% %-", form="gtids", longest=4000, pattern="at most 4000 characters (letters, digits, spaces and '_' ':' ',' '-'), for example 3e11fa47-71ca-11e1-9e33-c80aa9429562:42"},
            {name="skip-gtid", kind="text", may_be_empty=true, alphabet="A-Za-z0-9%_%:%,% %-", first="A-Za-z0-9%_%:%,% %-", last="A-Za-z0-9%_%:%,% %-", form="gtids", longest=4000, pattern="at most 4000 characters (letters, digits, spaces and '_' ':' ',' '-'), for example 3e11fa47-71ca-11e1-9e33-c80aa9429562:42"},
            {name="servers", kind="integer", least=1, most=9},
            {name="routers", kind="integer", least=0, most=9},
            {name="version", kind="text", may_be_empty=true, alphabet="0-9%.", first="0-9", last="0-9", form="version", series={"9.7"}, longest=12, pattern="at most 12 characters (digits and '.'), for example 9.7.4"},
            {name="storage", kind="text", alphabet="0-9A-Za-z%.", first="1-9", last="0-9A-Za-z", form="size", longest=16, pattern="at most 16 characters (digits, letters and '.'), for example 5Gi"},
            {name="timeout-seconds", kind="integer", least=10, most=7200},
            {name="clone", kind="enum", allowed={"auto", "always", "never"}},
            {name="dry-run", kind="boolean", allowed={"true", "false"}},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "restore-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["backup"]="", ["from-cluster"]="", ["create"]="boolean", ["schemas"]="names", ["tables"]="names", ["invisible-key"]="boolean", ["accept-missing"]="boolean", ["parallel"]="number", ["keep-events-disabled"]="boolean", ["until"]="", ["until-gtid"]="gtids", ["before-gtid"]="gtids", ["skip-gtid"]="gtids", ["servers"]="number", ["routers"]="number", ["version"]="version", ["storage"]="size", ["timeout-seconds"]="seconds", ["clone"]="choice", ["dry-run"]="boolean"})
    - name: rolling-restart
      eventName: rolling-restart
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="method", kind="enum", allowed={"pod", "server"}},
            {name="since", kind="text", may_be_empty=true, alphabet="0-9TZ%:%.%+%-", first="0-9", last="0-9Z", form="time", longest=35, pattern="at most 35 characters (digits and 'T' 'Z' ':' '.' '+' '-'), for example 2026-12-18T10:00:00Z"},
            {name="member-timeout-seconds", kind="integer", least=0, most=7200},
            {name="measure", kind="boolean", allowed={"true", "false"}},
            {name="dry-run", kind="boolean", allowed={"true", "false"}},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "rolling-restart-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["method"]="choice", ["since"]="time", ["member-timeout-seconds"]="seconds", ["measure"]="boolean", ["dry-run"]="boolean"})
    - name: scale-cluster
      eventName: scale-cluster
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="servers", kind="integer", may_be_empty=true, least=1, most=9},
            {name="routers", kind="integer", may_be_empty=true, least=0, most=9},
            {name="delete-claims", kind="boolean", allowed={"true", "false"}},
            {name="dry-run", kind="boolean", allowed={"true", "false"}},
            {name="timeout-seconds", kind="integer", least=10, most=7200},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "scale-cluster-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["servers"]="number", ["routers"]="number", ["delete-claims"]="boolean", ["dry-run"]="boolean", ["timeout-seconds"]="seconds"})
    - name: set-config
      eventName: set-config
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="member-timeout-seconds", kind="integer", least=0, most=7200},
            {name="dry-run", kind="boolean", allowed={"true", "false"}},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "set-config-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["member-timeout-seconds"]="seconds", ["dry-run"]="boolean"})
    - name: set-topology
      eventName: set-topology
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="mode", kind="enum", required=true, allowed={"multi-primary", "single-primary"}},
            {name="primary", kind="text", may_be_empty=true, alphabet="a-z0-9%.%-", first="a-z0-9", last="a-z0-9", longest=63, pattern="at most 63 characters (lowercase letters, digits and '.' '-'), for example orders-db-0"},
            {name="lifetime", kind="text", may_be_empty=true, alphabet="0-9smhd", first="1-9", last="smhd", form="duration", longest=12, pattern="at most 12 characters (digits and 's' 'm' 'h' 'd'), for example 1h30m"},
            {name="timeout-seconds", kind="integer", least=5, most=3600},
            {name="dry-run", kind="boolean", allowed={"true", "false"}},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "set-topology-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["mode"]="choice", ["primary"]="", ["lifetime"]="duration", ["timeout-seconds"]="seconds", ["dry-run"]="boolean"})
    - name: switch-primary
      eventName: switch-primary
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="to", kind="text", may_be_empty=true, alphabet="a-z0-9%.%-", first="a-z0-9", last="a-z0-9", longest=63, pattern="at most 63 characters (lowercase letters, digits and '.' '-'), for example orders-db-0"},
            {name="measure", kind="boolean", allowed={"true", "false"}},
            {name="transaction-seconds", kind="integer", least=1, most=3600},
            {name="timeout-seconds", kind="integer", least=5, most=3600},
            {name="dry-run", kind="boolean", allowed={"true", "false"}},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "switch-primary-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["to"]="", ["measure"]="boolean", ["transaction-seconds"]="seconds", ["timeout-seconds"]="seconds", ["dry-run"]="boolean"})
    - name: upgrade-cluster
      eventName: upgrade-cluster
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="version", kind="text", required=true, alphabet="0-9%.", first="0-9", last="0-9", form="version", series={"9.7"}, longest=12, pattern="at most 12 characters (digits and '.'), for example 9.7.4"},
            {name="make-backup", kind="boolean", allowed={"true", "false"}},
            {name="measure", kind="boolean", allowed={"true", "false"}},
            {name="dry-run", kind="boolean", allowed={"true", "false"}},
            {name="member-timeout-seconds", kind="integer", least=0, most=7200},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "upgrade-cluster-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["version"]="version", ["make-backup"]="boolean", ["measure"]="boolean", ["dry-run"]="boolean", ["member-timeout-seconds"]="seconds"})
    - name: verify-backup
      eventName: verify-backup
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          local rules = {
            {name="cluster", kind="text", required=true, alphabet="a-z0-9%-", first="a-z", last="a-z0-9", longest=28, pattern="at most 28 characters (lowercase letters, digits and '-'), for example orders-db"},
            {name="backup", kind="text", required=true, alphabet="a-z0-9%.%-", first="a-z0-9", last="a-z0-9", longest=63, pattern="at most 63 characters (lowercase letters, digits and '.' '-'), for example orders-db-0"},
            {name="mode", kind="enum", allowed={"full", "objects"}},
            {name="servers", kind="integer", least=1, most=9},
            {name="queries", kind="text", may_be_empty=true, alphabet="a-z0-9%.%-", first="a-z0-9", last="a-z0-9", longest=63, pattern="at most 63 characters (lowercase letters, digits and '.' '-'), for example orders-db-0"},
            {name="query-seconds", kind="integer", least=1, most=3600},
            {name="max-rto", kind="text", may_be_empty=true, alphabet="0-9smhd", first="0-9", last="smhd", form="duration", longest=12, pattern="at most 12 characters (digits and 's' 'm' 'h' 'd'), for example 1h30m"},
            {name="max-age", kind="text", may_be_empty=true, alphabet="0-9smhd", first="0-9", last="smhd", form="duration", longest=12, pattern="at most 12 characters (digits and 's' 'm' 'h' 'd'), for example 1h30m"},
            {name="parallel", kind="integer", least=1, most=32},
            {name="timeout-seconds", kind="integer", least=30, most=7200},
            {name="compare", kind="enum", allowed={"backup", "source"}},
            {name="compare-server", kind="text", may_be_empty=true, alphabet="a-z0-9%.%-", first="a-z0-9", last="a-z0-9", longest=63, pattern="at most 63 characters (lowercase letters, digits and '.' '-'), for example orders-db-0"},
            {name="rate-limit", kind="number", least=0},
          }
          local passed
          passed, reason = assert(loadstring(os.getenv("TIPHYS_FILTER")))(event, rules)
          return passed
      transform:
        script: |
          local keys = event.header["Idempotency-Key"]
          event.run = keys and "verify-backup-" .. tostring(keys[1]) or ""
          return assert(loadstring(os.getenv("TIPHYS_NORMALIZE")))(event, {["cluster"]="", ["backup"]="", ["mode"]="choice", ["servers"]="number", ["queries"]="", ["query-seconds"]="seconds", ["max-rto"]="duration", ["max-age"]="duration", ["parallel"]="number", ["timeout-seconds"]="seconds", ["compare"]="choice", ["compare-server"]="", ["rate-limit"]="number"})
    - name: probe
      eventName: probe
      eventSourceName: tiphys-@TEAM@-watch
  template:
    container:
      env:
        - name: TIPHYS_FILTER
          value: |
            -- Validates a webhook event (header, body) against a runbook's rules. Returns true, or false and the reason.
            local event, rules = ...

            local function show(value)
              local text = tostring(value)
              -- Truncate at a character boundary, so that the reason is valid UTF-8.
              if #text > 60 then text = text:sub(1, 60):gsub("[\128-\255]+$", "") .. "..." end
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
                return "write three numbers, such as 9.7.4"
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
                if value:find("%c") then return "contains a control character" end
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
              if type(key) ~= "string" or #key > 40 or not key:find("^[a-z0-9]") or not key:find("[a-z0-9]$")
                  or key:find("[^a-z0-9%-]") then
                return "the header Idempotency-Key must be 1 to 40 characters of a-z, 0-9 and -, and cannot start or end with -"
              end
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
                if not names[name] then unknown[#unknown + 1] = show(name) end
              end
              if #unknown > 0 then
                table.sort(unknown)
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

            for name, value in pairs(type(event.body) == "table" and event.body or {}) do
              local form = form_of[name]
              if form and type(value) == "string" and #value <= 4096 then
                local text = value:match("[^ \t\r\n].*") or ""
                text = text:match("^.*[^ \t\r\n]") or ""
                if form ~= "" then text = forms[form](text) end
                if text ~= "" then event.body[name] = text end
              end
            end
            return event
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
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-backup
          conditions: backup
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: backup
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: backup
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
                  defaults: '{"parallel": "4", "method": "tiphys", "server": "", "rate-limit": "0", "lock-timeout": "30", "memory": "256"}'
                  template: backup
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: backup
        conditions: backup
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: backup
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.parallel
                dependencyName: backup
                value: "4"
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.method
                dependencyName: backup
                value: tiphys
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.server
                dependencyName: backup
                value: ''
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.rate-limit
                dependencyName: backup
                value: "0"
            - dest: spec.arguments.parameters.5.value
              src:
                dataKey: body.lock-timeout
                dependencyName: backup
                value: "30"
            - dest: spec.arguments.parameters.6.value
              src:
                dataKey: body.memory
                dependencyName: backup
                value: "256"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: backup
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: backup-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: parallel
                    - name: method
                    - name: server
                    - name: rate-limit
                    - name: lock-timeout
                    - name: memory
                workflowTemplateRef:
                  name: backup
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-check-cluster
          conditions: check-cluster
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: check-cluster
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: check-cluster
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
                  defaults: '{"fail-on": "critical", "print-json": "false"}'
                  template: check-cluster
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: check-cluster
        conditions: check-cluster
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: check-cluster
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.fail-on
                dependencyName: check-cluster
                value: critical
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.print-json
                dependencyName: check-cluster
                value: "false"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: check-cluster
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: check-cluster-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: fail-on
                    - name: print-json
                workflowTemplateRef:
                  name: check-cluster
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-deploy-cluster
          conditions: deploy-cluster
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: deploy-cluster
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: deploy-cluster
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
                  defaults: '{"servers": "3", "routers": "2", "version": "", "storage": "5Gi", "timeout-seconds": "600"}'
                  template: deploy-cluster
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: deploy-cluster
        conditions: deploy-cluster
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: deploy-cluster
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.servers
                dependencyName: deploy-cluster
                value: "3"
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.routers
                dependencyName: deploy-cluster
                value: "2"
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.version
                dependencyName: deploy-cluster
                value: ''
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.storage
                dependencyName: deploy-cluster
                value: "5Gi"
            - dest: spec.arguments.parameters.5.value
              src:
                dataKey: body.timeout-seconds
                dependencyName: deploy-cluster
                value: "600"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: deploy-cluster
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: deploy-cluster-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: servers
                    - name: routers
                    - name: version
                    - name: storage
                    - name: timeout-seconds
                workflowTemplateRef:
                  name: deploy-cluster
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-failover-drill
          conditions: failover-drill
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: failover-drill
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: failover-drill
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
                  defaults: '{"survivor": "primary", "dry-run": "false", "hold-seconds": "30", "max-write-downtime-seconds": "30", "max-lost-writes": "0", "steady-seconds": "3", "settle-seconds": "2", "timeout-seconds": "0", "write-interval-ms": "20", "writers": "4", "readers": "2", "keep-ledger": "false"}'
                  template: failover-drill
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: failover-drill
        conditions: failover-drill
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: failover-drill
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.fault
                dependencyName: failover-drill
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.survivor
                dependencyName: failover-drill
                value: primary
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.dry-run
                dependencyName: failover-drill
                value: "false"
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.hold-seconds
                dependencyName: failover-drill
                value: "30"
            - dest: spec.arguments.parameters.5.value
              src:
                dataKey: body.max-write-downtime-seconds
                dependencyName: failover-drill
                value: "30"
            - dest: spec.arguments.parameters.6.value
              src:
                dataKey: body.max-lost-writes
                dependencyName: failover-drill
                value: "0"
            - dest: spec.arguments.parameters.7.value
              src:
                dataKey: body.steady-seconds
                dependencyName: failover-drill
                value: "3"
            - dest: spec.arguments.parameters.8.value
              src:
                dataKey: body.settle-seconds
                dependencyName: failover-drill
                value: "2"
            - dest: spec.arguments.parameters.9.value
              src:
                dataKey: body.timeout-seconds
                dependencyName: failover-drill
                value: "0"
            - dest: spec.arguments.parameters.10.value
              src:
                dataKey: body.write-interval-ms
                dependencyName: failover-drill
                value: "20"
            - dest: spec.arguments.parameters.11.value
              src:
                dataKey: body.writers
                dependencyName: failover-drill
                value: "4"
            - dest: spec.arguments.parameters.12.value
              src:
                dataKey: body.readers
                dependencyName: failover-drill
                value: "2"
            - dest: spec.arguments.parameters.13.value
              src:
                dataKey: body.keep-ledger
                dependencyName: failover-drill
                value: "false"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: failover-drill
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: failover-drill-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: fault
                    - name: survivor
                    - name: dry-run
                    - name: hold-seconds
                    - name: max-write-downtime-seconds
                    - name: max-lost-writes
                    - name: steady-seconds
                    - name: settle-seconds
                    - name: timeout-seconds
                    - name: write-interval-ms
                    - name: writers
                    - name: readers
                    - name: keep-ledger
                workflowTemplateRef:
                  name: failover-drill
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-game-day
          conditions: game-day
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: game-day
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: game-day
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
                  defaults: '{"drills": "switchover, router-kill, crash", "dry-run": "false", "on-failure": "continue", "steady-limit-seconds": "360", "drill-limit-minutes": "60", "min-score": "0", "fail-on-regression": "false", "regression-percent": "50", "regression-floor-seconds": "1"}'
                  template: game-day
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: game-day
        conditions: game-day
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: game-day
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.drills
                dependencyName: game-day
                value: switchover, router-kill, crash
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.dry-run
                dependencyName: game-day
                value: "false"
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.on-failure
                dependencyName: game-day
                value: continue
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.steady-limit-seconds
                dependencyName: game-day
                value: "360"
            - dest: spec.arguments.parameters.5.value
              src:
                dataKey: body.drill-limit-minutes
                dependencyName: game-day
                value: "60"
            - dest: spec.arguments.parameters.6.value
              src:
                dataKey: body.min-score
                dependencyName: game-day
                value: "0"
            - dest: spec.arguments.parameters.7.value
              src:
                dataKey: body.fail-on-regression
                dependencyName: game-day
                value: "false"
            - dest: spec.arguments.parameters.8.value
              src:
                dataKey: body.regression-percent
                dependencyName: game-day
                value: "50"
            - dest: spec.arguments.parameters.9.value
              src:
                dataKey: body.regression-floor-seconds
                dependencyName: game-day
                value: "1"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: game-day
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: game-day-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: drills
                    - name: dry-run
                    - name: on-failure
                    - name: steady-limit-seconds
                    - name: drill-limit-minutes
                    - name: min-score
                    - name: fail-on-regression
                    - name: regression-percent
                    - name: regression-floor-seconds
                workflowTemplateRef:
                  name: game-day
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-incident-report
          conditions: incident-report
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: incident-report
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: incident-report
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
                  defaults: '{"reason": "", "since": "1h", "wait-seconds": "45"}'
                  template: incident-report
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: incident-report
        conditions: incident-report
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: incident-report
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.reason
                dependencyName: incident-report
                value: ''
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.since
                dependencyName: incident-report
                value: "1h"
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.wait-seconds
                dependencyName: incident-report
                value: "45"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: incident-report
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: incident-report-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: reason
                    - name: since
                    - name: wait-seconds
                workflowTemplateRef:
                  name: incident-report
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-load-sample-data
          conditions: load-sample-data
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: load-sample-data
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: load-sample-data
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
                  defaults: '{"rows": "100000", "schema": "employees", "seed": "1", "parallel": "3"}'
                  template: load-sample-data
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: load-sample-data
        conditions: load-sample-data
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: load-sample-data
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.rows
                dependencyName: load-sample-data
                value: "100000"
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.schema
                dependencyName: load-sample-data
                value: employees
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.seed
                dependencyName: load-sample-data
                value: "1"
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.parallel
                dependencyName: load-sample-data
                value: "3"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: load-sample-data
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: load-sample-data-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: rows
                    - name: schema
                    - name: seed
                    - name: parallel
                workflowTemplateRef:
                  name: load-sample-data
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-node-drain-drill
          conditions: node-drain-drill
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: node-drain-drill
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: node-drain-drill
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
                  defaults: '{"switchover-first": "false", "eviction-seconds": "0", "dry-run": "false", "hold-seconds": "10", "spread-members": "true", "max-write-downtime-seconds": "30", "max-lost-writes": "0", "steady-seconds": "3", "settle-seconds": "2", "timeout-seconds": "0", "write-interval-ms": "20", "writers": "4", "readers": "2", "keep-ledger": "false"}'
                  template: node-drain-drill
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: node-drain-drill
        conditions: node-drain-drill
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: node-drain-drill
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.switchover-first
                dependencyName: node-drain-drill
                value: "false"
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.eviction-seconds
                dependencyName: node-drain-drill
                value: "0"
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.dry-run
                dependencyName: node-drain-drill
                value: "false"
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.hold-seconds
                dependencyName: node-drain-drill
                value: "10"
            - dest: spec.arguments.parameters.5.value
              src:
                dataKey: body.spread-members
                dependencyName: node-drain-drill
                value: "true"
            - dest: spec.arguments.parameters.6.value
              src:
                dataKey: body.max-write-downtime-seconds
                dependencyName: node-drain-drill
                value: "30"
            - dest: spec.arguments.parameters.7.value
              src:
                dataKey: body.max-lost-writes
                dependencyName: node-drain-drill
                value: "0"
            - dest: spec.arguments.parameters.8.value
              src:
                dataKey: body.steady-seconds
                dependencyName: node-drain-drill
                value: "3"
            - dest: spec.arguments.parameters.9.value
              src:
                dataKey: body.settle-seconds
                dependencyName: node-drain-drill
                value: "2"
            - dest: spec.arguments.parameters.10.value
              src:
                dataKey: body.timeout-seconds
                dependencyName: node-drain-drill
                value: "0"
            - dest: spec.arguments.parameters.11.value
              src:
                dataKey: body.write-interval-ms
                dependencyName: node-drain-drill
                value: "20"
            - dest: spec.arguments.parameters.12.value
              src:
                dataKey: body.writers
                dependencyName: node-drain-drill
                value: "4"
            - dest: spec.arguments.parameters.13.value
              src:
                dataKey: body.readers
                dependencyName: node-drain-drill
                value: "2"
            - dest: spec.arguments.parameters.14.value
              src:
                dataKey: body.keep-ledger
                dependencyName: node-drain-drill
                value: "false"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: node-drain-drill
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: node-drain-drill-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: switchover-first
                    - name: eviction-seconds
                    - name: dry-run
                    - name: hold-seconds
                    - name: spread-members
                    - name: max-write-downtime-seconds
                    - name: max-lost-writes
                    - name: steady-seconds
                    - name: settle-seconds
                    - name: timeout-seconds
                    - name: write-interval-ms
                    - name: writers
                    - name: readers
                    - name: keep-ledger
                workflowTemplateRef:
                  name: node-drain-drill
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-prune-backups
          conditions: prune-backups
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: prune-backups
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: prune-backups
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
                  defaults: '{"dry-run": "true"}'
                  template: prune-backups
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: prune-backups
        conditions: prune-backups
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: prune-backups
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.dry-run
                dependencyName: prune-backups
                value: "true"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: prune-backups
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: prune-backups-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: dry-run
                workflowTemplateRef:
                  name: prune-backups
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-recover-table
          conditions: recover-table
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: recover-table
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: recover-table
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
                  defaults: '{"until": "", "until-gtid": "", "before-gtid": "", "skip-gtid": "", "dry-run": "false"}'
                  template: recover-table
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: recover-table
        conditions: recover-table
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: recover-table
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.tables
                dependencyName: recover-table
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.until
                dependencyName: recover-table
                value: ''
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.until-gtid
                dependencyName: recover-table
                value: ''
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.before-gtid
                dependencyName: recover-table
                value: ''
            - dest: spec.arguments.parameters.5.value
              src:
                dataKey: body.skip-gtid
                dependencyName: recover-table
                value: ''
            - dest: spec.arguments.parameters.6.value
              src:
                dataKey: body.backup
                dependencyName: recover-table
            - dest: spec.arguments.parameters.7.value
              src:
                dataKey: body.dry-run
                dependencyName: recover-table
                value: "false"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: recover-table
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: recover-table-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: tables
                    - name: until
                    - name: until-gtid
                    - name: before-gtid
                    - name: skip-gtid
                    - name: backup
                    - name: dry-run
                priority: 10
                workflowTemplateRef:
                  name: recover-table
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-restore
          conditions: restore
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: restore
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: restore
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
                  defaults: '{"from-cluster": "", "create": "false", "schemas": "", "tables": "", "invisible-key": "false", "accept-missing": "false", "parallel": "4", "keep-events-disabled": "false", "until": "", "until-gtid": "", "before-gtid": "", "skip-gtid": "", "servers": "3", "routers": "2", "version": "", "storage": "5Gi", "timeout-seconds": "600", "clone": "auto", "dry-run": "false"}'
                  template: restore
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: restore
        conditions: restore
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: restore
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.backup
                dependencyName: restore
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.from-cluster
                dependencyName: restore
                value: ''
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.create
                dependencyName: restore
                value: "false"
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.schemas
                dependencyName: restore
                value: ''
            - dest: spec.arguments.parameters.5.value
              src:
                dataKey: body.tables
                dependencyName: restore
                value: ''
            - dest: spec.arguments.parameters.6.value
              src:
                dataKey: body.invisible-key
                dependencyName: restore
                value: "false"
            - dest: spec.arguments.parameters.7.value
              src:
                dataKey: body.accept-missing
                dependencyName: restore
                value: "false"
            - dest: spec.arguments.parameters.8.value
              src:
                dataKey: body.parallel
                dependencyName: restore
                value: "4"
            - dest: spec.arguments.parameters.9.value
              src:
                dataKey: body.keep-events-disabled
                dependencyName: restore
                value: "false"
            - dest: spec.arguments.parameters.10.value
              src:
                dataKey: body.until
                dependencyName: restore
                value: ''
            - dest: spec.arguments.parameters.11.value
              src:
                dataKey: body.until-gtid
                dependencyName: restore
                value: ''
            - dest: spec.arguments.parameters.12.value
              src:
                dataKey: body.before-gtid
                dependencyName: restore
                value: ''
            - dest: spec.arguments.parameters.13.value
              src:
                dataKey: body.skip-gtid
                dependencyName: restore
                value: ''
            - dest: spec.arguments.parameters.14.value
              src:
                dataKey: body.servers
                dependencyName: restore
                value: "3"
            - dest: spec.arguments.parameters.15.value
              src:
                dataKey: body.routers
                dependencyName: restore
                value: "2"
            - dest: spec.arguments.parameters.16.value
              src:
                dataKey: body.version
                dependencyName: restore
                value: ''
            - dest: spec.arguments.parameters.17.value
              src:
                dataKey: body.storage
                dependencyName: restore
                value: "5Gi"
            - dest: spec.arguments.parameters.18.value
              src:
                dataKey: body.timeout-seconds
                dependencyName: restore
                value: "600"
            - dest: spec.arguments.parameters.19.value
              src:
                dataKey: body.clone
                dependencyName: restore
                value: auto
            - dest: spec.arguments.parameters.20.value
              src:
                dataKey: body.dry-run
                dependencyName: restore
                value: "false"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: restore
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: restore-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: backup
                    - name: from-cluster
                    - name: create
                    - name: schemas
                    - name: tables
                    - name: invisible-key
                    - name: accept-missing
                    - name: parallel
                    - name: keep-events-disabled
                    - name: until
                    - name: until-gtid
                    - name: before-gtid
                    - name: skip-gtid
                    - name: servers
                    - name: routers
                    - name: version
                    - name: storage
                    - name: timeout-seconds
                    - name: clone
                    - name: dry-run
                workflowTemplateRef:
                  name: restore
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-rolling-restart
          conditions: rolling-restart
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: rolling-restart
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: rolling-restart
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
                  defaults: '{"method": "pod", "since": "", "member-timeout-seconds": "0", "measure": "true", "dry-run": "false"}'
                  template: rolling-restart
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: rolling-restart
        conditions: rolling-restart
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: rolling-restart
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.method
                dependencyName: rolling-restart
                value: pod
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.since
                dependencyName: rolling-restart
                value: ''
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.member-timeout-seconds
                dependencyName: rolling-restart
                value: "0"
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.measure
                dependencyName: rolling-restart
                value: "true"
            - dest: spec.arguments.parameters.5.value
              src:
                dataKey: body.dry-run
                dependencyName: rolling-restart
                value: "false"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: rolling-restart
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: rolling-restart-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: method
                    - name: since
                    - name: member-timeout-seconds
                    - name: measure
                    - name: dry-run
                workflowTemplateRef:
                  name: rolling-restart
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-scale-cluster
          conditions: scale-cluster
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: scale-cluster
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: scale-cluster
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
                  defaults: '{"servers": "", "routers": "", "delete-claims": "false", "dry-run": "false", "timeout-seconds": "900"}'
                  template: scale-cluster
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: scale-cluster
        conditions: scale-cluster
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: scale-cluster
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.servers
                dependencyName: scale-cluster
                value: ''
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.routers
                dependencyName: scale-cluster
                value: ''
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.delete-claims
                dependencyName: scale-cluster
                value: "false"
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.dry-run
                dependencyName: scale-cluster
                value: "false"
            - dest: spec.arguments.parameters.5.value
              src:
                dataKey: body.timeout-seconds
                dependencyName: scale-cluster
                value: "900"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: scale-cluster
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: scale-cluster-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: servers
                    - name: routers
                    - name: delete-claims
                    - name: dry-run
                    - name: timeout-seconds
                workflowTemplateRef:
                  name: scale-cluster
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-set-config
          conditions: set-config
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: set-config
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: set-config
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
                  defaults: '{"member-timeout-seconds": "0", "dry-run": "false"}'
                  template: set-config
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: set-config
        conditions: set-config
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: set-config
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.member-timeout-seconds
                dependencyName: set-config
                value: "0"
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.dry-run
                dependencyName: set-config
                value: "false"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: set-config
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: set-config-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: member-timeout-seconds
                    - name: dry-run
                workflowTemplateRef:
                  name: set-config
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-set-topology
          conditions: set-topology
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: set-topology
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: set-topology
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
                  defaults: '{"primary": "", "lifetime": "", "timeout-seconds": "120", "dry-run": "false"}'
                  template: set-topology
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: set-topology
        conditions: set-topology
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: set-topology
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.mode
                dependencyName: set-topology
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.primary
                dependencyName: set-topology
                value: ''
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.lifetime
                dependencyName: set-topology
                value: ''
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.timeout-seconds
                dependencyName: set-topology
                value: "120"
            - dest: spec.arguments.parameters.5.value
              src:
                dataKey: body.dry-run
                dependencyName: set-topology
                value: "false"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: set-topology
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: set-topology-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: mode
                    - name: primary
                    - name: lifetime
                    - name: timeout-seconds
                    - name: dry-run
                workflowTemplateRef:
                  name: set-topology
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-switch-primary
          conditions: switch-primary
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: switch-primary
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: switch-primary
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
                  defaults: '{"to": "", "measure": "true", "transaction-seconds": "20", "timeout-seconds": "60", "dry-run": "false"}'
                  template: switch-primary
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: switch-primary
        conditions: switch-primary
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: switch-primary
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.to
                dependencyName: switch-primary
                value: ''
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.measure
                dependencyName: switch-primary
                value: "true"
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.transaction-seconds
                dependencyName: switch-primary
                value: "20"
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.timeout-seconds
                dependencyName: switch-primary
                value: "60"
            - dest: spec.arguments.parameters.5.value
              src:
                dataKey: body.dry-run
                dependencyName: switch-primary
                value: "false"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: switch-primary
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: switch-primary-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: to
                    - name: measure
                    - name: transaction-seconds
                    - name: timeout-seconds
                    - name: dry-run
                priority: 10
                workflowTemplateRef:
                  name: switch-primary
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-upgrade-cluster
          conditions: upgrade-cluster
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: upgrade-cluster
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: upgrade-cluster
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
                  defaults: '{"make-backup": "false", "measure": "true", "dry-run": "false", "member-timeout-seconds": "0"}'
                  template: upgrade-cluster
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: upgrade-cluster
        conditions: upgrade-cluster
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: upgrade-cluster
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.version
                dependencyName: upgrade-cluster
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.make-backup
                dependencyName: upgrade-cluster
                value: "false"
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.measure
                dependencyName: upgrade-cluster
                value: "true"
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.dry-run
                dependencyName: upgrade-cluster
                value: "false"
            - dest: spec.arguments.parameters.5.value
              src:
                dataKey: body.member-timeout-seconds
                dependencyName: upgrade-cluster
                value: "0"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: upgrade-cluster
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: upgrade-cluster-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: version
                    - name: make-backup
                    - name: measure
                    - name: dry-run
                    - name: member-timeout-seconds
                workflowTemplateRef:
                  name: upgrade-cluster
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-verify-backup
          conditions: verify-backup
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: verify-backup
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: verify-backup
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
                  defaults: '{"mode": "full", "servers": "1", "queries": "", "query-seconds": "60", "max-rto": "", "max-age": "", "parallel": "4", "timeout-seconds": "900", "compare": "backup", "compare-server": "", "rate-limit": "0"}'
                  template: verify-backup
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: verify-backup
        conditions: verify-backup
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.cluster
                dependencyName: verify-backup
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.backup
                dependencyName: verify-backup
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.mode
                dependencyName: verify-backup
                value: full
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.servers
                dependencyName: verify-backup
                value: "1"
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.queries
                dependencyName: verify-backup
                value: ''
            - dest: spec.arguments.parameters.5.value
              src:
                dataKey: body.query-seconds
                dependencyName: verify-backup
                value: "60"
            - dest: spec.arguments.parameters.6.value
              src:
                dataKey: body.max-rto
                dependencyName: verify-backup
                value: ''
            - dest: spec.arguments.parameters.7.value
              src:
                dataKey: body.max-age
                dependencyName: verify-backup
                value: ''
            - dest: spec.arguments.parameters.8.value
              src:
                dataKey: body.parallel
                dependencyName: verify-backup
                value: "4"
            - dest: spec.arguments.parameters.9.value
              src:
                dataKey: body.timeout-seconds
                dependencyName: verify-backup
                value: "900"
            - dest: spec.arguments.parameters.10.value
              src:
                dataKey: body.compare
                dependencyName: verify-backup
                value: backup
            - dest: spec.arguments.parameters.11.value
              src:
                dataKey: body.compare-server
                dependencyName: verify-backup
                value: ''
            - dest: spec.arguments.parameters.12.value
              src:
                dataKey: body.rate-limit
                dependencyName: verify-backup
                value: "0"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: verify-backup
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: verify-backup-
                labels:
                  tiphys.dev/trigger: webhook
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: cluster
                    - name: backup
                    - name: mode
                    - name: servers
                    - name: queries
                    - name: query-seconds
                    - name: max-rto
                    - name: max-age
                    - name: parallel
                    - name: timeout-seconds
                    - name: compare
                    - name: compare-server
                    - name: rate-limit
                workflowTemplateRef:
                  name: verify-backup
    - template:
        name: probe
        conditions: probe
        k8s:
          operation: patch
          parameters:
            - dest: data.runbooks
              src:
                dataKey: body.metadata.labels.tiphys\.dev/probe
                dependencyName: probe
          source:
            resource:
              apiVersion: v1
              kind: ConfigMap
              metadata:
                name: tiphys-probe
                namespace: '@NAMESPACE@'
