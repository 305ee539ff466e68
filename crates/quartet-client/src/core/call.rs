//! One operation from its beginning to its one end: which node, which words, when again.
//!
//! One question decides the end: may an earlier try have been applied? Once a write was handed over
//! without an answer, it ends with an answer from the data, or as *unknown*. Reads, and tries that
//! the node expressly refused, leave no such doubt.

use super::command::{Access, Command};
use super::lanes::Number;
use super::routing::{Choice, Routing, map_question};
use super::verdict::{Verdict, judge};
use crate::answer::{self, Answer};
use crate::error::{Error, ErrorKind};
use crate::terms::Terms;
use bytes::Bytes;
use proto::reply::Reply;
use proto::time::Mono;
use std::sync::Arc;
use std::time::Duration;

const FIRST_PAUSE: Duration = Duration::from_millis(5);
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// The driver's next step for a call.
#[derive(Debug)]
pub enum Step {
    /// Make this try, then pass its replies or its failure to the call.
    Attempt(Attempt),
    /// Ask again at this time.
    Wait(Mono),
    /// The call is over. Do not ask again.
    Done(Result<Answer, Error>),
}

/// One try at one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The node, as `HOST:PORT`.
    pub to: Arc<str>,
    /// The commands to send, in this order, on one connection. Each has one reply.
    pub commands: Vec<Vec<Bytes>>,
    /// The time at which the driver gives up, with `Failed::TimedOut`.
    pub until: Mono,
}

/// How a try failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failed {
    /// There was no connection, so nothing was sent.
    NotSent,
    /// The node refused the connection for good, such as after a wrong password. The call ends.
    Denied,
    /// The connection ended, or brought bytes that are no reply, before all replies had come.
    Broken,
    /// The time was over before all replies had come.
    TimedOut,
}

/// One operation under way.
#[derive(Debug)]
pub struct Call {
    command: Command,
    terms: Terms,
    number: Option<Number>,
    deadline: Mono,
    attempt: Duration,
    pause: Duration,
    not_before: Mono,
    /// The node of the last try, if another node is to get the next one.
    avoid: Option<Arc<str>>,
    under_way: Option<Arc<str>>,
    maybe_applied: bool,
    /// A node answered or took a connection, so the cluster is not unreachable.
    heard: bool,
    /// The last node that answered had no replica that was new enough.
    behind: bool,
    trouble: String,
    /// The token of the last reply that had one.
    token: Option<String>,
    end: Option<Result<Answer, Error>>,
}

impl Call {
    pub(crate) fn new(
        command: Command,
        terms: Terms,
        number: Option<Number>,
        deadline: Mono,
        attempt: Duration,
    ) -> Call {
        Call {
            command,
            terms,
            number,
            deadline,
            attempt,
            pause: FIRST_PAUSE,
            not_before: Mono::default(),
            avoid: None,
            under_way: None,
            maybe_applied: false,
            heard: false,
            behind: false,
            trouble: "the deadline had passed before anything was tried".to_owned(),
            token: None,
            end: None,
        }
    }

    /// The next step.
    ///
    /// # Panics
    /// If a try is under way.
    pub fn next(&mut self, now: Mono, routing: &mut Routing) -> Step {
        assert!(self.under_way.is_none(), "one attempt at a time");
        if let Some(end) = self.end.take() {
            return Step::Done(end);
        }
        if now >= self.deadline {
            return Step::Done(Err(self.out_of_time()));
        }
        if now < self.not_before {
            return Step::Wait(self.not_before.min(self.deadline));
        }
        // Any replica may answer this read, so the client spreads such reads over all nodes.
        let slot = self.command.slot().filter(|_| !self.command.is_for_any_node(&self.terms));
        match routing.choose(now, slot, self.avoid.as_deref()) {
            Choice::WaitUntil(until) => Step::Wait(until.min(self.deadline)),
            Choice::Node(to) => {
                self.under_way = Some(to.clone());
                let until = (now + self.attempt).min(self.deadline);
                let mut commands = vec![self.command.words(&self.terms, self.number, until - now)];
                if routing.ask_for_map(now) {
                    commands.push(map_question());
                }
                Step::Attempt(Attempt { to, commands, until })
            }
        }
    }

