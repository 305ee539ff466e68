//! The habits of a client. They are drawn independently of its program, so that every feature of
//! the client layer meets every application.

use crate::world::random::Random;
use crate::world::schedule::MILLISECOND;
use proto::request::level::Level;

/// How a client connects and sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Style {
    /// The levels from which it draws, where its program allows any.
    pub levels: &'static [Level],
    /// The size of its pool. Each call, or pipeline, takes any of the connections.
    pub connections: usize,
    /// Whether it sends a list of calls at once, instead of one after the other.
    pub pipelines: bool,
    /// Whether its writes have request IDs, and are repeated if their outcome is unknown. Some are
    /// repeated anyway, as after a timeout in the client.
    pub retries: bool,
    /// Whether it goes to another node after an error, and now and then without one.
    pub changes_nodes: bool,
    /// Whether it takes its session along, by a token.
    pub carries_token: bool,
    /// Whether it uses RESP3.
    pub has_resp3: bool,
    /// The database that it selects.
    pub database: u8,
    /// The size of the one value in eight that is large.
    pub large_value_bytes: usize,
    /// The usual time between two steps of its program.
    pub think_ns: u64,
}

impl Style {
    /// A Redis client with default settings.
    pub const PLAIN: Style = Style {
        levels: &[Level::Linearizable],
        connections: 1,
        pipelines: true,
        retries: false,
        changes_nodes: false,
        carries_token: false,
        has_resp3: false,
        database: 0,
        large_value_bytes: 0,
        think_ns: 50 * MILLISECOND,
    };

    /// Draws everything but the database and the pace.
    pub fn vary(self, random: &mut Random) -> Style {
        use Level::{Causal, Eventual, Linearizable, Sequential};
        const LEVELS: [&[Level]; 8] = [
            &[Linearizable],
            &[Linearizable, Sequential],
            &[Causal],
            &[Eventual],
            &[Linearizable, Causal],
            &[Linearizable, Causal, Causal],
            &[Linearizable, Eventual],
            &Level::ALL,
        ];
        Style {
            levels: LEVELS[random.index(LEVELS.len())],
            connections: *random.pick(&[1, 1, 3]),
            pipelines: random.chance(2, 3),
            retries: random.chance(1, 2),
            changes_nodes: random.chance(1, 3),
            has_resp3: random.chance(1, 2),
            large_value_bytes: *random.pick(&[0, 0, 0, 1_000, 20_000]),
            carries_token: random.chance(1, 2),
            ..self
        }
    }

    /// Restricts the client to the default level.
    pub fn linearizable(self) -> Style {
        Style { levels: &[Level::Linearizable], ..self }
    }
}
