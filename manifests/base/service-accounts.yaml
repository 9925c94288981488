# The ServiceAccounts of Tiphys. Their permissions are in roles.yaml.
#
# They name their namespace, because Kustomize otherwise does not move the subjects of their bindings to a new one.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-runbooks
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For drills that drain a node.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-drains
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-backups
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For the step with which a run reports its own failure.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-notify
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For archive-binlogs and guard-joins, which only read Kubernetes objects.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-binlogs
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For follow-archive.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-standbys
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For incident-report, which only reads.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-incidents
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For verify-backup and recover-table, which create and delete a scratch cluster.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-verifications
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# Only for the step that restores a physical backup, which can change and delete Secrets.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-clones
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# Only for set-config, which can change ConfigMaps.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-config
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# Only for upgrade-cluster, which can change StatefulSets.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-upgrades
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# Only for rebuild-member, which deletes a member's volume claim and pod.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-rebuilds
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For reap, which cleans up after drills and verifications.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-reap
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For the schedules, which start runs for the clusters that have opted in.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-schedules
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For game days, which start drill runs and wait for them.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-game-days
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For the steps that start runbooks for alerts and failed servers.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-alerts
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For the EventSource watch, which can only read pods.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-watch
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
---
# For the calendar EventSource, which can only record when each event last fired.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-calendar
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
---
# For the Sensors, which can only create Workflows and dead letters.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-events
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