    /// Takes all replies to the commands of the try, in their order.
    pub fn answered(&mut self, now: Mono, routing: &mut Routing, replies: Vec<Reply>) {
        let from = self.under_way.take().expect("an attempt is under way");
        let mut replies = replies.into_iter();
        let reply = replies.next().expect("one reply a command");
        routing.answered(&from);
        if let Some(map) = replies.next() {
            routing.learn(&from, &map);
        }
        self.heard = true;
        self.behind = false;
        if let Some(token) = answer::token(&reply).filter(|_| self.command.wrapped()) {
            self.token = Some(token.to_owned());
        }
        match judge(reply, self.command.wrapped()) {
            Verdict::Final(answer) => self.end = Some(Ok(answer)),
            Verdict::Refused(message) => self.end = Some(Err(Error::new(ErrorKind::Refused, message))),
            // This error does not come from the data, so earlier tries may still have been applied.
            Verdict::Error(kind, message) => {
                self.end = Some(Err(Error::new(self.unless_applied(kind), message)));
            }
            Verdict::Retry(message) => {
                routing.doubt();
                self.again(now, message, None);
            }
            Verdict::Behind(message) => {
                self.behind = true;
                self.again(now, message, Some(from));
            }
            Verdict::Elsewhere(message) => {
                routing.doubt();
                self.again(now, message, Some(from));
            }
            Verdict::Moved(slot, address) => {
                routing.moved(slot, &address);
                self.trouble = format!("{from} sent us to {address}");
                self.avoid = None;
                self.hold_back(now);
            }
            Verdict::Unknown(message) => {
                routing.doubt();
                self.handed_over(now, message, None);
            }
        }
    }

    /// Takes the failure of the try. `what` is the reason, for a person.
    pub fn failed(&mut self, now: Mono, routing: &mut Routing, how: Failed, what: &str) {
        let from = self.under_way.take().expect("an attempt is under way");
        let message = format!("{from}: {what}");
        if how == Failed::Denied {
            self.end = Some(Err(Error::new(self.unless_applied(ErrorKind::Invalid), message)));
            return;
        }
        routing.failed(now, &from);
        match how {
            Failed::NotSent => {
                self.trouble = message;
                self.avoid = Some(from);
            }
            Failed::Broken | Failed::TimedOut => {
                self.heard = true;
                self.handed_over(now, message, Some(from));
            }
            Failed::Denied => unreachable!("returned above"),
        }
    }

    /// The token of the session after this call, if a node has returned one. A refusal shows what
    /// the key holds, so it brings a token too.
    pub(crate) fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    pub(crate) fn take_number(&mut self) -> Option<Number> {
        self.number.take()
    }

    /// The try was handed over, and its fate is not known.
    fn handed_over(&mut self, now: Mono, message: String, from: Option<Arc<str>>) {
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
        self.trouble = message;
        self.avoid = avoid;
        self.hold_back(now);
    }

    fn hold_back(&mut self, now: Mono) {
        self.not_before = now + self.pause;
        self.pause = (self.pause * 2).min(LONGEST_PAUSE);
    }

    fn unless_applied(&self, kind: ErrorKind) -> ErrorKind {
        if self.maybe_applied { ErrorKind::Unknown } else { kind }
    }

