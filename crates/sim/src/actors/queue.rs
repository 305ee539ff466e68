//! Producers store jobs and push their IDs. Consumers block until they can move an ID to a list of
//! their own, often in another shard, and then read the job.
//!
//! Every acknowledged ID must end in exactly one list, which is that of the consumer that received
//! it. A consumer must find a job that was stored before its ID was pushed: by strong writes,
//! or on a healthy cluster by causal ones.

use super::{Deployment, Launcher};
use crate::clients::call::Call;
use crate::clients::client::{CallError, CallResult, Client};
use crate::clients::replies::{number, text, texts};
use crate::world::schedule::Instant;
use proto::request::level::Level;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

const CONSUMERS: usize = 2;

#[derive(Debug, Default)]
struct Job {
    pushed: Option<CallResult>,
    /// Whether its record is ordered before its push.
    is_stored_first: bool,
    /// The consumers that have received it.
    consumers: Vec<usize>,
    /// When its producer began, if that ordered them only by a causal session.
    causal_since: Option<Instant>,
    missed_at: Option<Instant>,
}

type Jobs = Rc<RefCell<BTreeMap<String, Job>>>;

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    let jobs = Jobs::default();
    for consumer in 0..CONSUMERS {
        let styles = [launcher.style(), launcher.style()];
        launcher.spawn(styles[0], |client| produce(client, styles[0].pipelines, deployment, jobs.clone()));
        launcher.spawn(styles[1], |client| consume(client, consumer, deployment, jobs.clone()));
    }
    launcher.spawn(launcher.common, |client| verify(client, deployment, jobs));
}

async fn produce(mut client: Client, pipelines: bool, deployment: Deployment, jobs: Jobs) {
    while client.continues().await {
        let id = client.unique();
        let levels = [client.level(), client.level()];
        let errors = client.errors();
        let store = Call::new("SET").arg(deployment.key(format_args!("job:{id}"))).arg(client.value(&id));
        let push = Call::new(format!("RPUSH {} {id}", deployment.key("queue")));
        let began = client.now();
        let pushed = client.call_all(vec![store.at(levels[0]), push.at(levels[1])]).await.remove(1);
        // An error does not stop a pipeline, and only strong writes keep its order across shards.
        let is_stored_first = client.errors() == errors && !levels.into_iter().any(Level::is_weak);
        let is_causal = client.errors() == errors && !pipelines && !levels.contains(&Level::Eventual);
        if is_stored_first
            && client.random.chance(1, 4)
            && let Ok(copies) = client.continue_with(Call::new("WAIT 1 100")).await
        {
            client.check(number(&copies) >= 1, "a strong write is on a quorum", || {
                format!("WAIT got {copies:?}")
            });
        }
        let mut jobs = jobs.borrow_mut();
        let job = jobs.entry(id).or_default();
        job.pushed = Some(pushed);
        job.is_stored_first = is_stored_first;
        job.causal_since = is_causal.then_some(began);
    }
}

async fn consume(mut client: Client, consumer: usize, deployment: Deployment, jobs: Jobs) {
    let queue = deployment.key("queue");
    let taken = deployment.key(format_args!("taken:{consumer}"));
    while !client.must_stop() {
        let moved = client.call(Call::new(format!("BLMOVE {queue} {taken} LEFT RIGHT 0.5"))).await;
        let Some(id) = moved.ok().as_ref().and_then(text) else { continue };
        let record =
            client.continue_with(Call::new("GET").arg(deployment.key(format_args!("job:{id}")))).await;
        let was_missing = record.is_ok_and(|record| text(&record).as_ref() != Some(&id));
        let mut jobs = jobs.borrow_mut();
        let job = jobs.entry(id).or_default();
        job.consumers.push(consumer);
        job.missed_at = was_missing.then(|| client.now());
    }
}

async fn verify(mut client: Client, deployment: Deployment, jobs: Jobs) {
    client.settle().await;
    let names = (0..CONSUMERS).map(|consumer| format!("taken:{consumer}")).chain(["queue".to_owned()]);
    let lists = client
        .read_settled(names.map(|name| Call::new(format!("LRANGE {} 0 -1", deployment.key(name)))))
        .await;
    let mut places: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (list, ids) in lists.iter().map(texts).enumerate() {
        for id in ids {
            places.entry(id).or_default().push(list);
        }
    }
    for (id, job) in jobs.take() {
        let lists = places.remove(&id).unwrap_or_default();
        let allowed = match job.pushed {
            Some(Ok(_)) => 1..=1,
            Some(Err(CallError::Unknown)) => 0..=1,
            Some(Err(CallError::Rejected)) | None => 0..=0,
        };
        let explanation = || format!("{id} is in the lists {lists:?} after {job:?}");
        let is_once = allowed.contains(&lists.len()) && (job.consumers.is_empty() || job.consumers == lists);
        client.check(is_once, "a job is delivered once", explanation);
        let was_promised = |at| {
            job.is_stored_first
                || job.causal_since.is_some_and(|since| client.timeline().is_healthy(since, at))
        };
        client.check(!job.missed_at.is_some_and(was_promised), "a consumer finds its job", explanation);
    }
    client
        .check(places.is_empty(), "a job is delivered once", || format!("no producer has pushed {places:?}"));
}
