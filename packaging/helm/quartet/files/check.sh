#!/bin/sh
# Fails if a member runs in the pod $NAME-$COUNT or a later one, or if this image is too old or too
# new for the cluster, and prints what to do. It changes nothing. The arguments are the login. Any
# image that the chart supports must be able to run it.
set -eu
: "${NAME:?}" "${DOMAIN:?}" "${COUNT:?}" "${POD_NAMESPACE:?}"

reject() {
  if [ "$COUNT" = 0 ]; then
    echo "rejected: restore.enabled would stop a running cluster; set it to false, or roll back to a later revision"
  else
    printf '%s\n' "$@"
  fi
  echo "A rejected helm rollback blocks upgrades until you roll back to the revision that helm history lists as deployed."
  exit 1
}

# Without any pod, this is the first installation, or the cluster is stopped.
getent hosts "$DOMAIN" >/dev/null || exit 0

if ! status=$(quartet status --json --deadline=10s "$@"); then
  # A change that removes no running pod may be the one that repairs the cluster.
  getent hosts "$NAME-$COUNT.$DOMAIN" >/dev/null || exit 0
  reject "rejected: cannot check whether $NAME-$COUNT has left, because no node replies." \
    "Repair the cluster first, and keep its replicaCount while you do."
fi

# The newest peer protocol of this image. Up to 0.3.0, only the options of an image show it.
if ! supported=$(quartet peer-protocol 2>/dev/null); then
  supported=14
  if quartet start --help | grep -q -e --hold-upgrade; then
    supported=15
  fi
fi
protocol=$(printf '%s' "$status" | grep -oE '"protocol":[0-9]+' | cut -d: -f2)
if [ "${protocol:-0}" -gt "$supported" ]; then
  reject "rejected: the upgrade to peer protocol $protocol is finished, so this image cannot open the cluster's data." \
    "Keep the newer image, or restore an earlier backup into a new release."
fi
running=$(printf '%s' "$status" | grep -oE '"supported_protocol":[0-9]+' | cut -d: -f2)
if [ "${running:-0}" -lt "$supported" ] && [ "${protocol:-$supported}" -lt $((supported - 1)) ]; then
  reject "rejected: the cluster uses peer protocol $protocol, and this image needs an upgrade to $((supported - 1)) before it." \
    "Finish that upgrade first, with the image of the previous release and holdUpgrade=false."
fi

numbers=$(printf '%s' "$status" | grep -oE "\"(resp|http|peer)\":\"$NAME-[0-9]+\.$NAME-nodes\." |
  grep -oE -- "-[0-9]+\.$NAME-nodes" | cut -d. -f1 | cut -c2- | sort -nru)
size='' steps='' kubectl="kubectl -n $POD_NAMESPACE exec $NAME-0 --"
for number in $numbers; do
  if [ "$number" -ge "$COUNT" ]; then
    size=${size:-$((number + 1))}
    steps="$steps
  $kubectl quartet leave $NAME-$number $*"
  fi
done
[ -z "$size" ] || reject \
  "rejected: replicaCount=$COUNT would stop members of the cluster, and shards could lose their quorum." \
  "To keep them, set replicaCount=$size. To remove them, run this first:$steps" \
  "Add --force for a member whose volume is lost."
