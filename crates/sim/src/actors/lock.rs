//! Workers compete for a lock that expires. A Lua script releases it, if its holder still has it.
//!
//! No two workers may hold the lock at the same true time, and each holder must get a higher
//! fencing token than those before it. A lock that was abandoned must expire.

use super::{Deployment, Launcher};
use crate::clients::call::Call;
use crate::clients::client::Client;
use crate::clients::replies::number;
use crate::world::schedule::{Instant, MILLISECOND};
use proto::values::reply::Reply;
use std::cell::Cell;
use std::rc::Rc;

const INVARIANT: &str = "a lock has one holder at a time";
const WORKERS: usize = 3;
const TTL_MS: u64 = 1_000;
/// The nodes accept clocks that differ by this much, so a holder does not rely on the end of the
/// lock's time.
const SKEW_MS: u64 = 500;

const RELEASE: &str = "
    if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end
    return 0";

/// The resource that the lock protects.
#[derive(Default)]
struct Resource {
    held_until: Cell<Instant>,
    fencing_token: Cell<i64>,
}

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    let resource = Rc::new(Resource::default());
    for _ in 0..WORKERS {
        let style = launcher.style();
        launcher.spawn(style, |client| work(client, deployment, resource.clone()));
    }
}

async fn work(mut client: Client, deployment: Deployment, resource: Rc<Resource>) {
    let lock = deployment.key("lock");
    while client.continues().await {
        let name = client.unique();
        let valid_until = client.now().after((TTL_MS - SKEW_MS) * MILLISECOND);
        let result = client.call(Call::new(format!("SET {lock} {name} NX PX {TTL_MS}"))).await;
        if matches!(result, Ok(Reply::Nil) | Err(_)) || client.now() >= valid_until {
            continue;
        }
        let other = resource.held_until.replace(valid_until);
        client.check(other <= client.now(), INVARIANT, || {
            format!("{name} got a lock that is held until {other}")
        });
        let token = client.call(Call::new("INCR").arg(deployment.key("fence"))).await;
        let work_ns = client.random.span(30 * MILLISECOND);
        client.sleep(work_ns).await;
        if client.now() >= valid_until || client.random.chance(1, 30) {
            continue;
        }
        if let Ok(token) = token.map(|reply| number(&reply)) {
            let earlier = resource.fencing_token.replace(token);
            client.check(earlier < token, INVARIANT, || format!("the token {token} follows {earlier}"));
        }
        resource.held_until.set(client.now());
        let released = client.call(Call::script(RELEASE, &[&lock]).arg(name.clone())).await;
        let was_lost = released == Ok(Reply::Int(0)) && client.now() < valid_until;
        client.check(!was_lost, INVARIANT, || format!("{name} has lost the lock before {valid_until}"));
    }
    client.settle().await;
    let ttl_ms = number(&client.read_settled([Call::new(format!("PTTL {lock}"))]).await[0]);
    let expires = ttl_ms != -1 && ttl_ms <= (TTL_MS + SKEW_MS) as i64;
    client.check(expires, "an abandoned lock expires", || format!("PTTL returns {ttl_ms}"));
}
