//! The state machine of one operation: node selection, retries and the final result.
//!
//! The result depends on whether an earlier attempt may have been applied. Once a write has been
//! sent without a reply, the call ends either with the result of executing the command or as
//! `Unknown`. Reads, and attempts that a node explicitly rejected, cause no such ambiguity.
//!
//! A node never extends a deadline that the client has sent, so a large value needs a *patient*
//! attempt. That sends no deadline, and lasts as long as the node answers probes. The size of a
//! reply is unknown in advance, so a read is patient only after an ordinary attempt has used up its
//! time. A small request thus leaves a failed node as early as ever.

use super::command::{Access, Command, Wait};
use super::lanes::RequestId;
use super::routing::{Choice, Routing, slot_map_request};
use super::verdict::{Verdict, classify, rejects_request_id};
use crate::answer::{self, Answer};
use crate::error::{Error, ErrorKind};
use crate::session::SessionReset;
use crate::terms::Terms;
use bytes::Bytes;
use proto::request::session::{BadToken, token_without_stranded_writes};
use proto::time::Mono;
use proto::values::reply::Reply;
use std::sync::Arc;
use std::time::Duration;

const INITIAL_RETRY_DELAY: Duration = Duration::from_millis(5);
const MAX_RETRY_DELAY: Duration = Duration::from_millis(200);

/// How much longer a node that responds to probes may take to deliver the changes of a watch.
const LARGE_COMMIT: Duration = Duration::from_secs(120);

/// By its default deadline, a node replies within this time unless it transfers a large value.
const NODE_REPLY_TIME: Duration = Duration::from_millis(2_500);
/// The longest call with a default deadline. Shards remember its request ID for twice as long.
const MAX_TRANSFER_TIME: Duration = Duration::from_secs(300);

/// The driver's next step for a call.
#[derive(Debug)]
pub enum Step {
    /// Send this attempt, then pass its replies or its failure to the call.
    Attempt(Attempt),
    /// Call [`Call::next`] again at this time.
    Wait(Mono),
    /// The call has finished. Do not call [`Call::next`] again.
    Done(Result<Answer, Error>),
}

/// One attempt at one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The node, as `HOST:PORT`.
    pub to: Arc<str>,
    /// The commands to send, in this order, on one connection. Each has one reply.
    pub commands: Vec<Vec<Bytes>>,
    /// The time at which the driver must report `Failed::TimedOut`.
    pub until: Mono,
}

impl Attempt {
    /// The check that the node of this attempt still responds.
    pub(crate) fn probe(&self) -> Attempt {
        Attempt { to: self.to.clone(), commands: vec![vec![Bytes::from_static(b"PING")]], until: self.until }
    }
}

/// How an attempt failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failed {
    /// There was no connection, so nothing was sent.
    NotSent,
    /// The node rejected the connection permanently, as for a wrong password. The call ends.
    Denied,
    /// The connection closed, or returned invalid data, before all replies arrived.
    Broken,
    /// The attempt timed out before all replies arrived.
    TimedOut,
}

/// An operation in progress.
#[derive(Debug)]
pub struct Call {
    command: Command,
    terms: Terms,
    number: Option<RequestId>,
    deadline: Mono,
    /// How far large values may move the deadline; `None` if the driver does not allow for them.
    latest_end: Option<Mono>,
    attempt: Duration,
    /// When the last attempt began, and whether it is patient.
    began: Mono,
    is_patient: bool,
    /// Whether the reply may have been too large for an ordinary attempt.
    suspects_large_reply: bool,
    pause: Duration,
    not_before: Mono,
    /// The node of the last attempt, if the next attempt should use another one.
    avoid: Option<Arc<str>>,
    in_flight: Option<Arc<str>>,
    maybe_applied: bool,
    /// A node replied or accepted a connection, so the cluster is reachable.
    reached_node: bool,
    /// The last node that replied had no sufficiently recent replica.
    behind: bool,
    last_error: String,
    /// The token of the last reply that had one.
    token: Option<String>,
    /// Whether the call may give up a session that the cluster cannot serve, and why it has.
    may_reset: bool,
    reset: Option<SessionReset>,
    end: Option<Result<Answer, Error>>,
}

