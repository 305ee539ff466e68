#!/usr/bin/env bash
# Runs test units of Redis 8.0 against clusters of three real nodes: a fresh cluster for each unit, each unit through another node.
#
# A test may be left out only if it is in skip.txt with its reason: `UNIT | NAME | REASON`, where NAME is the whole name, and the reason is
# mostly a command or a DEBUG subcommand that is not here. What the suite leaves out by itself ("[ignore]") needs a line too. A line that matches nothing is an error,
# so the list cannot outlive its reasons.
#
# Needs QUARTET_BIN (the binary) and REDIS_SOURCE (Redis's source tree). Names of units as arguments run only those.
# `--tls` before them runs the units over TLS, which needs Tcl's package `tls`. TEST_PORTS=FIRST-LAST limits the ports that are used.
set -uo pipefail
cd "$(dirname "$0")" || exit 1
here=$PWD
binary=$(realpath "${QUARTET_BIN:?the path of the quartet binary}")
suite=$(realpath "${REDIS_SOURCE:?the source directory of Redis 8.0}")/tests
# The default lies below the ports of outgoing connections.
IFS=- read -r first_port last_port <<<"${TEST_PORTS:-12000-29999}"
tls=()
if [ "${1:-}" = --tls ]; then tls=(--tls) && shift; fi

