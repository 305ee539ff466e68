//! Logs each change of the cluster's settings, when this node learns of it.

use metadata::state::{INITIAL_PROTOCOL_SETTING, PROTOCOL_SETTING};
use proto::values::printable::escape;
use std::collections::{BTreeMap, BTreeSet};

type Settings = BTreeMap<String, String>;

/// The settings as of the last change.
#[derive(Debug)]
pub(super) struct SettingsLog(Settings);

impl SettingsLog {
    pub(super) fn new(settings: &Settings) -> SettingsLog {
        SettingsLog(settings.clone())
    }

    /// Logs how these settings differ from the last ones.
    pub(super) fn follow(&mut self, settings: &Settings) {
        let shown = |value: Option<&String>| {
            value.map_or("its default".to_owned(), |value| format!("`{}`", escape(value)))
        };
        for name in self.0.keys().chain(settings.keys()).collect::<BTreeSet<_>>() {
            let old = self.0.get(name);
            let new = settings.get(name);
            // Every new cluster sets its protocol version.
            let is_first = old.is_none() && [INITIAL_PROTOCOL_SETTING, PROTOCOL_SETTING].contains(&&name[..]);
            if old != new && !is_first {
                let name = escape(name);
                let old = shown(old);
                let new = shown(new);
                tracing::info!("the cluster setting `{name}` has changed from {old} to {new}");
            }
        }
        self.0.clone_from(settings);
    }
}