impl Call {
    pub(crate) fn new(
        command: Command,
        terms: Terms,
        number: Option<RequestId>,
        deadline: Mono,
        attempt: Duration,
    ) -> Call {
        Call {
            command,
            terms,
            number,
            deadline,
            latest_end: None,
            attempt,
            began: Mono::default(),
            is_patient: false,
            suspects_large_reply: false,
            pause: INITIAL_RETRY_DELAY,
            not_before: Mono::default(),
            avoid: None,
            in_flight: None,
            maybe_applied: false,
            reached_node: false,
            behind: false,
            last_error: "the deadline expired before the first attempt".to_owned(),
            token: None,
            may_reset: false,
            reset: None,
            end: None,
        }
    }

    /// Returns the driver's next step.
    ///
    /// # Panics
    /// If an attempt is in flight.
    pub fn next(&mut self, now: Mono, routing: &mut Routing) -> Step {
        assert!(self.in_flight.is_none(), "one attempt at a time");
        if let Some(end) = self.end.take() {
            return Step::Done(end);
        }
        if now >= self.deadline {
            return Step::Done(Err(self.deadline_error()));
        }
        if now < self.not_before {
            return Step::Wait(self.not_before.min(self.deadline));
        }
        // Reads that any replica can serve are spread over all nodes.
        let slot = if self.command.is_for_any_node(&self.terms) { None } else { self.command.slot() };
        match routing.choose(now, slot, self.avoid.as_deref()) {
            Choice::WaitUntil(until) => Step::Wait(until.min(self.deadline)),
            Choice::Node(to) => {
                self.in_flight = Some(to.clone());
                self.began = now;
                self.is_patient = self.must_be_patient(now);
                let until =
                    if self.is_patient { self.latest_end() } else { (now + self.attempt).min(self.deadline) };
                let left = Some(until - now).filter(|left| !self.is_patient || *left < NODE_REPLY_TIME);
                let number = if self.command.needs_request_id() { self.number } else { None };
                let mut commands = vec![self.command.words(&self.terms, number, left)];
                if routing.should_refresh_map(now) {
                    commands.push(slot_map_request());
                }
                let extra = match self.command.wait() {
                    Wait::Queue(wait) => wait,
                    Wait::Watch(_) => LARGE_COMMIT,
                    Wait::None => Duration::ZERO,
                };
                Step::Attempt(Attempt { to, commands, until: until + extra })
            }
        }
    }

    /// Handles the replies to the commands of the current attempt, in order.
    pub fn answered(&mut self, now: Mono, routing: &mut Routing, replies: Vec<Reply>) {
        let from = self.in_flight.take().expect("an attempt is in flight");
        self.note_duration(now, true);
        let mut replies = replies.into_iter();
        let reply = replies.next().expect("one reply per command");
        routing.answered(&from);
        if let Some(map) = replies.next() {
            routing.learn(&from, &map);
        }
        self.reached_node = true;
        self.behind = false;
        if self.command.wrapped()
            && let Some(token) = answer::token(&reply)
        {
            self.token = Some(token.to_owned());
        }
        if let Reply::Error(message) = &reply
            && self.resets_session(message)
        {
            self.last_error.clone_from(message);
            // Earlier attempts failed because of the session, and not because of their nodes.
            self.avoid = None;
            return;
        }
        match classify(reply, self.command.wrapped()) {
            Verdict::Final(answer) => self.end = Some(Ok(answer)),
            // Only the node knows which shards a write needs, and which step of a ladder applies.
            Verdict::Refused(message) | Verdict::Error(_, message) | Verdict::Retry(message)
                if self.command.needs_request_id() && !self.maybe_applied && rejects_request_id(&message) =>
            {
                self.command.forgo_request_id();
                self.last_error = message;
            }
            Verdict::Refused(message) => self.end = Some(Err(Error::new(ErrorKind::Refused, message))),
            // This error is not a result of executing the command, so an earlier attempt may still
            // have been applied.
            Verdict::Error(kind, message) => {
                self.end = Some(Err(Error::new(self.unless_applied(kind), message)));
            }
            Verdict::Retry(message) => {
                routing.mark_stale();
                self.again(now, message, None);
            }
            Verdict::Behind(message) => {
                self.behind = true;
                if self.command.wait() != Wait::None {
                    // The next read of the watch should not wait at this node again.
                    routing.failed(now, &from);
                }
                self.again(now, message, Some(from));
            }
            Verdict::Elsewhere(message) => {
                routing.mark_stale();
                if matches!(self.command.wait(), Wait::Queue(_)) {
                    routing.failed(now, &from);
                }
                self.again(now, message, Some(from));
            }
            Verdict::Moved(slot, address) => {
                routing.moved(slot, &address);
                self.last_error = format!("{from} redirected to {address}");
                self.avoid = None;
                self.back_off(now);
            }
            Verdict::Unknown(message) => {
                routing.mark_stale();
                self.outcome_unknown(now, message, None);
            }
        }
    }