wanted=1814
units=(type/string type/incr type/set type/hash type/list type/zset keyspace expire scan protocol slowlog dump tracking acl-v2)
units+=(bitfield pubsubshard quit info-command)
# These run in database 9, where every transaction and every script may use any keys.
numbered=(multi pubsub scripting type/stream type/stream-cgroups bitops acl functions pause introspection-2 type/hash-field-expire)
units+=("${numbered[@]}")
# They take minutes and belong to the soak: run.sh type/list-2 type/list-3 geo hyperloglog sort
numbered+=(geo hyperloglog sort)
# These also run only in the soak, in database 0.
soak=(maxmemory other introspection info latency-monitor)
if [ $# -gt 0 ]; then units=("$@") wanted=0; fi

work=$(mktemp -d)
cluster=
leave() {
  [ -z "$cluster" ] || { kill -TERM "$cluster" && wait "$cluster"; } 2>/dev/null
  rm -rf "$work"
}
trap leave EXIT
trap 'exit 130' INT TERM

# The suite runs from a copy, because it reads certificates and writes temporary files in its own directory.
cp -R "$suite" "$work/tests" && cd "$work" || exit 1
mkdir -p tests/tls tests/tmp
# These units are tagged so that they skip external servers. Only their first blocks can run: the others need ACL files, replicas or DEBUG.
for unit in acl acl-v2 pubsubshard type/hash-field-expire info; do
  sed -E -e '/^start_server/s/external:skip|needs:debug//g' -e '/^start_server/,${/^}/q}' \
    "$suite/unit/$unit.tcl" >"tests/unit/$unit.tcl"
done
# The second block of this one tests the eviction policies.
awk '/^start_server/ { block++; sub(/external:skip/, "") } block == 2 { print; if (/^}/) exit }' \
  "$suite/unit/maxmemory.tcl" >tests/unit/maxmemory.tcl
sed -i -f "$here/edits.sed" tests/unit/*.tcl tests/unit/type/*.tcl
cat "$here/support.tcl" >>tests/support/util.tcl

# `quartet dev` also listens up to 464 above its first port.
random_port() { echo $((first_port + RANDOM % (last_port - first_port - 464))); }

# Starts a cluster and leaves its first port in `port`, its process in `cluster`.
start_cluster() {
  local second
  for _ in 1 2 3 4 5; do
    port=$(random_port)
    # The line of the cluster before must not be taken for this one's.
    rm -rf "$work/data" "$work/ready"
    "$binary" dev --data "$work/data" --port "$port" "${tls[@]}" ${TEST_SHARDS:+--shards "$TEST_SHARDS"} --json >"$work/ready" 2>"$work/talk" &
    cluster=$!
    for ((second = 0; second < 600; second++)); do
      if [ -s "$work/ready" ]; then return; fi
      kill -0 "$cluster" 2>/dev/null || break
      sleep 0.2
    done
    kill -TERM "$cluster" 2>/dev/null
    wait "$cluster" 2>/dev/null
    cluster=
  done
  echo "no cluster could be started; what it said last:"
  cat "$work/talk"
  exit 1
}

stop_cluster() {
  kill -TERM "$cluster" 2>/dev/null
  wait "$cluster" || { echo "the cluster ended with exit code $?"; tail -n 20 "$work/talk"; failed=$((failed + 1)); }
  cluster=
}

field() {
  awk -F ' [|] ' -v field="$1" -v unit="$2" -v soak="${SOAK:-}" '!/^#/ && NF == 3 && $1 == unit && !(soak && $3 ~ /^soak:/) { print $field }' "$here/skip.txt"
}

passed=0 failed=0 skipped=0 turn=0
if awk -F ' [|] ' '!/^#/ && NF && NF != 3 { print "skip.txt: line " NR " is not `UNIT | NAME | REASON`"; wrong = 1 } END { exit !wrong }' "$here/skip.txt"; then
  failed=1
fi
# Runs a unit, and leaves its counts in `unit_passed` and `unit_failed`.
run_unit() {
  local unit=$1
  start_cluster
  if [ ${#tls[@]} -gt 0 ]; then
    # The suite always presents a client certificate.
    "$binary" certs data/tls --user default >"$work/certs" 2>&1 || { cat "$work/certs"; exit 1; }
    cp data/tls/ca.crt tests/tls/ca.crt
    cp data/tls/default.crt tests/tls/client.crt
    cp data/tls/default.key tests/tls/client.key
  fi
  # The suite selects Redis's encodings with CONFIG SET, which has no effect here, and compares values with DEBUG DIGEST-VALUE.
  local options=(--ignore-encoding --ignore-digest --tags -needs:repl)
  # In this unit, DEBUG is also called outside of any test.
  [ "$unit" != scripting ] || options+=(--tags -needs:debug)
  field 2 "$unit" | sort >"$work/listed"
  echo "== $unit, through node $((turn % 3 + 1))"
  # --durable: a test that meets an unexpected error has failed, and the unit goes on. --singledb: it stays in database 0, over all shards.
  case " ${numbered[*]} " in *" $unit "*) database= ;; *) database=--singledb ;; esac
  export NODE_PORTS="$port $((port + 1)) $((port + 2))"
  # The suite listens on a port of its own: where that one is taken nothing was tested yet, and another will do.
  for _ in 1 2 3; do
    TERM=dumb timeout -k 10 900 tclsh tests/test_helper.tcl --host 127.0.0.1 --port $((port + turn % 3)) --single "unit/$unit" $database --durable "${options[@]}" --timeout 300 \
      --baseport "$(random_port)" "${tls[@]}" --skipfile "$work/listed" >"$work/output" 2>&1
    code=$?
    grep -q 'address already in use' "$work/output" || break
  done
  turn=$((turn + 1))
  stop_cluster

  # An error outside of any test is listed by its own text.
  sed 's/\x1b\[[0-9;]*m//g' "$work/output" | awk 'FILENAME == ARGV[1] { listed["[err]: " $0]; next } $0 in listed { sub(/err/, "skip") } 1' "$work/listed" - >"$work/plain"
  sed -nE 's/^\[(skip|ignore)\]: //p' "$work/plain" | sort >"$work/left-out"
  unlisted=$(comm -13 <(sort -u "$work/listed") <(sort -u "$work/left-out"))
  stale=$(comm -23 <(sort -u "$work/listed") <(sort -u "$work/left-out"))
  unit_passed=$(grep -c '^\[ok\]: ' "$work/plain")
  unit_failed=$(grep -c '^\[err\]: ' "$work/plain")
  awk '/^\[/ { shown = /^\[err\]: / } shown' "$work/plain"
  if [ "$code" -ne 0 ] && [ "$unit_failed" -eq 0 ] && ! grep -q 'The End$' "$work/plain"; then
    echo "$unit did not come to its end (exit code $code):"
    tail -n 30 "$work/plain"
    unit_failed=1
  fi
  # After a test that hangs, the suite drops the rest and still prints its last line.
  if grep -A 1 '^\[TIMEOUT\]' "$work/plain"; then unit_failed=$((unit_failed + 1)); fi
  if [ -n "$unlisted" ]; then printf '%s\n' "left out, and not in skip.txt:" "$unlisted"; unit_failed=$((unit_failed + 1)); fi
  if [ -n "$stale" ]; then printf '%s\n' "in skip.txt, and not left out:" "$stale"; unit_failed=$((unit_failed + 1)); fi
  echo "   $unit: $unit_passed ok, $unit_failed failed, $(wc -l <"$work/left-out") left out"
}

for unit in "${units[@]}"; do
  run_unit "$unit"
  passed=$((passed + unit_passed)) failed=$((failed + unit_failed)) skipped=$((skipped + $(wc -l <"$work/left-out")))
done

if grep -qvE '^#|^$' "$here/skip.txt" && [ "$wanted" -gt 0 ]; then
  stranger=$(awk -F ' [|] ' '!/^#/ && NF == 3 { print $1 }' "$here/skip.txt" | sort -u | comm -23 - <(printf '%s\n' "${units[@]}" "${numbered[@]}" "${soak[@]}" | sort -u))
  if [ -n "$stranger" ]; then echo "skip.txt names units that are not run: $stranger"; failed=$((failed + 1)); fi
fi
if [ "$passed" -lt "$wanted" ]; then echo "only $passed passed, and $wanted must"; failed=$((failed + 1)); fi
echo "skipped tests are listed with their reasons in tests/redis/skip.txt"
printf '%s passed, %s failed, %s skipped\n' "$passed" "$failed" "$skipped"
[ "$failed" -eq 0 ]
