//! The text below the options in `--help` and on man pages, mostly examples.
//!
//! A line that begins with blanks has at most 78 letters. So a terminal of 80 columns does not
//! break it, and a person can paste it; a test checks this. Prose has no line breaks of its own,
//! because it is wrapped for each reader.

pub(super) const START: &str = r"Examples:
  quartet start --data /var/lib/quartet
      A cluster of one node.

  quartet start --data /var/lib/quartet --listen 10.0.0.1 \
      --cluster-secret-file /etc/quartet/secret --bootstrap-expect 3 \
      --join 10.0.0.1:7201,10.0.0.2:7201,10.0.0.3:7201
      The same on each of three machines, with its own --listen: a cluster
      of three, once they have found each other. Further nodes, and nodes
      with a new disk, join it with the same options.

  quartet start --data /var/lib/quartet --listen 10.0.0.4 \
      --cluster-secret-file /etc/quartet/secret --join 10.0.0.1:7201
      One more node for that cluster.

The password for clients and the secret for peers come from files or from QUARTET_REQUIREPASS and QUARTET_CLUSTER_SECRET.";

pub(super) const DEV: &str = "Examples:
  quartet dev
      Three nodes; data below ./quartet-dev. Ctrl-C stops them; started
      again, the data is there.
  quartet dev --nodes 5 --data /tmp/five --port 8001 --json
      Five nodes; one line of JSON on stdout once they serve.
  quartet dev --detach
      Returns when the cluster serves; `quartet dev --stop` stops it.

Node i of a cluster at port P speaks RESP at P+i-1, HTTP at P+100+i-1, and to its peers at P+200+i-1.";

pub(super) const REBUILD: &str = "For a node that refuses to start because its log or a snapshot is damaged or gone. What is in the folder is set aside into a folder damaged-<time> inside it and not deleted; the files identity, founder, founding and folder stay.

After the next start the node takes no part in anything until it has the state of each shard from the others, so a majority of each shard's other replicas must run. What only this node had is lost: writes below sequential that it had answered and nobody else had yet.";

pub(super) const FAULT: &str = "Examples, with `quartet dev` running:
  quartet fault cut 1 2           nodes 1 and 2 do not hear each other
  quartet fault oneway 1 2        what node 1 says to node 2 is lost;
                                  the other way flows
  quartet fault isolate 3         node 3 and all others do not hear each other
  quartet fault delay 10          what nodes say to each other takes 10 ms
                                  longer, each way
  quartet fault delay 10 1 2      the same between nodes 1 and 2 alone
  quartet fault pause 2 --for 5s  node 2 stands still, then goes on by itself
  quartet fault                   what is cut and slow now, as each node knows
  quartet fault heal 1 2          that link is whole again
  quartet fault heal              everything is whole again

Clients still reach every node. Any node that is not paused takes the command, also one that is cut off. It ends when every node that it concerns has it: the fault is there, or healed, from then on.";

pub(super) const RUN: &str = "Lines, one request each; blanks round , and ::: mean nothing:
  1, 1, color ::: red     set, linearizable
  3, 2, color             get, causal
  2, 3, color             delete, sequential
  sleep 500ms             this client's next line waits
The first number is the level: 1 linearizable, 2 sequential, 3 causal, 4 eventual; the second: 1 set, 2 get, 3 delete. Words do as well: causal, get, color.

Examples:
  quartet run alice.txt bob.txt
      Two sessions at once, alice's at node 1 and bob's at node 2.
  quartet run --json --pin alice.txt | jq .
      One object a line, and the report last; alice takes her node's word
      for everything.
  quartet run --record seen.jsonl alice.txt bob.txt; quartet check seen.jsonl
      Judges whether a correct store could have answered so.
  quartet run '1, 1, color ::: red' '4, 2, color'
      Single requests, one session.
  quartet run --each '4, 2, color'
      One client at each node sends this line. With files, each of them
      sends it at its end.";

pub(super) const CART: &str = "Examples:
  quartet cart login alice
  quartet cart put 'two apples'
  quartet cart get
  quartet cart remove 'two apples'
  quartet cart finalize
  quartet cart logout
  quartet cart
      Reads such lines from stdin: login alice, put two apples, get …

Who is logged in and what the session has seen is kept in the file that --state names.";

pub(super) const GET: &str = "Examples:
  quartet get greeting
  quartet get --consistency sequential greeting
      From any replica that is not behind the session.
  quartet get --consistency 'linearizable;50ms, sequential' --meta greeting
      The newest value if a majority can be asked within 50 ms, else what a
      replica has; stderr says which.
  quartet get --consistency sequential --session TOKEN greeting
      Not older than what the session with this token wrote or saw:
      `quartet put --meta …` says the token.";

pub(super) const KEYS: &str = "Examples:
  quartet keys
      All keys, in no order.
  quartet keys user:
      Those that begin with user:
  quartet keys 'user:*:name'
      Those that match: * any letters, ? one, [ab] one of these.
  quartet get --prefix user:
      Keys with their values; `quartet del --prefix user:` deletes them.
  quartet get $'caf\\xe9'
      A key that is no text, as the shell writes it and a terminal shows it.";

pub(super) const PUT: &str = "Examples:
  quartet put greeting hello
  quartet put --ttl 10m session:42 active
  quartet put picture - < cat.jpg
  quartet put dashes -- --value-that-begins-with-them";