    /// Handles the failure of the current attempt. `what` is a human-readable reason.
    pub fn failed(&mut self, now: Mono, routing: &mut Routing, how: Failed, what: &str) {
        let from = self.in_flight.take().expect("an attempt is in flight");
        self.note_duration(now, false);
        let message = format!("{from}: {what}");
        if how == Failed::Denied {
            self.end = Some(Err(Error::new(self.unless_applied(ErrorKind::Invalid), message)));
            return;
        }
        routing.failed(now, &from);
        match how {
            Failed::NotSent => {
                self.last_error = message;
                self.avoid = Some(from);
            }
            Failed::Broken | Failed::TimedOut => {
                self.reached_node = true;
                self.outcome_unknown(now, message, Some(from));
            }
            Failed::Denied => unreachable!("returned above"),
        }
    }

    /// The session token after this call, if a node returned one. A command error reveals the state
    /// of the key, so it carries a token too.
    pub(crate) fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    /// Lets the call give up its session, which the program has not asked for.
    pub(crate) fn allow_session_reset(&mut self) {
        self.may_reset = true;
    }

    /// Lets attempts take the time that large values need. The driver must then probe the node of a
    /// patient attempt.
    pub(crate) fn allow_for_size(&mut self, now: Mono, has_fixed_deadline: bool) {
        let is_fixed = has_fixed_deadline || self.command.wait() != Wait::None;
        self.latest_end = Some(if is_fixed { self.deadline } else { now + MAX_TRANSFER_TIME });
    }

    /// The time until which the driver may receive a reply that has begun in time.
    pub(crate) fn latest_end(&self) -> Mono {
        self.latest_end.unwrap_or(self.deadline)
    }

    /// Whether the current attempt is patient.
    pub(crate) fn is_patient(&self) -> bool {
        self.is_patient
    }

    /// Whether the current attempt must not use an idle connection. If a firewall has dropped that,
    /// the node would answer probes and the reply would never come.
    pub(crate) fn needs_new_connection(&self) -> bool {
        self.is_patient && (self.suspects_large_reply || self.command.sends_large_value())
    }

    fn must_be_patient(&self, now: Mono) -> bool {
        let command = &self.command;
        // A transaction without a request ID has no second attempt.
        let is_only_attempt = command.access() == Access::Bare && command.wrapped();
        let awaits_large_reply =
            self.suspects_large_reply || is_only_attempt && command.may_return_large_value();
        self.latest_end.is_some()
            && command.wait() == Wait::None
            && (command.sends_large_value() || awaits_large_reply && self.deadline - now >= NODE_REPLY_TIME)
    }

    /// Draws the conclusions from the duration of an attempt that has ended.
    fn note_duration(&mut self, now: Mono, has_reply: bool) {
        let duration = now - self.began;
        // Only a transfer takes this long. It counts like an ordinary attempt.
        if duration > NODE_REPLY_TIME.max(self.attempt) {
            self.deadline = (self.deadline + (duration - self.attempt)).min(self.latest_end());
        }
        self.suspects_large_reply = if self.is_patient {
            self.suspects_large_reply && !(has_reply && duration < NODE_REPLY_TIME)
        } else {
            duration >= self.attempt / 2 && self.command.may_return_large_value()
        };
    }

