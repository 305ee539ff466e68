//! The ways in which data enters a cluster.

use super::cases::{Case, Limit, Words, words};
use super::connect;
use super::content::json_array;
use crate::support::harness::{TestCluster, stderr};
use crate::support::socket::{Socket, first_error};
use crate::support::web;
use proto::limits::{MAX_KEY_BYTES, MAX_SCRIPT_EFFECT_BYTES, MAX_VALUE_BYTES};
use quartet_client::Reply;

/// Runs the command in its arguments. Each word follows as its beginning and a number of `x`.
const SCRIPT: &str = "local words = {}
for at = 1, #ARGV, 2 do words[#words + 1] = ARGV[at] .. string.rep('x', ARGV[at + 1]) end
return redis.call(unpack(words))";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    Resp,
    Multi,
    Script,
    Http,
    HttpTransaction,
    HttpPut,
    Weak,
    Restore,
    RestoreInMulti,
    ImportLines,
    ImportRdb,
}

impl Way {
    /// Whether it can express such a write at all.
    pub(super) fn reaches(self, limit: Limit) -> bool {
        use Limit::{ConsumerName, FieldExpiry, GroupName, Library, StreamEntry};
        match self {
            Way::Resp | Way::Multi | Way::Http | Way::HttpTransaction => true,
            Way::Script => limit != Library,
            Way::HttpPut => limit == Limit::String,
            Way::Weak => !matches!(limit, FieldExpiry | StreamEntry | GroupName | ConsumerName | Library),
            // A string in a file or payload is written whole, and a later expiry is clamped.
            Way::Restore | Way::RestoreInMulti | Way::ImportLines | Way::ImportRdb => !limit.is_of_redis(),
        }
    }

    /// The largest size that it accepts for a key of this name.
    pub(super) fn edge(self, limit: Limit, name: &str) -> usize {
        match (self, limit) {
            (Way::Weak, Limit::String | Limit::FieldValue) => MAX_VALUE_BYTES,
            (Way::Script, Limit::String | Limit::FieldValue) => {
                let line = if limit == Limit::String { "SET K ?" } else { "HSET K new 1 old ?" };
                let set = proto::commands::parse(
                    &words(line, name, "").into_iter().map(Into::into).collect::<Vec<_>>(),
                );
                MAX_SCRIPT_EFFECT_BYTES - set.unwrap().into_step().unwrap().weight_bytes()
            }
            (Way::ImportRdb, Limit::String) => Limit::EditedString.edge(),
            _ => limit.edge(),
        }
    }

    /// The number of its variants: commands, levels or encodings.
    pub(super) fn variants(self, case: &Case) -> usize {
        match self {
            // The edge of a script depends on the other arguments.
            Way::Script if case.limit == Limit::FieldValue => 1,
            // A listpack has a limit of its own, which is below this edge.
            Way::Restore | Way::RestoreInMulti | Way::ImportRdb if case.limit == Limit::FieldValue => 1,
            Way::Resp | Way::Multi | Way::Script | Way::Http | Way::HttpTransaction => case.writes().len(),
            Way::Weak | Way::Restore | Way::RestoreInMulti | Way::ImportRdb => 2,
            Way::HttpPut | Way::ImportLines => 1,
        }
    }

    /// Makes the write through this node.
    pub(super) fn write(
        self,
        cluster: &TestCluster,
        node: u64,
        case: &Case,
        variant: usize,
    ) -> Result<(), String> {
        let mut socket = connect(&cluster.node(node).resp, "linearizable", case.database);
        let command = || case.writes().swap_remove(variant);
        let other = if case.limit.is_of_redis() { "GET witness" } else { "INCR witness" };
        let http = &cluster.node(node).http;
        let post = |path: &str, body: String| {
            send(http, "POST", &format!("/redis/db/{}{path}", case.database), &body)
        };
        let json = |words: Words| json_array(&words).replace('\n', "\\n");
        let reply = match self {
            Way::Resp => socket.call_words(&command()),
            Way::Multi => in_transaction(&mut socket, other, &command()),
            Way::Script => socket.call_words(&as_script(&command())),
            Way::Weak => {
                socket.ok(&format!("CONSISTENCY {} DEADLINE 80000", ["causal", "eventual"][variant]));
                socket.call_words(&case.writes()[0])
            }
            Way::Restore => socket.call_words(&restore(case, variant == 1)),
            Way::RestoreInMulti => in_transaction(&mut socket, other, &restore(case, variant == 1)),
            Way::Http => return post("", json(command())),
            Way::HttpTransaction => {
                return post("/multi-exec", format!("[{},{}]", json(words(other, "", "")), json(command())));
            }
            Way::HttpPut => return send(http, "PUT", &format!("/kvs/{}", case.key), &case.long),
            Way::ImportLines => {
                return import(cluster, case.content().lines(case.database, &case.key).as_bytes());
            }
            Way::ImportRdb => {
                return import(cluster, &case.content().rdb_file(case.database, &case.key, variant == 1));
            }
        };
        first_error(&reply).map_or(Ok(()), Err)
    }
}

fn in_transaction(socket: &mut Socket, other: &str, command: &[impl AsRef<[u8]>]) -> Reply {
    socket.ok("MULTI");
    Reply::Array(vec![socket.call(other), socket.call_words(command), socket.call("EXEC")])
}

fn as_script(command: &[String]) -> Words {
    let arguments = command.iter().flat_map(|word| {
        let (head, padding) = word.split_at(word.len().min(MAX_KEY_BYTES));
        [head.to_owned(), padding.len().to_string()]
    });
    words("EVAL ? 0", "", SCRIPT).into_iter().chain(arguments).collect()
}

fn restore(case: &Case, is_packed: bool) -> Vec<Vec<u8>> {
    let (head, payload) = match case.limit {
        Limit::Library => ("FUNCTION RESTORE", case.content().payload(false)),
        _ => ("RESTORE K 0", case.content().payload(is_packed)),
    };
    words(head, &case.key, "")
        .into_iter()
        .map(String::into_bytes)
        .chain([payload, b"REPLACE".to_vec()])
        .collect()
}

fn send(at: &str, method: &str, path: &str, body: &str) -> Result<(), String> {
    let headers = [("Deadline", "50s"), ("Content-Type", "application/json")];
    let response = web::request(at, method, path, &headers, body.as_bytes());
    if response.status < 300 && !response.text().contains("\"error\"") {
        Ok(())
    } else {
        Err(response.text())
    }
}

pub(super) fn import(cluster: &TestCluster, file: &[u8]) -> Result<(), String> {
    let path = cluster.dir.path().join("import");
    std::fs::write(&path, file).expect("it can be written");
    let output = cluster.quartet(&["import", path.to_str().expect("UTF-8"), "--deadline", "5m"]);
    if output.status.success() { Ok(()) } else { Err(stderr(&output)) }
}