pub(super) const CONFLICTS: &str = "Examples:
  quartet conflicts lock
      What was taken at causal or eventual and was not applied: strong writes
      win, and then the newest.
  quartet conflicts --consistency eventual --json lock
      What the node at hand knows, for programs.";

pub(super) const EXPORT: &str = "Examples:
  quartet export > all.jsonl
      All databases and function libraries: a line for each key, a few for a
      large collection. `quartet import` reads them.
  set -o pipefail; quartet export user: order: | gzip > some.jsonl.gz
      The keys with these prefixes. Without pipefail, a failure is hidden.
  quartet export | jq -r 'select(.type == \"hash\") | .key'
      The names of all hashes.

An export is no snapshot: each key is read at its own moment.";

pub(super) const IMPORT: &str = "Examples:
  quartet import all.jsonl
      What `quartet export` wrote.
  set -o pipefail; zcat some.jsonl.gz | quartet import --keep-existing
      The same from stdin; keys that are there stay as they are.
  quartet import /var/lib/redis/dump.rdb
      All databases and function libraries of a file that SAVE or BGSAVE wrote.
  quartet import /var/lib/redis/appendonlydir --db 3 --into-db 5
      Database 3 of an AOF, into database 5.
  quartet import --from-redis redis://localhost:6379
      All keys of a running Redis or Valkey.

A key that is there is replaced. What cannot be taken is listed at the end, and the exit code is not 0 then: 2 if a line or the file is wrong, 3 if Quartet has no place for something. After a failure make the same import again.";

pub(super) const CAS: &str = "Examples:
  quartet cas lock free taken
  quartet cas --absent lock taken";

pub(super) const WAIT: &str = "Examples:
  quartet wait
      Until every node that runs knows a leader of every shard.
  quartet wait --settled
      After `quartet fault heal`: also until both sides have what was written
      on the other.";

pub(super) const DRAIN: &str = "Examples:
  quartet drain 3
      Returns when node 3 has no replicas; then it can be stopped for long.
  quartet drain 3 --undo";

pub(super) const LEAVE: &str = "Examples:
  quartet leave 3
      Drains node 3 and removes it; its process ends.
  quartet leave quartet-2 --dry-run
      Checks whether the node with this host name can leave.
  quartet leave 3 --force
      Node 3 is lost with its disk.";

pub(super) const SETTINGS: &str = "Examples:
  quartet settings
  quartet settings --replicas 5
      Replicas are added in the background; `quartet plan` shows them.
  quartet settings --replace-after 30m";

pub(super) const RECOVER: &str = "Without --force it says what would be lost, and changes nothing (exit 3).

Examples:
  quartet recover
  quartet recover --force
      All that has lost its majority goes on from the nodes that are left.
  quartet recover shard 3 7 --force

First try everything to get the nodes back: one more of them may be enough, and then nothing is lost.";

pub(super) const BACKUP: &str = "Examples:
  quartet backup /backups --keep 7
      Prints the folder of the new backup. Shards that have not changed since
      the one before take no more space.
  quartet backup /backups --verify
  AWS_ACCESS_KEY_ID=… AWS_SECRET_ACCESS_KEY=… quartet backup s3://my-bucket/shop

Cluster settings, functions, numbered writes and the conflict log are in it too. Writes at causal or eventual that were not resolved at that time are left out and counted.";

pub(super) const RESTORE: &str = "Example:
  quartet restore /backups --data d1 && quartet start --data d1

The new cluster has an id of its own and one node. Others join it with --join. Session tokens of the old cluster are refused.";

pub(super) const TRACE: &str = "Examples:
  quartet trace --for 10s > trace.log
      Meanwhile another terminal writes, cuts links, or kills a node.

https://bestchai.bitbucket.io/shiviz/ draws the log: a line for each node, and an arrow for each message. Announcements and heartbeats are left out, and so are values.";

pub(super) const COMPLETIONS: &str = "Examples:
  source <(quartet completions bash)                      bash, this shell
  quartet completions bash \\
      > ~/.local/share/bash-completion/completions/quartet     bash, for good
  quartet completions zsh > \"${fpath[1]}/_quartet\"         zsh
  quartet completions fish > ~/.config/fish/completions/quartet.fish";

pub(super) const MAN: &str = "Examples:
  quartet man | man -l -
      Shows the page of the program.
  quartet man get | man -l -
      That of one command.
  quartet man --to /usr/local/share/man/man1
      Writes all of them: quartet.1, quartet-get.1 …";

pub(super) const BENCH: &str = "Examples:
  quartet bench
      Half reads and half writes, as fast as 64 connections get answers.
  quartet bench --load b --consistency eventual --html report.html
  quartet bench --load get --rate 5000
      5,000 requests a second, whatever the answers take. A latency counts from
      the moment at which the request was due.
  quartet bench --store redis --at 127.0.0.1:6379
  quartet bench --store etcd --at 127.0.0.1:2379,127.0.0.1:22379

It writes keys from key:000000000000 on, and leaves them there. Compare only figures of one machine and one hour, in turns.";

#[cfg(test)]
mod tests {
    use crate::arguments::Arguments;
    use clap::{Command, CommandFactory};

    /// Every command with all below it.
    fn all(command: &Command, found: &mut Vec<Command>) {
        found.push(command.clone());
        command.get_subcommands().for_each(|below| all(below, found));
    }

    #[test]
    fn no_example_is_broken_on_a_terminal_of_80_columns() {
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