    fn out_of_time(&self) -> Error {
        let kind = self.unless_applied(match (self.heard, self.behind) {
            (_, true) => ErrorKind::Behind,
            (true, false) => ErrorKind::NoQuorum,
            (false, false) => ErrorKind::Unreachable,
        });
        Error::new(kind, format!("no answer by the deadline; last: {}", self.trouble))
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
                    assert!(until > *now, "waiting must get on");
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

    fn said(attempt: &Attempt) -> String {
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
    fn a_missing_script_does_not_prove_that_an_earlier_try_failed() {
        for (text, missing) in
            [("EVALSHA s 1 k", "NOSCRIPT No matching"), ("FCALL f 1 k", "ERR Function not found")]
        {
            for (is_resent, kind) in [(false, ErrorKind::Refused), (true, ErrorKind::Unknown)] {
                let (mut core, mut now) = (core(), Mono(0));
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
    fn a_write_keeps_its_number_through_all_tries_and_goes_to_another_node() {
        let mut core = core();
        let mut call = begin(&mut core, "SET k v");
        let mut now = Mono(0);
        let first = attempt(&mut core, &mut call, &mut now);
        call.failed(now, core.routing(), Failed::Broken, "hung up");
        let second = attempt(&mut core, &mut call, &mut now);
        assert_ne!(first.to, second.to);
        let id = format!(" ID {:032x}.1:1 ", 7);
        assert!(said(&first).contains(&id), "{}", said(&first));
        assert!(said(&second).contains(&id), "{}", said(&second));
        answer(&mut core, &mut call, now, &second, with_certificate(Reply::OK));
        assert_eq!(end(&mut core, &mut call, now).unwrap().reply, Reply::OK);
    }

    #[test]
    fn a_write_that_was_handed_over_and_never_answered_is_unknown_and_not_failed() {
        let mut core = core();
        let mut call = begin(&mut core, "SET k v");
        let mut now = Mono(0);
        attempt(&mut core, &mut call, &mut now);
        call.failed(now, core.routing(), Failed::TimedOut, "silent");
        let second = attempt(&mut core, &mut call, &mut now);
        answer(&mut core, &mut call, now, &second, Reply::error("NOQUORUM nobody there"));
        let error = end(&mut core, &mut call, Mono(0) + 5 * SECOND).unwrap_err();
        assert_eq!(error.kind, ErrorKind::Unknown);
    }

    #[test]
    fn a_write_with_the_callers_own_number_is_repeated_as_it_is_and_ends_as_unknown() {
        let mut core = core();
        let text = "WITH k linearizable ID me:1 DO SET k v";
        let mut call = begin(&mut core, text);
        let mut now = Mono(0);
        let first = attempt(&mut core, &mut call, &mut now);
        call.failed(now, core.routing(), Failed::TimedOut, "silent");
        let second = attempt(&mut core, &mut call, &mut now);
        assert_eq!((&*said(&first), &*said(&second)), (text, text));
        answer(&mut core, &mut call, now, &second, Reply::error("NOQUORUM nobody there"));
        let error = end(&mut core, &mut call, Mono(0) + 5 * SECOND).unwrap_err();
        assert_eq!(error.kind, ErrorKind::Unknown);
    }

    #[test]
    fn a_write_that_was_only_refused_has_no_quorum_and_is_not_unknown() {
        let mut core = core();
        let mut call = begin(&mut core, "SET k v");
        let mut now = Mono(0);
        let first = attempt(&mut core, &mut call, &mut now);
        answer(&mut core, &mut call, now, &first, Reply::error("CLUSTERDOWN no leader"));
        let error = end(&mut core, &mut call, Mono(0) + 5 * SECOND).unwrap_err();
        assert_eq!(error.kind, ErrorKind::NoQuorum);
    }

    #[test]
    fn a_replica_that_is_behind_is_left_for_another_and_the_end_says_behind() {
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
    fn nothing_that_listens_is_unreachable() {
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
    fn what_has_no_number_is_not_repeated_once_it_was_handed_over() {
        let mut core = core();
        let mut call = begin(&mut core, "FLUSHALL");
        let mut now = Mono(0);
        attempt(&mut core, &mut call, &mut now);
        call.failed(now, core.routing(), Failed::Broken, "hung up");
        assert_eq!(end(&mut core, &mut call, now).unwrap_err().kind, ErrorKind::Unknown);
    }

    #[test]
    fn a_refusal_by_the_state_is_the_end_whatever_happened_before() {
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
    fn a_refusal_by_the_state_brings_a_token_as_every_answer_does() {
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
        assert_eq!(first.commands[1], map_question());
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
    fn a_try_leaves_the_node_time_to_say_how_it_ended() {
        let mut core = core();
        let mut call = begin(&mut core, "GET k");
        let mut now = Mono(0);
        let first = attempt(&mut core, &mut call, &mut now);
        assert_eq!(first.until, Mono(0) + SECOND);
        assert!(said(&first).contains("DEADLINE 900 "), "{}", said(&first));
    }
}
