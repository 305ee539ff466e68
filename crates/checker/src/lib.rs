//! Consistency checkers: decide whether a correct store could have produced the replies that
//! clients received.
//!
//! A *history* is a list of client operations with their times and outcomes. A checker reads a
//! history and returns a verdict. The simulator, `quartet check FILE` and the end-to-end tests
//! share these checkers, so simulated and real clusters follow the same rules
//! (`docs/reference/history-format.md`).
//!
//! Modules:
//! * `check`: the entry point. [`check_file`] takes a text and returns a [`Report`].
//! * `history`, `fate`: the file format. `register`: the sequential specification of one key.
//!   `committed`: which operations affect committed state.
//! * `linearizable`: the version checker. It needs one pass, because every reply carries a version.
//! * `search`: the independent search checker. It is exponential in the worst case, and therefore
//!   bounded.
//! * `sequential`: one total order for the whole cluster. `timeline` checks a key against it,
//!   `program_order` a session.
//! * `causal`: sessions and their dependencies. `past` tracks causal pasts, `weak_reads` compares
//!   replies with writes, and `source` finds the write that a tentative reply shows.
//! * `tentative`: the outcomes of tentative writes, their arbitration, and convergence.
//! * `counterexample`: the smallest part of a history that violates a level, as text or SVG.
//! * `log_agreement`, `replica_equality`, `exactly_once`, `durability`: small checkers for internal
//!   invariants, fed by the simulator.
//!
//! Invariants: the crate uses no clock, randomness, file or thread, and the same history always
//! produces the same report. Anything that could not be checked is *undecided*, never a pass.
//!
//! Not here: nodes, messages and log files.

mod causal;
mod check;
mod committed;
mod counterexample;
mod durability;
mod exactly_once;
mod fate;
mod fields;
mod hidden;
mod history;
mod level;
mod linearizable;
mod log_agreement;
mod past;
mod program_order;
mod register;
mod replica_equality;
mod search;
mod sequential;
pub mod shiviz;
mod source;
mod tentative;
mod timeline;
mod verdict;
mod weak_reads;

pub use check::{KeyReport, Report, check_file, check_history, check_records};
pub use counterexample::{Counterexample, ShrinkLimits, counterexamples, to_svg};
pub use durability::{Durability, KeyVersion};
pub use exactly_once::{Application, ExactlyOnce};
pub use fate::{Dot, Ending, Fate};
pub use history::{Commitment, History, HistoryError, OpName, Record, Status, parse_history};
pub use level::{Level, Scope};
pub use linearizable::check as check_by_version;
pub use log_agreement::{LogAgreement, LogObservation};
pub use register::{Action, Operation, State, operations_by_key};
pub use replica_equality::{ReplicaEquality, ReplicaObservation};
pub use search::{SearchLimits, check as check_by_search, check_values as check_by_search_of_values};
pub use verdict::{Class, InvariantViolation, LevelReport, Rule, Verdict, Violation};
