//! A web server at each node logs users in, updates and renews their sessions, and logs them out.
//!
//! Each session has one writer, which stays at its node and awaits every reply. So the session must
//! end with the last acknowledged value, whatever the levels were, and a linearizable read must
//! return that value. `checkers::contract` knows the exceptions.

use super::document::{Document, Type, verify};
use super::{Deployment, Launcher};
use crate::checkers::contract::steps::{Action, Elements};
use crate::clients::call::Call;
use crate::clients::client::Client;
use crate::clients::replies::number;
use crate::clients::style::Style;
use proto::request::level::Level;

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
        let mut session = Document::new(key, Type::String);
        visit(&mut client, &mut session).await;
        sessions.push(session);
    }
    verify(&mut client, &sessions).await;
}

/// The requests of one user, without a pause between them. They end at the first error.
async fn visit(client: &mut Client, session: &mut Document) -> Option<()> {
    // An absent session is read as 0.
    let mut values = vec![0];
    for nth in 0..client.random.between(1, 3) {
        let level = client.level();
        let value = client.random.between(1, 1 << 40) as i64;
        let (action, call) = if nth == 0 || client.random.chance(3, 4) {
            values.push(value);
            let call = Call::new(format!("SETEX {} 86400", session.key()));
            (Action::Set(value, Some(1)), call.arg(client.value(&value.to_string())))
        } else {
            (Action::Delete, session.command(&Action::Delete))
        };
        session.send(client, action, call.at(level)).await?;
    }
    let level = client.level();
    let renews = client.random.chance(1, 2);
    let action = if renews { Action::Renew(2) } else { Action::Read(Elements::new()) };
    let call = session.command(&action).at(level);
    let found = if renews || level == Level::Linearizable {
        number(&session.send(client, action, call).await?)
    } else {
        number(&client.continue_with(call).await.ok()?)
    };
    client.check(values.contains(&found), "a read returns a value that was written", || {
        format!("{} is read as {found} at {level:?}", session.key())
    });
    Some(())
}
