//! The text below the options in `--help` and on man pages, mostly examples.
//!
//! An indented line has at most 78 characters, so that an 80-column terminal does not wrap it and
//! it can be pasted; a test checks this. Prose has no line breaks, because clap wraps it.

pub(super) const START: &str = r"Examples:
  quartet start --data /var/lib/quartet
      Start a single-node cluster.

  quartet start --data /var/lib/quartet --listen 10.0.0.1 \
      --cluster-secret-file /etc/quartet/secret --bootstrap-expect 3 \
      --requirepass-file /etc/quartet/password \
      --join 10.0.0.1:7201,10.0.0.2:7201,10.0.0.3:7201
      Bootstrap a three-node cluster: run this on each machine, with its own
      --listen. Additional nodes, and nodes with a new disk, join with the
      same options.

  quartet start --data /var/lib/quartet --listen 10.0.0.4 \
      --cluster-secret-file /etc/quartet/secret --join 10.0.0.1:7201 \
      --requirepass-file /etc/quartet/password
      Add a node to that cluster.

Options can also be set in a --config file or in environment variables: --peer-port is QUARTET_PEER_PORT. The client password and the cluster secret are read from files, or from QUARTET_REQUIREPASS and QUARTET_CLUSTER_SECRET.";

pub(super) const DEV: &str = "Examples:
  quartet dev
      Run three nodes with their data in ./quartet-dev. Ctrl-C stops them,
      and the data is kept.
  quartet dev --nodes 5 --data /tmp/five --port 8001 --json
      Run five nodes, and print one line of JSON when they are ready.
  quartet dev --detach
      Run in the background; `quartet dev --stop` stops the cluster.

With --port P, node i listens for RESP on port P+i-1, for HTTP on P+100+i-1, and for peers on P+200+i-1.";

pub(super) const CERTS: &str = "Examples:
  quartet certs tls --host db1.example db2.example 10.0.0.3
      Create tls/ca.crt if it does not exist, and one certificate for the nodes.
      Start them with --tls-cert tls/node.crt --tls-key tls/node.key.
  quartet certs tls --user shop
      Create a client certificate that logs in as the user shop, on nodes with
      --tls-client-ca tls/ca.crt.

Running the command again renews the certificates with the same CA. Anyone who can read ca.key can issue certificates, so do not copy it to the nodes.";

pub(super) const USERS: &str = "Examples:
  quartet users list > users.acl
  quartet users apply users.acl --dry-run
  quartet users apply users.acl

A line of the file looks like this:
  user shop on >sesame ~cart:* +@all -@dangerous";

pub(super) const REBUILD: &str = "Use this when a node cannot start because its write-ahead log is damaged or missing. A damaged snapshot needs no command, and a node with the only replica of a shard cannot be rebuilt. The contents of the data directory are moved to a subdirectory damaged-<time>, not deleted. The files that identify the node and its cluster stay in place.

After the next start, the node does not participate until it has received each shard's state from other nodes, so a majority of each shard's other replicas must be running. Causal and eventual writes that only this node held are lost.";

pub(super) const FAULT: &str = "Examples, with `quartet dev` running:
  quartet fault cut 1 2           cut the link between nodes 1 and 2
  quartet fault oneway 1 2        drop messages from node 1 to node 2 only
  quartet fault isolate 3         cut all links of node 3
  quartet fault delay 10          add 10 ms in each direction to all links
  quartet fault delay 10 1 2      the same, only between nodes 1 and 2
  quartet fault pause 2 --for 5s  pause node 2 for 5 seconds
  quartet fault                   list the faults that each node reports
  quartet fault heal 1 2          restore that link
  quartet fault heal              restore all links

Clients can still connect to every node. Any node that is not paused accepts the command, even an isolated one. The command returns once every affected node has applied the change.";

pub(super) const RUN: &str = "Each line is one request. Spaces around , and ::: are ignored:
  1, 1, color ::: red     set, linearizable
  3, 2, color             get, causal
  2, 3, color             delete, sequential
  sleep 500ms             wait before this client's next line
The first number is the level: 1 linearizable, 2 sequential, 3 causal, 4 eventual. The second is the operation: 1 set, 2 get, 3 delete. Names work too: causal, get, color. The exit code is 0 if every request succeeded.

Examples:
  quartet run alice.txt bob.txt
      Run two concurrent sessions, the first on node 1, the second on node 2.
  quartet run --json --pin alice.txt | jq .
      Print one JSON object per line, then the report, and never fail over to
      another node.
  quartet run --record seen.jsonl alice.txt bob.txt; quartet check seen.jsonl
      Record the operations and check their consistency.
  quartet run '1, 1, color ::: red' '4, 2, color'
      Send requests from the command line in one session.
  quartet run --each '4, 2, color'
      Send this request from one client on each node. With files, each
      client sends it after its last line.";

