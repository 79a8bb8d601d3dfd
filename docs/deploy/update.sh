#!/bin/sh
# Usage: update.sh [NAMESPACE]
#
# Restarts the pods of shop.yaml by evicting them one at a time. Kubernetes refuses to evict a ready
# pod while another is down, even if that one fails during the update.
#
# To convert a StatefulSet that has `RollingUpdate`, first run:
#
#   kubectl patch statefulset shop \
#       --patch '{"spec":{"updateStrategy":{"type":"OnDelete","rollingUpdate":null}}}'
#
# Apart from its lookup of the number of replicas, this script has run with `kubectl` against a mock
# of the API, with all pods ready and with one down. The refusal of evictions follows only from
# Kubernetes' documentation and source.
set -eu
namespace=${1:-default}
kubectl() { command kubectl --namespace "$namespace" "$@"; }

replicas=$(kubectl get statefulset shop --output 'jsonpath={.spec.replicas}')
for index in $(seq "$replicas" -1 1); do
    pod=shop-$index
    old=$(kubectl get pod $pod --output 'jsonpath={.metadata.uid}')
    printf '{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"%s"}}' $pod |
        kubectl create --raw "/api/v1/namespaces/$namespace/pods/$pod/eviction" --filename -

    # The old pod may take 900 s to stop. Its replacement has the same name and a new UID.
    for attempt in $(seq 200); do
        sleep 5
        new=$(kubectl get pod $pod --ignore-not-found --output 'jsonpath={.metadata.uid}')
        [ "${new:-$old}" = "$old" ] || break
    done
    [ "${new:-$old}" != "$old" ] || { echo "$pod was not replaced" >&2; exit 1; }
    kubectl wait pod $pod --for condition=Ready --timeout 10m
    # Lets the node catch up, and gives a faulty release time to fail.
    sleep 10
done
