//! What an origin logs until its cluster uses protocol 16. The log cannot evaluate some commands
//! under those rules, so the trial (`drafts`) decides them:
//!
//! * GETEX and EXPIRE NX become a plain change of the expiry, or nothing. If EXPIRE NX finds no
//!   key, it keeps its condition, because the key may be on its way to this replica.
//! * ZREMRANGEBYSCORE and its siblings become a ZREM of the members that the origin saw.
//! * A write of a JSON document takes the form that `datatypes::json::tentative_form` describes.
//! * An expiry in the past becomes a DEL.

use super::drafts::Trial;
use proto::ops::{KeyWrite, SortedSetWrite, StringWrite, Write};
use proto::reply::Reply;

impl Trial<'_> {
    /// Tries a write that has absolute times, and returns its reply.
    pub(super) fn write_as_released(&mut self, write: Write) -> Reply {
        let is_range = matches!(write, Write::SortedSet(SortedSetWrite::RemoveRange { .. }));
        let logged_form = match write {
            Write::Json(write) => datatypes::json::tentative_form(&self.state, write),
            other => self.with_named_members(other),
        };
        let write = match logged_form {
            Ok(write) => write,
            Err(reply) => return reply,
        };
        let before = self.expiry();
        let at = self.state.last();
        let replaces_element = self.replaces_element(&write);
        let reply = datatypes::apply(&mut self.state, at, &write).reply;
        let after = self.expiry();
        let keeps_condition = write.is_expire_nx() && before.is_none() && self.writes.is_empty();
        if reply.is_error() || write.is_decided_by_origin() && before == after && !keeps_condition {
            return reply;
        }
        let sets_expiry = write.changes_only_expiry() || write.is_decided_by_origin();
        let own_expiry = match &write {
            Write::Key(KeyWrite::ExpireAt { at_ms, .. }) => Some(u64::try_from(*at_ms).unwrap_or(0)),
            _ => None,
        };
        let is_in_past = own_expiry.is_some_and(|at_ms| at_ms <= at.wall_ms());
        self.removes_range |= is_range;
        self.is_rewritten |= sets_expiry;
        self.returns_value = after.is_some() && matches!(write, Write::String(StringWrite::GetEx { .. }));
        let logged = match after {
            _ if keeps_condition => write,
            None if is_in_past || sets_expiry && before.is_some() || is_set(&write) => {
                self.is_rewritten = true;
                Write::Key(KeyWrite::Del { keys: vec![self.key.clone()] })
            }
            Some(expires_at_ms) if sets_expiry => Write::expiry(self.key.clone(), expires_at_ms),
            _ => write,
        };
        let shortens = before
            .zip(after)
            .is_some_and(|(before, after)| after.unwrap_or(u64::MAX) < before.unwrap_or(u64::MAX));
        self.removes |= replaces_element || shortens || logged.replaces_value() || logged.removes_elements();
        // The log sets every expiry of a transaction to its final lifetime. An expiry of a value
        // that has ended must not apply to the next one.
        if before.is_none() || after.is_none() {
            self.writes.retain(|earlier| !earlier.changes_only_expiry());
        }
        self.until_ms = match after {
            Some(expires_at_ms) => expires_at_ms,
            None if logged.replaces_value() => None,
            None if sets_expiry => own_expiry,
            None => self.until_ms,
        };
        self.writes.push(logged);
        reply
    }
}

fn is_set(write: &Write) -> bool {
    write.replaces_value() && matches!(write, Write::String(_))
}