pub(super) const CART: &str = "Examples:
  quartet cart login alice
  quartet cart put 'two apples'
  quartet cart get
  quartet cart remove 'two apples'
  quartet cart finalize
  quartet cart logout
  quartet cart
      Read commands from stdin: login alice, put two apples, get …

The login and the session token are stored in the --state file.";

pub(super) const GET: &str = "Examples:
  quartet get greeting
  quartet get --consistency sequential greeting
      Read from any replica that has caught up with the session.
  quartet get --consistency 'linearizable;50ms, sequential' --meta greeting
      Read the latest value if a quorum replies within 50 ms, otherwise a
      replica's value. The achieved level is printed to stderr.
  quartet get --consistency sequential --session TOKEN greeting
      Read a value no older than what that session wrote or read.
      `quartet put --meta …` prints the token.";

pub(super) const KEYS: &str = "Examples:
  quartet keys
      List all keys, in no particular order.
  quartet keys user:
      List the keys with the prefix user:
  quartet keys 'user:*:name'
      Match a pattern: * is any text, ? one character, [ab] a or b.
  quartet get --prefix user:
      Print keys and values; `quartet del --prefix user:` deletes them.
  quartet get $'caf\\xe9'
      Read a binary key, in the shell quoting that a terminal shows.";

pub(super) const PUT: &str = "Examples:
  quartet put greeting hello
  quartet put --ttl 10m session:42 active
  quartet put picture - < cat.jpg
  quartet put dashes -- --value-that-begins-with-them";

pub(super) const CONFLICTS: &str = "Examples:
  quartet conflicts lock
      List causal and eventual writes that were acknowledged but superseded.
      A strong write wins; otherwise the newest write does.
  quartet conflicts --consistency eventual --json lock
      Print the nearest replica's conflict records as JSON.
  quartet conflicts --all --skip-routine
      Print every lost write and value as complete commands, oldest first.";

pub(super) const MIGRATE: &str = "Examples:
  quartet migrate check redis://old:6379
      Report what would not work. This changes nothing.
  quartet migrate follow redis://old:6379
      Copy the data and follow its changes. Keep this running.
  quartet migrate verify redis://old:6379
      Compare both sides.
  quartet migrate finish redis://old:6379
      Make the source reject writes, and open the cluster for them.

Every command can be interrupted and run again.";

pub(super) const EXPORT: &str = "Examples:
  quartet export --output all.jsonl
      Export all databases and function libraries for `quartet import`. Each
      key is one line, and a large collection is several.
  set -o pipefail; quartet export user: order: | gzip > some.jsonl.gz
      Export the keys with these prefixes. pipefail exposes a failure.
  quartet export | jq -r 'select(.type == \"hash\") | .key'
      List the keys of all hashes.
  quartet export --rdb --for valkey-9.1 > dump.rdb
      Write a file that Valkey loads.

An export has the data of one point in time. If the user may not take a backup, JSON lines have each key as of a different time.";

pub(super) const IMPORT: &str = "Examples:
  quartet import all.jsonl
      Import the output of `quartet export`.
  set -o pipefail; zcat some.jsonl.gz | quartet import --keep-existing
      Import from stdin, and keep existing keys.
  quartet import /var/lib/redis/dump.rdb
      Import all databases and function libraries of an RDB file.
  quartet import /var/lib/redis/appendonlydir --db 3 --into-db 5
      Import database 3 of an AOF into database 5.
  quartet import --from-redis redis://localhost:6379
      Import all keys of a running Redis or Valkey server.

Existing keys are replaced, each atomically. Anything that cannot be imported is listed at the end. The exit code is then 2 for invalid input, or 3 for data that Quartet does not support. After a failure, run the same import again.";

pub(super) const CAS: &str = "Examples:
  quartet cas lock free taken
  quartet cas --absent lock taken";

pub(super) const WATCH: &str = "Examples:
  quartet watch config/
      Print changes from now on. The watch continues through failovers.
  quartet watch config/ --initial
      Print the existing keys, then a `synced` line, then all changes.
  quartet watch config/ --after 1800000000000-4294967295
      Resume after an earlier line. Exits with 3 if that is too old.";

pub(super) const LOCK: &str = "Examples:
  quartet lock migration -- ./migrate.sh
      Wait for the lock, run the script, and exit with its exit code.
  quartet lock report --wait 0 -- ./report.sh
      Run the script only if no other holder is running.
  quartet lock leader --owner web-1 -- ./scheduler
      Elect a leader. `quartet watch leader --exact --initial` shows it.

If the lock cannot be renewed, the command and its descendants get SIGTERM, and then SIGKILL before the lock can expire.";

