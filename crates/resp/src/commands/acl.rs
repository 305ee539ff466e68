//! The ACL commands that concern only this node. `user_changes` has those that change the cluster's
//! users.

use crate::connection::Connection;
use crate::connection::dispatch::misrouted;
use crate::lock::locked;
use crate::security::Security;
use bytes::Bytes;
use proto::acl::{Selector, User};
use proto::commands::number::parse_i64;
use proto::commands::{AclCommand, Categories, Row, lookup, resolve, table};
use proto::values::printable::escape;
use proto::values::reply::Reply;

const DEFAULT_LOG_COUNT: usize = 10;
const DEFAULT_PASSWORD_BITS: i64 = 256;
const MAX_PASSWORD_BITS: i64 = 4_096;

/// Runs one of them.
pub(crate) fn run(
    connection: &Connection,
    command: AclCommand,
    row: &Row,
    argv: &[Bytes],
    security: &Security,
) -> Reply {
    let users = security.users.table();
    match (command, &argv[2..]) {
        (AclCommand::WhoAmI, _) => Reply::bulk(connection.user().to_owned()),
        (AclCommand::Users, _) => bulks(users.accounts().map(|account| account.user.name().to_owned())),
        // The list must remain a valid input of `quartet users apply`.
        (AclCommand::List, _) => {
            let stored = users.accounts().filter(|account| !security.users.is_fixed(account.user.name()));
            bulks(stored.map(|account| security.users.unblocked(&users, account).line()))
        }
        (AclCommand::GetUser, [name]) => {
            users.get(name).map_or(Reply::Nil, |account| describe(&security.users.unblocked(&users, account)))
        }
        (AclCommand::Cat, []) => bulks(Categories::all().names().map(|name| &name[1..])),
        (AclCommand::Cat, [name]) => match Categories::named(name) {
            Some(category) => {
                bulks(table().iter().filter(|row| row.categories().intersects(category)).map(|row| row.name))
            }
            None => Reply::error(format!("ERR Unknown category '{}'", shown(name))),
        },
        (AclCommand::GenPass, []) => generate_password(&*security.host, Some(DEFAULT_PASSWORD_BITS)),
        (AclCommand::GenPass, [bits]) => generate_password(&*security.host, parse_i64(bits)),
        (AclCommand::Log, []) => {
            locked(&security.users.log).reply(security.host.wall_ms(), DEFAULT_LOG_COUNT)
        }
        (AclCommand::Log, [word]) if word.eq_ignore_ascii_case(b"reset") => {
            locked(&security.users.log).reset();
            Reply::OK
        }
        (AclCommand::Log, [count]) => match parse_i64(count) {
            Some(count) => locked(&security.users.log)
                .reply(security.host.wall_ms(), usize::try_from(count).unwrap_or(0)),
            None => Reply::error("ERR value is not an integer or out of range"),
        },
        (AclCommand::DryRun, [name, words @ ..]) => match (users.get(name), resolve(words)) {
            (None, _) => Reply::error(format!("ERR User '{}' not found", shown(name))),
            (_, Err(_)) if lookup(&words[0]).is_none() => {
                Reply::error(format!("ERR Command '{}' not found", shown(&words[0])))
            }
            (_, Err(error)) => error,
            (Some(account), Ok(row)) => {
                match account.user.rights.check(row, words, connection.session().database) {
                    Ok(()) => Reply::OK,
                    Err(denial) => Reply::bulk(denial.message(account.user.name())),
                }
            }
        },
        (AclCommand::Block | AclCommand::Unblock, [name]) => match users.get(name).map(|it| it.user.name()) {
            None => Reply::error(format!("ERR User '{}' not found", shown(name))),
            Some(name)
                if command == AclCommand::Block
                    && (security.users.is_fixed(name) || name == connection.user()) =>
            {
                Reply::error(format!("ERR blocking '{name}' could lock you out of this node"))
            }
            Some(name) => Reply::Int(security.users.set_blocked(name, command == AclCommand::Block).into()),
        },
        (AclCommand::Load, _) => {
            Reply::error("ERR nodes read no ACL file; load one with `quartet users apply FILE`")
        }
        (AclCommand::Save, _) => Reply::error(
            "ERR there is no ACL file: the cluster has already stored its users; `quartet users list` prints a file for `quartet users apply`",
        ),
        (AclCommand::SetUser | AclCommand::DelUser | AclCommand::Apply, _) => misrouted(row),
        _ => Reply::error(format!(
            "ERR unknown subcommand or wrong number of arguments for '{}'. Try ACL HELP.",
            shown(&argv[1])
        )),
    }
}

fn shown(word: &[u8]) -> String {
    escape(&String::from_utf8_lossy(&word[..word.len().min(128)])).into_owned()
}

fn bulks<T: Into<Bytes>>(words: impl Iterator<Item = T>) -> Reply {
    Reply::Array(words.map(Reply::bulk).collect())
}

/// The reply of ACL GETUSER. `databases` and `level` are present only if the user has such a rule.
fn describe(user: &User) -> Reply {
    let field = |name: &'static str, value: Reply| (Reply::bulk(name), value);
    let permissions = |selector: &Selector| {
        let mut fields = vec![
            field("commands", Reply::bulk(selector.command_rules().join(" "))),
            field("keys", Reply::bulk(selector.key_rules().join(" "))),
            field("channels", Reply::bulk(selector.channel_rules().join(" "))),
        ];
        fields.extend(selector.database_rule().map(|rule| field("databases", Reply::bulk(rule))));
        fields
    };
    let (root, others) = user.rights.selectors();
    let mut fields = vec![
        field("flags", Reply::Set(user.flags().map(Reply::bulk).collect())),
        field("passwords", bulks(user.password_hashes())),
    ];
    fields.extend(permissions(root));
    fields.push(field(
        "selectors",
        Reply::Array(others.iter().map(|other| Reply::Map(permissions(other))).collect()),
    ));
    fields.extend(user.level.map(|ladder| field("level", Reply::bulk(ladder.to_string()))));
    Reply::Map(fields)
}

fn generate_password(host: &dyn crate::Host, bits: Option<i64>) -> Reply {
    let Some(bits @ 1..=MAX_PASSWORD_BITS) = bits else {
        return Reply::error(format!(
            "ERR ACL GENPASS argument must be the number of bits, from 1 to {MAX_PASSWORD_BITS}"
        ));
    };
    let random: [u8; MAX_PASSWORD_BITS as usize / 8] = host.random();
    let needed = &random[..(bits as usize).div_ceil(8)];
    let mut digits: String = needed.iter().map(|byte| format!("{byte:02x}")).collect();
    digits.truncate((bits as usize).div_ceil(4));
    Reply::bulk(digits)
}