    /// Why the call has given up its session, and the token with which it has continued.
    pub(crate) fn session_reset(&self) -> Option<(SessionReset, Option<&str>)> {
        self.reset.map(|reset| (reset, self.terms.after.as_deref()))
    }

    /// Gives up the session if this error says that it cannot continue. Returns whether it did.
    fn resets_session(&mut self, error: &str) -> bool {
        let (reset, after) = match token_without_stranded_writes(error) {
            _ if !self.may_reset || !self.command.wrapped() => return false,
            Some(token) => (SessionReset::StrandedWrite, Some(token.into())),
            None if error.ends_with(&BadToken::Foreign.to_string()) => (SessionReset::Restore, None),
            None => return false,
        };
        self.reset = Some(reset);
        self.terms.after = after;
        self.may_reset = false;
        true
    }

    /// Takes the request ID, to free its lane.
    pub(crate) fn take_request_id(&mut self) -> Option<RequestId> {
        self.number.take()
    }

    /// Handles an attempt that was sent and whose outcome is unknown.
    fn outcome_unknown(&mut self, now: Mono, message: String, from: Option<Arc<str>>) {
        match self.command.access() {
            Access::Read => self.again(now, message, from),
            Access::Numbered => {
                self.maybe_applied = true;
                self.again(now, message, from);
            }
            Access::Bare => self.end = Some(Err(Error::new(ErrorKind::Unknown, message))),
        }
    }

    fn again(&mut self, now: Mono, message: String, avoid: Option<Arc<str>>) {
        self.last_error = message;
        self.avoid = avoid;
        self.back_off(now);
    }

    fn back_off(&mut self, now: Mono) {
        self.not_before = now + self.pause;
        self.pause = (self.pause * 2).min(MAX_RETRY_DELAY);
    }

    fn unless_applied(&self, kind: ErrorKind) -> ErrorKind {
        if self.maybe_applied { ErrorKind::Unknown } else { kind }
    }