pub(super) const WAIT: &str = "Examples:
  quartet wait
      Wait until every running node has a leader for every shard.
  quartet wait --settled
      After `quartet fault heal`, also wait until the writes from both sides
      of the partition have reached all replicas.";

pub(super) const DRAIN: &str = "Examples:
  quartet drain 3
      Return when node 3 has no replicas and can stay offline.
  quartet drain 3 --undo";

pub(super) const LEAVE: &str = "Examples:
  quartet leave 3
      Drain node 3 and remove it; its process exits.
  quartet leave quartet-2 --dry-run
      Check whether the node with this host name can leave.
  quartet leave 3 --force
      Remove node 3 after it was lost with its disk.";

pub(super) const SETTINGS: &str = "Examples:
  quartet settings
  quartet settings --replicas 5
      Add replicas in the background; `quartet plan` shows the moves.
  quartet settings --replace-after 30m";

pub(super) const RECOVER: &str = "Without --force, the command only reports what would be lost (exit 3).

Examples:
  quartet recover
  quartet recover --force
      Recover every group without a quorum from the surviving nodes.
  quartet recover shard 3 7 --force

Try to bring the lost nodes back first: one more node may restore the quorum without data loss.";

pub(super) const BACKUP: &str = "Examples:
  quartet backup /backups --keep 7
      Create a backup and print its directory. Shards that are unchanged
      since the previous backup use no additional space.
  quartet backup /backups --verify
  AWS_ACCESS_KEY_ID=… AWS_SECRET_ACCESS_KEY=… quartet backup s3://my-bucket/shop

A backup includes cluster settings, functions, the request IDs of idempotent writes, and each key's recent conflict records. Causal and eventual writes that were unresolved at the time of the backup are omitted and counted.";

pub(super) const RESTORE: &str = "Examples:
  quartet restore /backups --data d1 && quartet start --data d1
  quartet restore old-1 old-2 old-3 --data d1 --without-prefix log:

The new cluster has a new ID and one node. Add more nodes with --join. Session tokens from the old cluster are rejected.";

pub(super) const TRACE: &str = "Examples:
  quartet trace --for 10s > trace.log
      Meanwhile, write keys, cut links or kill a node in another terminal.

https://bestchai.bitbucket.io/shiviz/ visualizes the log, with a line for each node and an arrow for each message. Announcements, heartbeats and values are omitted.";

pub(super) const COMPLETIONS: &str = "Examples:
  source <(quartet completions bash)                      bash, this shell
  quartet completions bash \\
    > ~/.local/share/bash-completion/completions/quartet  bash, permanently
  quartet completions zsh > \"${fpath[1]}/_quartet\"        zsh
  quartet completions fish > ~/.config/fish/completions/quartet.fish";

pub(super) const MAN: &str = "Examples:
  quartet man | man -l -
      Show the main page.
  quartet man get | man -l -
      Show the page of one command.
  quartet man --to /usr/local/share/man/man1
      Install all pages: quartet.1, quartet-get.1 …";

pub(super) const BENCH: &str = "Examples:
  quartet bench
      Half reads and half writes over 64 connections, as fast as possible.
  quartet bench --load b --consistency eventual --html report.html
  quartet bench --load get --rate 5000
      5,000 requests per second. Latency counts from each request's scheduled
      time.
  quartet bench --store redis --at 127.0.0.1:6379
  quartet bench --store etcd --at 127.0.0.1:2379,127.0.0.1:22379
  quartet bench failover --kill-pid 4242
      Kills a node during writes, then reports the pause and any lost writes.

The benchmark overwrites keys from key:000000000000 upward and does not delete them. Compare only results from the same machine, measured in alternation.";

#[cfg(test)]
mod tests {
    use crate::arguments::Arguments;
    use clap::{Command, CommandFactory};

    /// Collects a command and all its subcommands.
    fn all(command: &Command, found: &mut Vec<Command>) {
        found.push(command.clone());
        for below in command.get_subcommands() {
            all(below, found);
        }
    }

    #[test]
    fn no_example_wraps_on_an_80_column_terminal() {
        let mut commands = Vec::new();
        let mut root = Arguments::command();
        root.build();
        all(&root, &mut commands);
        assert!(commands.len() > 15);
        for command in commands {
            let Some(below) = command.get_after_help().map(ToString::to_string) else { continue };
            let name = command.get_name().to_owned();
            for width in [80, 100] {
                let help = command.clone().term_width(width).render_long_help().to_string();
                for line in below.lines().filter(|line| line.starts_with(' ')) {
                    assert!(
                        help.lines().any(|shown| shown == line),
                        "{name} at {width}: {line:?} in\n{help}"
                    );
                }
            }
        }
    }
}
