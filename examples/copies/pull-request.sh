#!/bin/sh
# Gives a pull request its own masked database. Usage: pull-request.sh open|close NUMBER
# After `open`, the Secret pr-NUMBER-login has the connection details. See docs/copies.md.
set -eu

namespace=${NAMESPACE:-orders}
source=${SOURCE:-shop}
database=${DATABASE:-shop}
cluster=pr-$2

run() {
    runbook=$1
    shift
    tiphys submit "$runbook" -n "$namespace" -p cluster="$cluster" "$@" --wait
}

case $1 in
open)
    # A later push gets fresh tables, and postpones the expiry.
    existing=$(kubectl get innodbcluster "$cluster" -n "$namespace" --ignore-not-found -o name)
    if [ -n "$existing" ]; then mode=replace; else mode=create; fi
    run restore -p "$mode=true" -p from-cluster="$source" -p backup=latest -p mask=masks -p ttl=3d \
        -p servers=1 -p routers=1
    run create-database -p database="$database" -p secret="$cluster-login"
    ;;
close)
    run delete-cluster -p dry-run=false -p accept=applications
    ;;
*)
    echo "Usage: $0 open|close NUMBER" >&2
    exit 2
    ;;
esac