    fn deadline_error(&self) -> Error {
        let kind = self.unless_applied(match (self.reached_node, self.behind) {
            (_, true) => ErrorKind::Behind,
            (true, false) => ErrorKind::NoQuorum,
            (false, false) => ErrorKind::Unreachable,
        });
        Error::new(kind, format!("deadline exceeded; last error: {}", self.last_error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::Core;

    const SECOND: Duration = Duration::from_secs(1);

    fn core() -> Core {
        Core::new(&["a:1".to_owned(), "b:1".to_owned(), "c:1".to_owned()], 7).unwrap()
    }

    fn words(text: &str) -> Vec<Bytes> {
        text.split(' ').map(|word| Bytes::from(word.to_owned())).collect()
    }

    fn begin(core: &mut Core, text: &str) -> Call {
        let command = Command::from_words(words(text)).unwrap();
        core.begin(Mono(0), command, Terms::default(), 5 * SECOND, SECOND)
    }

    fn attempt(core: &mut Core, call: &mut Call, now: &mut Mono) -> Attempt {
        loop {
            match call.next(*now, core.routing()) {
                Step::Attempt(attempt) => return attempt,
                Step::Wait(until) => {
                    assert!(until > *now, "a wait must advance the clock");
                    *now = until;
                }
                Step::Done(result) => panic!("done: {result:?}"),
            }
        }
    }

    fn end(core: &mut Core, call: &mut Call, mut now: Mono) -> Result<Answer, Error> {
        loop {
            match call.next(now, core.routing()) {
                Step::Done(result) => return result,
                Step::Wait(until) => now = until,
                Step::Attempt(attempt) => panic!("one more attempt: {attempt:?}"),
            }
        }
    }

    fn command_line(attempt: &Attempt) -> String {
        let words: Vec<_> = attempt.commands[0].iter().map(|word| String::from_utf8_lossy(word)).collect();
        words.join(" ")
    }

    fn with_certificate(reply: Reply) -> Reply {
        Reply::Array(vec![reply, Reply::Map(Vec::new())])
    }

    fn answer(core: &mut Core, call: &mut Call, now: Mono, attempt: &Attempt, reply: Reply) {
        let mut replies = vec![reply];
        replies.resize(attempt.commands.len(), Reply::Nil);
        call.answered(now, core.routing(), replies);
    }

    #[test]
    fn missing_script_does_not_prove_that_an_earlier_attempt_failed() {
        for (text, missing) in
            [("EVALSHA s 1 k", "NOSCRIPT No matching"), ("FCALL f 1 k", "ERR Function not found")]
        {
            for (is_resent, kind) in [(false, ErrorKind::Refused), (true, ErrorKind::Unknown)] {
                let mut core = core();
                let mut now = Mono(0);
                let mut call = begin(&mut core, text);
                if is_resent {
                    attempt(&mut core, &mut call, &mut now);
                    call.failed(now, core.routing(), Failed::Broken, "reset");
                }
                attempt(&mut core, &mut call, &mut now);
                call.answered(now, core.routing(), vec![Reply::error(missing)]);
                assert_eq!(end(&mut core, &mut call, now).unwrap_err().kind, kind, "{text}");
            }
        }
    }

    #[test]
    fn write_that_cannot_have_a_request_id_is_sent_once_without_one() {
        let mut core = core();
        let mut now = Mono(0);
        let mut call = begin(&mut core, "EVAL s 2 a b");
        let first = attempt(&mut core, &mut call, &mut now);
        answer(&mut core, &mut call, now, &first, Reply::error("ERR a write with a request ID must stay"));
        assert!(!command_line(&attempt(&mut core, &mut call, &mut now)).contains(" ID "));
        call.failed(now, core.routing(), Failed::Broken, "reset");
        assert_eq!(end(&mut core, &mut call, now).unwrap_err().kind, ErrorKind::Unknown);
    }

    #[test]
    fn request_id_that_cannot_be_checked_is_kept_only_after_an_unknown_outcome() {
        let uncertain =
            Reply::error(format!("TRYAGAIN {}", proto::values::stored_errors::REQUEST_ID_UNCERTAIN));
        for is_resent in [false, true] {
            let mut core = core();
            let mut now = Mono(0);
            let mut call = begin(&mut core, "INCR k");
            if is_resent {
                attempt(&mut core, &mut call, &mut now);
                call.failed(now, core.routing(), Failed::Broken, "reset");
            }
            let rejected = attempt(&mut core, &mut call, &mut now);
            answer(&mut core, &mut call, now, &rejected, uncertain.clone());
            assert_eq!(command_line(&attempt(&mut core, &mut call, &mut now)).contains(" ID "), is_resent);
        }
    }

    #[test]
    fn retry_keeps_the_request_id_and_uses_another_node() {
        let mut core = core();
        let mut call = begin(&mut core, "SET k v");
        let mut now = Mono(0);
        let first = attempt(&mut core, &mut call, &mut now);
        call.failed(now, core.routing(), Failed::Broken, "hung up");
        let second = attempt(&mut core, &mut call, &mut now);
        assert_ne!(first.to, second.to);
        let id = format!(" ID {:032x}.1:1 ", 7);
        assert!(command_line(&first).contains(&id), "{}", command_line(&first));
        assert!(command_line(&second).contains(&id), "{}", command_line(&second));
        answer(&mut core, &mut call, now, &second, with_certificate(Reply::OK));
        assert_eq!(end(&mut core, &mut call, now).unwrap().reply, Reply::OK);
    }

    #[test]
    fn lane_is_used_again_after_a_lost_attempt() {
        for text in ["INCR@causal k", "INCR k"] {
            let mut core = core();
            let mut now = Mono(0);
            let mut call = begin(&mut core, text);
            attempt(&mut core, &mut call, &mut now);
            call.failed(now, core.routing(), Failed::Broken, "reset");
            core.finish(&mut call);
            let mut call = begin(&mut core, text);
            let line = command_line(&attempt(&mut core, &mut call, &mut now));
            assert!(line.contains(".1:2 "), "{line}");
        }
    }

    #[test]
    fn write_without_a_reply_ends_as_unknown() {
        let mut core = core();
        let mut call = begin(&mut core, "SET k v");
        let mut now = Mono(0);
        attempt(&mut core, &mut call, &mut now);
        call.failed(now, core.routing(), Failed::TimedOut, "silent");
        let second = attempt(&mut core, &mut call, &mut now);
        answer(&mut core, &mut call, now, &second, Reply::error("NOQUORUM no quorum"));
        let error = end(&mut core, &mut call, Mono(0) + 5 * SECOND).unwrap_err();
        assert_eq!(error.kind, ErrorKind::Unknown);
    }

    #[test]
    fn write_with_callers_request_id_is_retried_unchanged() {
        let mut core = core();
        let text = "WITH k linearizable ID me:1 DO SET k v";
        let mut call = begin(&mut core, text);
        let mut now = Mono(0);
        let first = attempt(&mut core, &mut call, &mut now);
        call.failed(now, core.routing(), Failed::TimedOut, "silent");
        let second = attempt(&mut core, &mut call, &mut now);
        assert_eq!((&*command_line(&first), &*command_line(&second)), (text, text));
        answer(&mut core, &mut call, now, &second, Reply::error("NOQUORUM no quorum"));
        let error = end(&mut core, &mut call, Mono(0) + 5 * SECOND).unwrap_err();
        assert_eq!(error.kind, ErrorKind::Unknown);
    }

    #[test]
    fn rejected_write_ends_as_no_quorum() {
        let mut core = core();
        let mut call = begin(&mut core, "SET k v");
        let mut now = Mono(0);
        let first = attempt(&mut core, &mut call, &mut now);
        answer(&mut core, &mut call, now, &first, Reply::error("CLUSTERDOWN no leader"));
        let error = end(&mut core, &mut call, Mono(0) + 5 * SECOND).unwrap_err();
        assert_eq!(error.kind, ErrorKind::NoQuorum);
    }

    #[test]
    fn lagging_replicas_are_skipped_and_the_call_ends_as_behind() {
        let mut core = core();
        let mut call = begin(&mut core, "GET@sequential k");
        let mut now = Mono(0);
        let mut asked = Vec::new();
        for _ in 0..3 {
            let attempt = attempt(&mut core, &mut call, &mut now);
            answer(&mut core, &mut call, now, &attempt, Reply::error("BEHIND not new enough"));
            asked.push(attempt.to);
        }
        assert!(asked[0] != asked[1] && asked[1] != asked[2], "{asked:?}");
        let error = end(&mut core, &mut call, Mono(0) + 5 * SECOND).unwrap_err();
        assert_eq!(error.kind, ErrorKind::Behind);
    }

    #[test]
    fn sequential_reads_are_spread_and_the_rest_goes_to_the_leader() {
        let mut core = core();
        let leader = Reply::Array(vec![Reply::bulk("b"), Reply::Int(1)]);
        let map = Reply::Array(vec![Reply::Array(vec![Reply::Int(0), Reply::Int(16383), leader])]);
        core.routing().learn("a:1", &map);
        let mut targets = |text: &str| -> Vec<Arc<str>> {
            let calls = (0..3).map(|_| {
                let mut call = begin(&mut core, text);
                let attempt = attempt(&mut core, &mut call, &mut Mono(0));
                core.finish(&mut call);
                attempt.to
            });
            let mut targets: Vec<_> = calls.collect();
            targets.sort();
            targets.dedup();
            targets
        };
        assert_eq!(targets("GET@sequential k").len(), 3);
        assert_eq!(targets("GET k"), ["b:1".into()]);
        assert_eq!(targets("SET@sequential k v"), ["b:1".into()]);
    }

    #[test]
    fn failed_connections_end_as_unreachable() {
        let mut core = core();
        let mut call = begin(&mut core, "GET k");
        let mut now = Mono(0);
        loop {
            match call.next(now, core.routing()) {
                Step::Attempt(_) => call.failed(now, core.routing(), Failed::NotSent, "refused"),
                Step::Wait(until) => now = until,
                Step::Done(result) => {
                    assert_eq!(result.unwrap_err().kind, ErrorKind::Unreachable);
                    assert!(now >= Mono(0) + 5 * SECOND);
                    break;
                }
            }
        }
    }

    #[test]
    fn write_without_request_id_is_not_retried_once_sent() {
        let mut core = core();
        let mut call = begin(&mut core, "FLUSHALL");
        let mut now = Mono(0);
        attempt(&mut core, &mut call, &mut now);
        call.failed(now, core.routing(), Failed::Broken, "hung up");
        assert_eq!(end(&mut core, &mut call, now).unwrap_err().kind, ErrorKind::Unknown);
    }

    #[test]
    fn command_error_is_final_even_after_an_ambiguous_attempt() {
        let mut core = core();
        let mut call = begin(&mut core, "INCR k");
        let mut now = Mono(0);
        attempt(&mut core, &mut call, &mut now);
        call.failed(now, core.routing(), Failed::Broken, "hung up");
        let second = attempt(&mut core, &mut call, &mut now);
        answer(&mut core, &mut call, now, &second, Reply::wrong_type());
        assert_eq!(end(&mut core, &mut call, now).unwrap_err().kind, ErrorKind::Refused);
    }

    #[test]
    fn command_error_carries_a_session_token() {
        let mut core = core();
        let mut call = begin(&mut core, "GET k");
        let mut now = Mono(0);
        let first = attempt(&mut core, &mut call, &mut now);
        let meta = Reply::Map(vec![(Reply::bulk("token"), Reply::bulk("abc"))]);
        answer(&mut core, &mut call, now, &first, Reply::Array(vec![Reply::wrong_type(), meta]));
        assert_eq!(end(&mut core, &mut call, now).unwrap_err().kind, ErrorKind::Refused);
        assert_eq!(call.token(), Some("abc"));
    }

    #[test]
    fn the_first_attempt_asks_for_the_map_and_the_next_goes_to_the_leader() {
        let mut core = core();
        let mut call = begin(&mut core, "GET k");
        let mut now = Mono(0);
        let first = attempt(&mut core, &mut call, &mut now);
        assert_eq!(first.commands[1], slot_map_request());
        let leader = Reply::Array(vec![Reply::bulk("leader"), Reply::Int(9)]);
        let map = Reply::Array(vec![Reply::Array(vec![Reply::Int(0), Reply::Int(16383), leader])]);
        call.answered(now, core.routing(), vec![with_certificate(Reply::Nil), map]);
        end(&mut core, &mut call, now).unwrap();
        core.finish(&mut call);
        let mut call = begin(&mut core, "GET k");
        let second = attempt(&mut core, &mut call, &mut now);
        assert_eq!(&*second.to, "leader:9");
        assert_eq!(second.commands.len(), 1);
    }

    #[test]
    fn only_an_implicit_session_is_given_up() {
        let stranded = format!("NOQUORUM {}", proto::request::session::stranded_message("smaller"));
        for (error, next) in [(stranded, "smaller"), (format!("ERR {}", BadToken::Foreign), "new")] {
            for is_implicit in [false, true] {
                let mut core = core();
                let mut now = Mono(0);
                let mut call = begin(&mut core, "SET k v");
                call.terms.after = Some("old".into());
                call.may_reset = is_implicit;
                let first = attempt(&mut core, &mut call, &mut now);
                answer(&mut core, &mut call, now, &first, Reply::error(error.clone()));
                assert_eq!(call.session_reset().is_some(), is_implicit);
                if is_implicit {
                    let line = command_line(&attempt(&mut core, &mut call, &mut now));
                    assert!(line.contains(&format!("AFTER {next} ID")), "{line}");
                }
            }
        }
    }

    /// The node that has the stranded write would accept a weak write, and strand that as well.
    #[test]
    fn after_a_reset_the_call_returns_to_the_leader() {
        let mut core = core();
        let leader = Reply::Array(vec![Reply::bulk("b"), Reply::Int(1)]);
        let map = Reply::Array(vec![Reply::Array(vec![Reply::Int(0), Reply::Int(16383), leader])]);
        core.routing().learn("a:1", &map);
        let mut now = Mono(0);
        let mut call = begin(&mut core, "INCR@causal k");
        call.allow_session_reset();
        let stranded = format!("BEHIND {}", proto::request::session::stranded_message("smaller"));
        for error in ["BEHIND not new enough", &stranded] {
            let attempt = attempt(&mut core, &mut call, &mut now);
            answer(&mut core, &mut call, now, &attempt, Reply::error(error));
        }
        assert_eq!(&*attempt(&mut core, &mut call, &mut now).to, "b:1");
    }

    fn begin_large_write(core: &mut Core, deadline: Duration, is_fixed: bool) -> Call {
        let value = vec![0; proto::limits::MAX_VALUE_BYTES + 1].into();
        let command = Command::from_words(vec!["SET".into(), "k".into(), value]).unwrap();
        let mut call = core.begin(Mono(0), command, Terms::default(), deadline, SECOND);
        call.allow_for_size(Mono(0), is_fixed);
        call
    }

    fn has_deadline(attempt: &Attempt) -> bool {
        attempt.commands[0].iter().any(|word| word == "DEADLINE")
    }

    #[test]
    fn a_large_write_is_retried_after_the_default_deadline_but_not_forever() {
        let mut core = core();
        let mut call = begin_large_write(&mut core, 5 * SECOND, false);
        let mut now = Mono(0);
        for _ in 0..5 {
            let sent = attempt(&mut core, &mut call, &mut now);
            assert!(!has_deadline(&sent) && sent.until == Mono(0) + MAX_TRANSFER_TIME);
            now = now + 20 * SECOND;
            call.failed(now, core.routing(), Failed::Broken, "reset");
        }
        assert_eq!(end(&mut core, &mut call, now).unwrap_err().kind, ErrorKind::Unknown);
    }

    #[test]
    fn a_large_write_may_use_all_of_an_explicit_deadline_and_no_more() {
        for deadline in [2 * SECOND, 30 * SECOND] {
            let mut core = core();
            let mut call = begin_large_write(&mut core, deadline, true);
            let sent = attempt(&mut core, &mut call, &mut Mono(0));
            assert_eq!((sent.until, has_deadline(&sent)), (Mono(0) + deadline, deadline < NODE_REPLY_TIME));
            call.failed(sent.until, core.routing(), Failed::TimedOut, "silent");
            assert_eq!(end(&mut core, &mut call, sent.until).unwrap_err().kind, ErrorKind::Unknown);
        }
    }

    #[test]
    fn a_read_of_a_value_is_patient_once_an_attempt_has_used_up_its_time() {
        for (text, expected) in
            [("GET k", [false, true, false, false]), ("TTL k", [false; 4]), ("SET k v", [false; 4])]
        {
            let mut core = core();
            let mut call = begin(&mut core, text);
            let mut now = Mono(0);
            call.allow_for_size(now, false);
            let patient = expected.map(|_| {
                let sent = attempt(&mut core, &mut call, &mut now);
                assert_eq!(has_deadline(&sent), !call.is_patient());
                now = now + if call.is_patient() { 2 * SECOND } else { SECOND * 9 / 10 };
                answer(&mut core, &mut call, now, &sent, Reply::error("NOQUORUM timed out"));
                call.is_patient()
            });
            assert_eq!(patient, expected, "{text}");
            assert_eq!(
                end(&mut core, &mut call, Mono(0) + 5 * SECOND).unwrap_err().kind,
                ErrorKind::NoQuorum
            );
        }
    }

    #[test]
    fn node_deadline_is_shorter_than_the_attempt_timeout() {
        let mut core = core();
        let mut call = begin(&mut core, "GET k");
        let mut now = Mono(0);
        let first = attempt(&mut core, &mut call, &mut now);
        assert_eq!(first.until, Mono(0) + SECOND);
        assert!(command_line(&first).contains("DEADLINE 900 "), "{}", command_line(&first));
    }
}
