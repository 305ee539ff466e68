//! `drain`, `leave` and `plan`: nodes that go, and the plan that gives nodes their replicas.
//!
//! The directory does the work, and goes on with it whatever becomes of this process. The command
//! only asks, and then tells how far it is.

use crate::access::Access;
use crate::arguments::{Drain, Leave, Plan};
use crate::exit::{Exit, Failure};
use crate::output;
use crate::reach::{self, Kind};
use crate::reply::json_of;
use crate::view::{NodeView, View};
use client::Reply;
use serde::Deserialize;
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(200);
/// How often the command asks again, in case that a leader died with the first wish.
const ASK_AGAIN: Duration = Duration::from_secs(2);
/// After so long without a change the command says what may be in the way.
const PATIENCE: Duration = Duration::from_secs(5);

pub(crate) fn drain(arguments: &Drain) -> Result<Exit, Failure> {
    let Drain { node, undo, no_wait, access } = arguments;
    let word = if *undo { "KEEP" } else { "DRAIN" };
    if !undo {
        check_copies(&view(access)?, *node)?;
    }
    let words = ["QUARTET", "MEMBER", word, &node.to_string()].map(str::to_owned);
    until(access, &words, *no_wait, |view| {
        let Some(member) = member(view, *node) else { return Step::Over };
        match (undo, member.leaving.as_str()) {
            (true, "no") => Step::Over,
            (true, _) => Step::Waits(format!("node {node} is still marked")),
            (false, _) if member.leaving != "no" && member.replicas == 0 => Step::Over,
            (false, _) => Step::Waits(left(member)),
        }
    })
}

pub(crate) fn leave(arguments: &Leave) -> Result<Exit, Failure> {
    let Leave { node, force, access } = arguments;
    let gone = |view: &View| match member(view, *node) {
        None => Step::Over,
        Some(member) => Step::Waits(left(member)),
    };
    let words = |more: &[&str]| -> Vec<String> {
        ["QUARTET", "MEMBER"].iter().chain(more).map(|word| (*word).to_owned()).collect()
    };
    let id = node.to_string();
    if member(&view(access)?, *node).is_none() {
        return Err(Failure::bad_input(format!(
            "the cluster has no node {node}; `quartet status` lists them"
        )));
    }
    if *force {
        return until(access, &words(&["REMOVE", &id, "FORCE"]), false, gone);
    }
    drain(&Drain { node: *node, undo: false, no_wait: false, access: access.clone() })?;
    hand_over(access, *node)?;
    until(access, &words(&["REMOVE", &id]), false, gone)
}

/// Waits until the node has dropped its replicas, and holds no write that the others have not
/// decided. With a replica it could take further ones.
fn hand_over(access: &Access, node: u64) -> Result<(), Failure> {
    let mut told = String::new();
    loop {
        let all = view(access)?;
        let Some(member) = member(&all, node) else { return Ok(()) };
        if member.state != "up" {
            return Err(Failure::new(
                Exit::Unreachable,
                format!(
                    "node {node} does not answer, so it is not known whether it holds writes that nobody else has; start it, or give these up with --force"
                ),
            ));
        }
        let View { undecided: held, shards, .. } =
            reach::Member::new(access, &all, member)?.view(access.deadline)?;
        let copies = shards.iter().filter(|shard| shard.local.is_some()).count();
        if held == 0 && copies == 0 {
            return Ok(());
        }
        tell(&mut told, format!("node {node} hands over {held} writes, and drops {copies} replicas"));
        std::thread::sleep(PAUSE);
    }
}

pub(crate) fn plan(arguments: &Plan) -> Result<Exit, Failure> {
    let access = &arguments.access;
    if arguments.pause || arguments.resume {
        let word = if arguments.pause { "PAUSE" } else { "RESUME" };
        let words = ["QUARTET", "PLAN", word].map(str::to_owned);
        return until(access, &words, false, |view| match view.moves_paused == arguments.pause {
            true => Step::Over,
            false => Step::Waits("the directory has not decided it yet".to_owned()),
        });
    }
    let view = view(access)?;
    let reply = reach::ask(access, &[b"QUARTET", b"PLAN"], Kind::Question)?;
    let next: Next = serde_json::from_str(json_of(&reply).map_err(Failure::bad_input)?)
        .map_err(|error| Failure::bad_input(format!("the node's plan cannot be read: {error}")))?;
    for line in planned(&view, &next) {
        output::print(format_args!("{line}"))?;
    }
    Ok(Exit::Done)
}

