//! Estimates the reply to a causal or eventual write of one key, and drafts what is logged for it.

use super::at_cut::{Scene, Views};
use super::drafts::{Draft, Trial};
use super::overlays::Viewer;
use super::weak_requests::MissingDependency;
use super::{TentativeContext, protocol_14};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::log_entry::ClientRequestId;
use proto::reply::Reply;
use proto::session::Session;
use proto::tentative::Dots;
use storage::state::ShardState;
use worker::weak_action::WeakAction;

/// The result of a write on the visible value of its key.
pub(super) struct Estimate {
    pub(super) reply: Reply,
    /// `None` if there is nothing to log.
    pub(super) draft: Option<Draft>,
    /// The version of the underlying committed value.
    pub(super) version: Timestamp,
    /// The newest commit timestamp that the write observed, and the unresolved writes that it saw.
    pub(super) seen: Timestamp,
    pub(super) dots: Dots,
    /// What a cut must cover to show all that this node has of the key.
    pub(super) hidden: Session,
    /// Whether the visible value lacks a part that only another node has.
    pub(super) lacks_copy: bool,
    /// Whether the reply reflects unresolved writes of the key.
    pub(super) is_tentative: bool,
}

impl Views<'_> {
    /// Tries an action from `WeakAction::split`. It counts as the newest write of its key.
    pub(super) fn estimate(
        &mut self,
        ctx: &TentativeContext<'_>,
        scene: Scene<'_>,
        key: &Bytes,
        action: WeakAction,
        client: Option<&ClientRequestId>,
    ) -> Result<Estimate, MissingDependency> {
        let (source, committed) = (self.source, scene.committed(self.source));
        let beneath = scene.version_beneath(source, key);
        let version = beneath.unwrap_or_else(|| committed.state.version_of(key));
        let mut estimate = Estimate {
            reply: Reply::OK,
            draft: None,
            version,
            seen: version,
            dots: Dots::NONE,
            hidden: Session::default(),
            lacks_copy: false,
            is_tentative: false,
        };
        let state = match action {
            WeakAction::Command(write) if write.as_plain_set().is_some() => {
                return Ok(Estimate { draft: Some(Draft::of_plain_set(write)), ..estimate });
            }
            _ if !action.reply_depends_on_state() => {
                ShardState::sparse(Timestamp::from_wall_ms(source.now_ms))
            }
            _ => {
                let view = self.take(scene, key, Viewer::Writer)?;
                estimate.is_tentative = beneath.is_some()
                    || view.shows_writes()
                    || source.holdings.has_key_after(key, source.machine.arbitration.marks());
                scene.join_hidden(source, key, &view, &mut estimate.hidden);
                // Only one attempt of a write takes effect, so the reply must not count earlier
                // ones.
                let repeated = client.filter(|id| view.has_id(id));
                let without = repeated.map(|id| self.without(scene, key, id)).transpose();
                let state = without.map(|without| {
                    let view = without.as_ref().unwrap_or(&view);
                    view.join_dependencies(committed, &mut estimate.dots, &mut estimate.seen);
                    estimate.lacks_copy = view.lacks_copy();
                    view.scratch()
                });
                self.put_back(scene, Viewer::Writer, view);
                state?
            }
        };
        let mut trial = Trial::new(key, state);
        let reply = match action {
            WeakAction::Command(write) => trial.write(write),
            WeakAction::Transaction(steps) => trial.transaction(steps),
        };
        let is_supported = |draft: &Draft| !(draft.write.is_expire_nx() && protocol_14::is_used(ctx));
        Ok(Estimate { draft: trial.finish(client.map(|_| &reply)).filter(is_supported), reply, ..estimate })
    }
}

/// Combines the replies of a command that was split into several writes: OK, or their sum.
pub(super) fn combine_replies(mut replies: Vec<Reply>) -> Reply {
    if replies.len() == 1 {
        return replies.remove(0);
    }
    let sum: i64 = replies.iter().map(|reply| if let Reply::Int(number) = reply { *number } else { 0 }).sum();
    if replies.contains(&Reply::OK) { Reply::OK } else { Reply::Int(sum) }
}
