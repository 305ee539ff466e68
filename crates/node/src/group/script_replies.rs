//! Replies of scripts in a cluster that is being upgraded.
//!
//! A script's reply enters the log, so every node must be able to decode it. Nodes before
//! `Versions::SCRIPT_REPLIES` reject big numbers and deep nesting.

use proto::limits::MAX_EARLY_NESTING;
use proto::reply::Reply;
use proto::versions::Versions;

/// The reply in a form that every node of a cluster with this protocol version decodes.
pub(super) fn for_protocol(mut reply: Reply, protocol: u8) -> Reply {
    if protocol < Versions::SCRIPT_REPLIES {
        // One level is left for the array of EXEC.
        restrict(&mut reply, MAX_EARLY_NESTING - 1);
    }
    reply
}

fn restrict(reply: &mut Reply, levels: usize) {
    match reply {
        Reply::BigNumber(digits) => *reply = Reply::bulk(std::mem::take(digits)),
        Reply::Array(_) | Reply::Set(_) | Reply::Map(_) if levels == 0 => {
            *reply = Reply::error("ERR reply nested too deep");
        }
        Reply::Array(items) | Reply::Set(items) => {
            items.iter_mut().for_each(|item| restrict(item, levels - 1))
        }
        Reply::Map(pairs) => {
            for (name, value) in pairs {
                restrict(name, levels - 1);
                restrict(value, levels - 1);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nested(depth: usize, innermost: Reply) -> Reply {
        (0..depth).fold(innermost, |inner, _| Reply::Array(vec![inner]))
    }

    #[test]
    fn older_nodes_get_only_replies_that_they_can_decode() {
        let (old, new) = (Versions::SCRIPT_REPLIES - 1, Versions::SCRIPT_REPLIES);
        let big = || Reply::BigNumber("7".into());
        assert_eq!(for_protocol(nested(20, big()), new), nested(20, big()));
        assert_eq!(for_protocol(nested(15, big()), old), nested(15, Reply::bulk("7")));
        assert_eq!(
            for_protocol(nested(16, big()), old),
            nested(15, Reply::error("ERR reply nested too deep"))
        );
    }
}
