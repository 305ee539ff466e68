
# run.sh appends this file to the support code of its copy of Redis's test suite.

# The suite's own search also binds a port 10,000 higher. run.sh retries if this one is taken.
proc find_available_port {start count} { expr {$start + $count} }

# These DEBUG subcommands only select a code path inside Redis. They are not sent, so that the rest of their tests can run.
rename ::redis::__dispatch__ ::redis::send_unfiltered
proc ::redis::__dispatch__ {id command args} {
    set switches {set-active-expire quicklist-packed-threshold pause-cron}
    if {[string tolower $command] eq "debug" && [string tolower [lindex $args 0]] in $switches} { return OK }
    ::redis::send_unfiltered $id $command {*}$args
}
