//! Tinkers send every kind of write to a few shared keys, at any level and through any node.
//!
//! They expect nothing themselves. They give `checkers::oracle` what the miniature worlds lack:
//! compaction, retries, hints, skewed clocks, scripts, batches and the real delivery of copies.

use super::editor::isolated_node;
use super::{Deployment, Launcher};
use crate::clients::call::{Call, words};
use crate::clients::client::Client;
use crate::clients::style::Style;
use crate::miniature::commands::{Draw, FAMILIES, is_weak};
use proto::request::level::Level;

const TINKERS: usize = 8;
const KEYS: u64 = 12;
const LEVELS: [Level; 4] = [Level::Linearizable, Level::Linearizable, Level::Causal, Level::Eventual];
const SCRIPT: &str = "return redis.pcall(unpack(ARGV))";

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    for _ in 0..TINKERS {
        let style = Style { levels: &LEVELS, ..launcher.style() };
        launcher.spawn(style, |client| work(client, deployment));
    }
}

async fn work(mut client: Client, deployment: Deployment) {
    while client.continues().await {
        // Every third key has times to live that end within a partition.
        let number = client.random.below(KEYS);
        let key = format!("{{{}}}", deployment.key(format_args!("scrap:{number}")).replace(['{', '}'], ""));
        let family = if client.random.chance(1, 20) {
            client.random.index(FAMILIES.len())
        } else {
            number as usize % 6
        };
        let lifetimes_ms: &[u64] =
            if number.is_multiple_of(3) || number == 8 { &[300, 1_500, 900_000] } else { &[900_000] };
        let draw = Draw { key: &key, family, lifetimes_ms, now_ms: 0 };
        let level = client.level();
        // A client does not know the simulated date.
        let accepts = |line: &str| !line.contains("AT ") && (!level.is_weak() || is_weak(line));
        let lines: Vec<String> = (0..*client.random.pick(&[1, 1, 2, 3]))
            .filter_map(|_| draw.command(&mut client.random, accepts))
            .collect();
        let Some(first) = lines.first() else { continue };
        if let Some(isolated) = isolated_node(&client, deployment)
            && client.random.chance(1, 2)
        {
            let node = if level.is_weak() { isolated } else { (isolated + 1) % deployment.nodes };
            client.move_to(node, false).await;
        }
        let other = deployment.key(format_args!("bin:{}", client.random.below(8)));
        let call = match client.random.below(8) {
            0 if !level.is_weak() => {
                words(first).into_iter().fold(Call::script(SCRIPT, &[&key, &format!("{key}2")]), Call::arg)
            }
            1 if !level.is_weak() => Call::multi(&[lines, vec![format!("INCR {other}")]].concat()),
            _ => Call::of_lines(&lines),
        };
        _ = client.call(call.at(level).expecting_errors()).await;
    }
}
