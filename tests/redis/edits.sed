# Edits to the copy of the units. Each allows for one difference from Redis, so that the rest of a test can run.

# MIGRATE is not supported.
/ACL DRYRUN .* MIGRATE /d
# INFO has no such fields.
/assert.*total_blocking_keys/d
/assert.*expired_subkeys/d
# As in Valkey, BITCOUNT may have a start without an end. tests/differential/valkey_forms.py checks the replies.
/assert_error .* {r bitcount s 0}$/d
# RESTORE always validates its payload, so users have no flag for that.
/assert_equal {user /s/ sanitize-payload//
# A blocked command that loses its permission counts as a call.
/rejected_calls=1,failed_calls=0} \[cmdrstat blpop/d
# The invalidations of a FLUSHALL can arrive after its reply, and must not reach the next test.
/proc clean_all/,/^    }/s/r FLUSHALL$/&; after 500/
# Each worker sends its own invalidations, so a PING could overtake one. It is sent after the invalidation has been read.
/test .Different clients using different protocols/,/^    }/{
  /^ *$rd PING/d
  s/assert_equal PONG/$rd PING; &/
}
# A replicated write can take longer than these expiries.
/preserve expiration time of the field/,/^        }/{
  s/hpexpire h1 20 /hpexpire h1 9000 /
  s/] 1 20$/] 1 9000/
}
/\(MOVE to another DB\|COPY\) hash with fields to be expired/,/^        }/{
  s/ 100 NX / 500 NX /
  s/after 105/after 505/
  s/wait_for_condition 40 10/wait_for_condition 40 50/
}
/Active Expire - deletes hash that all/,/^        }/{
  s/ 100 FIELDS / 500 FIELDS /
  s/{70 + /{470 + /
}
/hash events test/,/^    }/{
  s/ PX 10 / PX 400 /
  s/after 20$/after 500/
  s/ 100 FIELDS 1 f3_hdel/ 400 FIELDS 1 f3_hdel/
  s/after 200 /after 500 /
}
# An unblocked command is counted with its reply, which can follow that of the other client.
/test .Blocking command accounted only once/,/^    }/s/assert_match {\*calls=1/$rd read; &/
# Eviction starts at 95% of the limit, so a loop that fills the memory must end earlier.
/test "maxmemory - /,/^        }/{
  s/4096 > $limit/& * 0.95/
  # The memory is freed after the reply.
  s/r flushall$/&; wait_for_condition 200 50 {[s used_memory] == 0} else {fail "FLUSHALL left data"}/
}
# After a failed SELECT, a connection must select a database before it uses keys.
/select 1000000/s/$/; r select 0/
# Latencies are always tracked, with fixed percentiles.
/test .latencystats: \(blocking commands\|subcommands\|measure latency\)/,/^        }/s/SET latency-tracking.*/SET hz 10/
# There is no DEBUG DIGEST, so the data itself is compared.
/tags {consistency}/,/^    }/{
  s/\[debug_digest\]/[csvdump r]/
  s/{$::ignoredigest}/{0}/
}
# The log cannot be turned off.
/test {EXPIRES after AOF reload/,/^    }/s/appendonly no/appendonly yes/
# The blocked client reads in an entry of its own, after the XADD.
/test {XREADGROUP with NOACK creates consumer/,/^        }/s/set grpinfo/wait_for_blocked_clients_count 0; &/
# The clients only need to grow older.
/test .CLIENT KILL maxAGE/,/^    }/s/r debug sleep \(.*\)/after [expr {\1 * 1000}]/
# Three percentiles are always reported. This pattern would capture them all, and the test would compare texts instead of numbers.
/test .latencystats: measure latency/,/^        }/s/p50=(.+\\..+)/p50=(\\[0-9.]+)/
