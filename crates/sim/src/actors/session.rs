//! A web server at each node logs users in, updates and renews their sessions, and logs them out.
//!
//! Each session has one writer, which stays at its node and awaits every reply. So the session must
//! end with the last acknowledged value, whatever the levels were, and a linearizable read must
//! return that value.

use super::{Deployment, Launcher};
use crate::clients::call::Call;
use crate::clients::client::{CallError, Client};
use crate::clients::replies::text;
use crate::clients::style::Style;
use crate::runner::expected;
use proto::level::Level;

const INVARIANT: &str = "a session has the value of its last write";

/// A write that was not rejected.
#[derive(Debug)]
struct Write {
    value: Option<String>,
    level: Level,
    is_acknowledged: bool,
}

#[derive(Debug)]
struct Session {
    key: String,
    /// Only the last one can be unacknowledged.
    writes: Vec<Write>,
}

impl Session {
    fn acknowledged(&self) -> Option<&Write> {
        self.writes.iter().rfind(|write| write.is_acknowledged)
    }

    fn may_have(&self, value: &Option<String>) -> bool {
        [self.acknowledged(), self.writes.last()]
            .into_iter()
            .any(|it| it.and_then(|it| it.value.as_ref()) == value.as_ref())
    }

    /// The invariant that a wrong final value violates.
    fn invariant(&self, deployment: Deployment) -> &'static str {
        let has = |is_wanted: fn(Level) -> bool| self.writes.iter().any(|write| is_wanted(write.level));
        let may_have_hint = !deployment.is_fully_replicated && has(|level| level == Level::Eventual);
        match self.acknowledged().map(|write| write.level.is_weak()) {
            Some(true) if has(|level| !level.is_weak()) => expected::WEAK_FOLLOWS_STRONG,
            Some(true) if may_have_hint => expected::HINTS_WIN,
            _ => INVARIANT,
        }
    }
}

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    for node in 0..deployment.nodes {
        let style = Style { changes_nodes: false, ..launcher.style() };
        launcher.world.spawn(node, style, |client| serve(client, deployment));
    }
}

async fn serve(mut client: Client, deployment: Deployment) {
    let mut sessions = Vec::new();
    while client.continues().await {
        let key = deployment.key(format_args!("session:{}", client.unique()));
        sessions.push(visit(&mut client, key).await);
    }
    client.settle().await;
    let found = client.read_settled(sessions.iter().map(|it| Call::new(format!("GET {}", it.key)))).await;
    for (session, found) in sessions.iter().zip(found.iter().map(text)) {
        client.check(session.may_have(&found), session.invariant(deployment), || {
            format!("{session:?} ends as {found:?}")
        });
    }
}

/// The requests of one user, without a pause between them.
async fn visit(client: &mut Client, key: String) -> Session {
    let mut session = Session { key: key.clone(), writes: Vec::new() };
    for _ in 0..client.random.between(1, 3) {
        let level = client.level();
        let value = (session.writes.is_empty() || client.random.chance(3, 4)).then(|| client.unique());
        let call = match &value {
            Some(value) => Call::new(format!("SETEX {key} 86400")).arg(client.value(value)),
            None => Call::new(format!("DEL {key}")),
        };
        let result = client.call(call.at(level)).await;
        if result != Err(CallError::Rejected) {
            session.writes.push(Write { value, level, is_acknowledged: result.is_ok() });
        }
        if result.is_err() {
            return session;
        }
    }
    read_back(client, &session).await;
    session
}

/// Reads or renews a session on the connection of its last write.
async fn read_back(client: &mut Client, session: &Session) {
    let (level, key) = (client.level(), &session.key);
    let is_uniform = session.writes.iter().all(|write| write.level == level);
    let call = Call::new(if is_uniform { format!("GETEX {key} EX 86400") } else { format!("GET {key}") });
    let Ok(found) = client.continue_with(call.at(level)).await.map(|reply| text(&reply)) else { return };
    let explanation = || format!("{session:?} is read as {found:?} at {level:?}");
    let was_written = found.is_none() || session.writes.iter().any(|write| write.value == found);
    client.check(was_written, "a read returns a value that was written", explanation);
    if level == Level::Linearizable {
        let follows_weak = session.acknowledged().is_some_and(|write| write.level.is_weak());
        let invariant = if follows_weak { expected::STRONG_FOLLOWS_WEAK } else { INVARIANT };
        client.check(session.may_have(&found), invariant, explanation);
    }
}
