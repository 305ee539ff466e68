//! A page of reads that go to one node as one pipeline.
//!
//! A [`Call`](super::Call) for a placeholder command chooses the node, and retries. Each of its
//! attempts carries the whole page instead, so all replies come from one attempt.

use super::call::Attempt;
use super::command::{Access, Command};
use super::verdict::{Verdict, classify};
use crate::answer::Answer;
use crate::error::{Error, ErrorKind};
use crate::terms::Terms;
use bytes::Bytes;
use proto::values::reply::Reply;
use std::time::Duration;

/// The reads, and their results once an attempt has succeeded.
#[derive(Debug)]
pub(crate) struct Page {
    commands: Vec<Command>,
    results: Vec<Result<Answer, Error>>,
}

impl Page {
    pub(crate) fn new(commands: Vec<Command>) -> Result<Page, Error> {
        if commands.iter().any(|command| command.access() != Access::Read) {
            return Err(Error::invalid("a page may have only reads; send writes as a transaction"));
        }
        Ok(Page { commands, results: Vec::new() })
    }

    /// The command of the call. It is never sent, and gets as much time as the page needs.
    pub(crate) fn placeholder(&self) -> Result<Command, Error> {
        let name = if self.commands.iter().any(Command::may_return_large_value) { "DUMP" } else { "PING" };
        Command::without_key(vec![Bytes::from_static(name.as_bytes())], Access::Read)
    }

    /// Replaces the placeholder in an attempt, which times out after `left`.
    pub(crate) fn fill(&self, attempt: &mut Attempt, left: Option<Duration>) {
        let terms = Terms::default();
        attempt.commands.splice(..1, self.commands.iter().map(|command| command.words(&terms, None, left)));
    }

    /// Takes the replies to the reads, and returns the replies for the call. The placeholder gets
    /// the first error that calls for another attempt.
    pub(crate) fn answered(&mut self, mut replies: Vec<Reply>) -> Vec<Reply> {
        let others = replies.split_off(self.commands.len());
        let mut outcome = Reply::OK;
        self.results.clear();
        for (command, reply) in self.commands.iter().zip(replies) {
            match classify(reply, command.wrapped()) {
                Verdict::Final(answer) => self.results.push(Ok(answer)),
                Verdict::Refused(why) => self.results.push(Err(Error::new(ErrorKind::Refused, why))),
                Verdict::Error(kind, why) => self.results.push(Err(Error::new(kind, why))),
                Verdict::Moved(_, address) => {
                    outcome = Reply::error(format!("CLUSTERDOWN the node redirects to {address}"));
                    break;
                }
                Verdict::Unknown(why) => {
                    outcome = Reply::error(format!("TRYAGAIN {why}"));
                    break;
                }
                Verdict::Retry(why) | Verdict::Behind(why) | Verdict::Elsewhere(why) => {
                    outcome = Reply::error(why);
                    break;
                }
            }
        }
        [outcome].into_iter().chain(others).collect()
    }

    /// The result of each read, after the call has succeeded.
    pub(crate) fn into_results(self) -> Vec<Result<Answer, Error>> {
        self.results
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(line: &'static str) -> Command {
        Command::from_words(line.split(' ').map(Bytes::from).collect()).unwrap()
    }

    #[test]
    fn one_temporary_error_repeats_the_page_and_other_errors_are_results() {
        let mut page = Page::new(vec![command("DUMP a"), command("DUMP b")]).unwrap();
        let busy = Reply::error("TRYAGAIN busy");
        assert_eq!(page.answered(vec![Reply::bulk("old"), busy.clone()]), [busy]);
        let map = Reply::Array(Vec::new());
        let replies = vec![Reply::bulk("new"), Reply::error("NOPERM no"), map.clone()];
        assert_eq!(page.answered(replies), [Reply::OK, map]);
        let results: Vec<_> = page.into_results().into_iter().map(|it| it.map(|it| it.reply)).collect();
        assert_eq!(results, [Ok(Reply::bulk("new")), Err(Error::invalid("NOPERM no"))]);
        assert!(Page::new(vec![command("DEL a")]).is_err());
    }
}
