//! Histories and judges: the answers that clients had, and whether a correct store could have given
//! them.
//!
//! A *history* is a list of client operations with their times and outcomes. A *judge* reads one
//! and returns a verdict. The simulator, `quartet check FILE` and the end-to-end tests use the same
//! judges. So virtual time and real processes are held to the same rules, those of
//! `docs/reference/history-format.md`.
//!
//! Where to look:
//! * `check`: the entry point. [`check_file`] takes a text and returns a [`Report`].
//! * `history`, `fate`: the lines of a file. `register`: the answers that one key can give when
//!   nothing is concurrent. `decided`: which operations count for committed state.
//! * `linearizable`: judge A, our own. It needs one pass, because every reply carries a version.
//! * `search`: judge B, independent of A. It is exponential in the worst case, and therefore
//!   bounded.
//! * `sequential`: one order for the whole cluster. `timeline` puts a key into it, `program_order`
//!   a session.
//! * `causal`: sessions and their dependencies. `past` keeps the pasts, `shown` compares answers
//!   with the writes that there were, `maker` finds the write that a tentative answer shows.
//! * `tentative`: the fates of tentative writes, which of them win, and whether nodes agree in the
//!   end.
//! * `counterexample`: the smallest part of a history that breaks a level, drawn as text or SVG.
//! * `log_agreement`, `replica_equality`, `exactly_once`, `durability`: a small judge for each
//!   inner invariant. The simulator feeds them with plain numbers.
//!
//! Invariants: there is no clock, randomness, file or thread, and the same history always gets the
//! same report. A judge never passes what it did not judge: *undecided* is a verdict of its own.
//!
//! Not here: nodes, messages and log files.

mod causal;
mod check;
mod counterexample;
mod decided;
mod durability;
mod exactly_once;
mod fate;
mod fields;
mod hidden;
mod history;
mod level;
mod linearizable;
mod log_agreement;
mod maker;
mod past;
mod program_order;
mod register;
mod replica_equality;
mod search;
mod sequential;
pub mod shiviz;
mod shown;
mod tentative;
mod timeline;
mod verdict;

pub use check::{KeyReport, Report, check_file, check_history, check_records};
pub use counterexample::{Counterexample, ShrinkLimits, counterexamples, to_svg};
pub use durability::{Durability, KeyVersion};
pub use exactly_once::{Application, ExactlyOnce};
pub use fate::{Dot, Ending, Fate};
pub use history::{Commitment, History, HistoryError, OpName, Record, Status, parse_history};
pub use level::{Level, Scope};
pub use linearizable::judge as judge_by_version;
pub use log_agreement::{LogAgreement, LogObservation};
pub use register::{Action, Operation, State, operations_by_key};
pub use replica_equality::{ReplicaEquality, ReplicaObservation};
pub use search::{SearchLimits, judge as judge_by_search, judge_values as judge_by_search_of_values};
pub use verdict::{Broken, Class, Judgement, LevelReport, Rule, Violation};
