//! Rows of the commands that manage users, which the frontend executes.

use super::{AclCommand, Family, Row, ServerCommand};

const ADMIN: &[&str] = &["admin", "noscript", "loading", "stale"];
const ANY_USER: &[&str] = &["noscript", "loading", "stale"];

pub(super) const ROWS: &[Row] = &[
    Row::new("acl", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "server",
        "6.0.0",
        "Manages the cluster's users.",
    ),
    Row::new("acl|cat", -2, ANY_USER, Family::Acl(AclCommand::Cat))
        .docs("server", "6.0.0", "Lists the ACL categories, or the commands of one.")
        .syntax("[category]")
        .acl(&[]),
    Row::new("acl|deluser", -3, ADMIN, Family::Acl(AclCommand::DelUser))
        .docs("server", "6.0.0", "Deletes users and closes their connections on all nodes.")
        .syntax("username..."),
    Row::new("acl|dryrun", -4, ADMIN, Family::Acl(AclCommand::DryRun))
        .docs("server", "7.0.0", "Checks whether a user may run a command, without running it.")
        .syntax("username command [argument...]"),
    Row::new("acl|genpass", -2, ANY_USER, Family::Acl(AclCommand::GenPass))
        .docs("server", "6.0.0", "Generates a random password.")
        .syntax("[bits]")
        .acl(&[]),
    Row::new("acl|getuser", 3, ADMIN, Family::Acl(AclCommand::GetUser))
        .docs("server", "6.0.0", "Returns a user's rules.")
        .syntax("username"),
    Row::new("acl|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help))
        .docs("server", "6.0.0", "Lists the subcommands.")
        .acl(&[]),
    Row::new("acl|list", 2, ADMIN, Family::Acl(AclCommand::List)).docs(
        "server",
        "6.0.0",
        "Lists the users in the format of an ACL file.",
    ),
    Row::new("acl|load", 2, ADMIN, Family::Acl(AclCommand::Load)).docs(
        "server",
        "6.0.0",
        "Returns an error: use `quartet users apply`.",
    ),
    Row::new("acl|log", -2, ADMIN, Family::Acl(AclCommand::Log))
        .docs("server", "6.0.0", "Lists or clears this node's recent denials and failed logins.")
        .syntax("[count | RESET]"),
    Row::new("acl|save", 2, ADMIN, Family::Acl(AclCommand::Save)).docs(
        "server",
        "6.0.0",
        "Returns an error: the cluster already stores its users.",
    ),
    Row::new("acl|setuser", -3, ADMIN, Family::Acl(AclCommand::SetUser))
        .docs("server", "6.0.0", "Creates or changes a user on all nodes.")
        .syntax("username [rule...]"),
    Row::new("acl|users", 2, ADMIN, Family::Acl(AclCommand::Users)).docs(
        "server",
        "6.0.0",
        "Lists the user names.",
    ),
    Row::new("acl|whoami", 2, ANY_USER, Family::Acl(AclCommand::WhoAmI))
        .docs("server", "6.0.0", "Returns this connection's user name.")
        .acl(&[]),
    Row::new("quartet|block", 3, ADMIN, Family::Acl(AclCommand::Block))
        .docs(
            "quartet",
            "quartet",
            "Disables a user on this node only, and closes its connections. Needs no quorum.",
        )
        .syntax("username"),
    Row::new("quartet|unblock", 3, ADMIN, Family::Acl(AclCommand::Unblock))
        .docs("quartet", "quartet", "Undoes `QUARTET BLOCK`.")
        .syntax("username"),
    Row::new("quartet|users", -3, ADMIN, Family::Acl(AclCommand::Apply))
        .docs("quartet", "quartet", "Replaces all users with those in the text of an ACL file.")
        .syntax("text [DRYRUN]"),
];
