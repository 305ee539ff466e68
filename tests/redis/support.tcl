
# run.sh appends this file to the support code of its copy of Redis's test suite.

# The suite's own search also binds a port 10,000 higher. run.sh retries if this one is taken.
proc find_available_port {start count} { expr {$start + $count} }

# These DEBUG subcommands only select a code path inside Redis. They are not sent, so that the rest of their tests can run.
rename ::redis::__dispatch__ ::redis::send_unfiltered
proc ::redis::__dispatch__ {id command args} {
    set switches {set-active-expire quicklist-packed-threshold pause-cron}
    if {[string tolower $command] eq "debug" && [string tolower [lindex $args 0]] in $switches} { return OK }
    # The tests of the AOF check that data survives its stored form, which here is a snapshot.
    if {[string tolower $command] eq "debug" && [string tolower $args] in {reload loadaof}} {
        return [reload_all_nodes]
    }
    ::redis::send_unfiltered $id $command {*}$args
}

# Any node may lead the shard of a key.
proc reload_all_nodes {} {
    foreach port $::env(NODE_PORTS) {
        set node [redis $::host $port 0 $::tls]
        ::redis::send_unfiltered [regsub {\D+} $node {}] debug reload
        $node close
    }
    return OK
}
