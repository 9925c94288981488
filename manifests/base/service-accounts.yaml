# Who the runbooks are. What each may do stands in roles.yaml.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-runbooks
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For drills that empty a node.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-drains
  labels:
    app.kubernetes.io/part-of: tiphys
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-backups
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For archive-binlogs, which only reads.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-binlogs
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For verify-backup, which makes a scratch cluster and removes it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-verifications
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For set-config alone: it may change ConfigMaps.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-config
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For upgrade-cluster alone: it may change StatefulSets.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-upgrades
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For reap, which undoes what drills and verifications left behind.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-reap
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For the schedules: they start the runs of the clusters that have opted in.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-schedules
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For game days: they start drills' runs and follow them.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-game-days
  labels:
    app.kubernetes.io/part-of: tiphys
---
# The calendar: it keeps when each event came last, and can do nothing else.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-calendar
  labels:
    app.kubernetes.io/part-of: tiphys
---
# The Sensors: they turn events into Workflows and can do nothing else.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-events
  labels:
    app.kubernetes.io/part-of: tiphys
