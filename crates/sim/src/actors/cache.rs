//! An editor changes pages and announces each change. Readers keep the pages in a client-side cache
//! (`CLIENT TRACKING`), and subscribe to the announcements.
//!
//! Once the cluster has converged, every page that is still cached must be current. An announcement
//! may be lost, but must not arrive twice.

use super::{Deployment, Launcher};
use crate::clients::call::Call;
use crate::clients::client::{CallResult, Client};
use crate::clients::replies::{elements, text, texts};
use crate::clients::style::Style;
use crate::world::schedule::SECOND;
use proto::values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet};

const PAGES: u64 = 30;
const READERS: usize = 2;

#[derive(Default)]
struct Cache {
    /// The connection that tracks these pages.
    session: Option<u64>,
    pages: BTreeMap<String, Option<String>>,
    announcements: BTreeSet<String>,
}

impl Cache {
    /// Handles what the server has pushed.
    fn update(&mut self, client: &mut Client) {
        for push in client.take_pushes() {
            match elements(&push)[..] {
                [_, Reply::Nil | Reply::NilArray] => self.pages.clear(),
                [_, keys] => {
                    for key in &texts(keys) {
                        self.pages.remove(key);
                    }
                }
                _ => {
                    let is_new = self.announcements.insert(texts(&push).concat());
                    client.check(is_new, "a message arrives at most once", || format!("{push:?}"));
                }
            }
        }
        if self.session.take_if(|session| Some(*session) != client.session()).is_some() {
            self.pages.clear();
        }
    }
}

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    let style = launcher.style();
    launcher.spawn(style, |client| edit(client, deployment));
    for _ in 0..READERS {
        let style = Style { has_resp3: true, connections: 1, ..launcher.style() };
        launcher.spawn(style, |client| read(client, deployment));
    }
}

fn draw_page(client: &mut Client, deployment: Deployment) -> String {
    deployment.key(format_args!("page:{}", client.random.below(PAGES)))
}

async fn edit(mut client: Client, deployment: Deployment) {
    while client.continues().await {
        let page = draw_page(&mut client, deployment);
        let revision = client.unique();
        let write = Call::new("SET").arg(page).arg(client.value(&revision)).at(client.level());
        client.call_all(vec![write, Call::new(format!("PUBLISH news {revision}"))]).await;
    }
}

async fn subscribe(client: &mut Client) -> CallResult {
    client.call(Call::new("CLIENT TRACKING ON")).await?;
    client.continue_with(Call::new("SUBSCRIBE news")).await
}

async fn read(mut client: Client, deployment: Deployment) {
    let mut cache = Cache::default();
    while client.continues().await {
        if cache.session.is_none() {
            cache.session = subscribe(&mut client).await.ok().and(client.session());
            continue;
        }
        let page = draw_page(&mut client, deployment);
        let level = client.level();
        // A page that is cached must not be read again, or that would hide a missing invalidation.
        let is_cached = cache.pages.contains_key(&page);
        let call = if is_cached { Call::new("PING") } else { Call::new(format!("GET {page}")).at(level) };
        if let Ok(reply) = client.continue_with(call).await {
            cache.pages.entry(page).or_insert_with(|| text(&reply));
        }
        cache.update(&mut client);
    }
    client.settle().await;
    client.sleep(SECOND).await;
    let _ = client.continue_with(Call::new("PING")).await;
    cache.update(&mut client);
    let current = client.read_settled(cache.pages.keys().map(|page| Call::new(format!("GET {page}")))).await;
    for ((page, cached), current) in cache.pages.iter().zip(current.iter().map(text)) {
        client.check(*cached == current, "a cached key is invalidated when it changes", || {
            format!("{page} is cached as {cached:?}, but is {current:?}")
        });
    }
}