/// The answer to `QUARTET PLAN`.
#[derive(Debug, Deserialize)]
struct Next {
    now: Vec<String>,
    next: Vec<String>,
}

fn planned(view: &View, plan: &Next) -> Vec<String> {
    let now = plan.now.iter().map(|what| format!("now: {what}"));
    let mut lines: Vec<String> = now.chain(plan.next.iter().map(|why| format!("next: {why}"))).collect();
    if view.moves_paused {
        lines.push("paused: nothing else begins until `quartet plan --resume`".to_owned());
    } else if lines.is_empty() {
        lines.push("every shard is where it should be".to_owned());
    }
    lines
}

/// How far something is.
enum Step {
    Over,
    Waits(String),
}

/// Says these words, again now and then, until the cluster shows the effect.
fn until(
    access: &Access,
    words: &[String],
    no_wait: bool,
    step: impl Fn(&View) -> Step,
) -> Result<Exit, Failure> {
    let words: Vec<&[u8]> = words.iter().map(String::as_bytes).collect();
    let (mut asked, mut told, mut told_at) = (None::<Instant>, String::new(), Instant::now());
    loop {
        if asked.is_none_or(|asked| asked.elapsed() >= ASK_AGAIN) {
            asked = Some(Instant::now());
            if let Reply::Error(text) = reach::ask(access, &words, Kind::Question)? {
                return Err(Failure::bad_input(text.strip_prefix("ERR ").unwrap_or(&text).to_owned()));
            }
        }
        let view = view(access)?;
        match step(&view) {
            Step::Over => return Ok(Exit::Done),
            Step::Waits(_) if no_wait => return Ok(Exit::Done),
            Step::Waits(what) if what != told => {
                told_at = Instant::now();
                tell(&mut told, what);
            }
            Step::Waits(_) if told_at.elapsed() >= PATIENCE => {
                told_at = Instant::now();
                obstacle(&view).into_iter().for_each(|why| output::say(format_args!("{why}")));
            }
            Step::Waits(_) => {}
        }
        std::thread::sleep(PAUSE);
    }
}

/// How many replicas a node has to hand over.
fn left(member: &NodeView) -> String {
    format!("node {} has {} replicas left", member.id, member.replicas)
}

/// What may be in the way of a change that does not go on.
fn obstacle(view: &View) -> Option<String> {
    if view.moves_paused {
        return Some("it waits: moves are paused (`quartet plan --resume`)".to_owned());
    }
    let silent = view.nodes.iter().find(|node| node.state != "up")?;
    Some(format!(
        "it waits: node {} does not answer, and is needed for it; if it is lost for good, see `quartet recover`",
        silent.id
    ))
}

/// Refuses to take a node away while others are down, if shards would then have fewer copies.
fn check_copies(view: &View, node: u64) -> Result<(), Failure> {
    let others = || view.nodes.iter().filter(|other| other.id != node && other.leaving == "no");
    if member(view, node).is_some_and(|member| member.replicas == 0) {
        return Ok(()); // it is drained already
    }
    let copies = view.shards.iter().map(|shard| shard.replicas.len()).max().unwrap_or_default();
    let Some(silent) = others().find(|other| other.state != "up") else { return Ok(()) };
    if others().filter(|other| other.state == "up").count() >= copies {
        return Ok(());
    }
    Err(Failure::new(
        Exit::Refused,
        format!(
            "node {id} does not answer, and without node {node} too the shards would have fewer copies; start node {id}, add a node, or remove node {id} first (`quartet remove {id} --force`)",
            id = silent.id
        ),
    ))
}

fn tell(told: &mut String, what: String) {
    if *told != what {
        output::say(format_args!("{what}"));
        *told = what;
    }
}

fn view(access: &Access) -> Result<View, Failure> {
    View::from_reply(&reach::ask(access, &[b"QUARTET", b"STATUS"], Kind::Question)?)
        .map_err(Failure::bad_input)
}

fn member(view: &View, node: u64) -> Option<&NodeView> {
    view.nodes.iter().find(|member| member.id == node)
}
