//! The file that stores state between calls of `cart`: the cart's name, the session, and the node
//! addresses, so that the next call can use another node if this one is down.

use super::Shape;
use console::terminal::exit::Failure;
use console::terminal::text;
use quartet_client::blocking::Place;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// The contents of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedState {
    pub(super) name: String,
    pub(super) list: bool,
    pub(super) token: Option<String>,
    /// The time of the newest stamp that was made or seen.
    pub(super) newest: u64,
    /// `HOST:PORT` of each node, the most recently used first.
    pub(super) nodes: Vec<String>,
}

impl SavedState {
    pub(super) fn shape(&self) -> Shape {
        if self.list { Shape::List } else { Shape::Set }
    }

    pub(super) fn set_nodes(&mut self, here: &Place, all: &[Place]) {
        let others = all.iter().filter(|place| *place != here);
        self.nodes = [here].into_iter().chain(others).map(|place| place.address.clone()).collect();
    }
}

/// Loads the saved state, or returns `None` if no user is logged in.
pub(super) fn load(file: &Path) -> Result<Option<SavedState>, Failure> {
    match text::read(file) {
        Ok(text) => serde_json::from_str(&text).map(Some).map_err(|error| {
            Failure::bad_input(format!("{} is damaged ({error}); remove it and log in again", file.display()))
        }),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Failure::bad_input(format!("cannot read {}: {error}", file.display()))),
    }
}

pub(super) fn save(file: &Path, saved: &SavedState) -> Result<(), Failure> {
    let text = serde_json::to_string(saved).expect("strings and numbers are valid JSON");
    let dir = file.parent().filter(|dir| !dir.as_os_str().is_empty());
    let made = dir.map_or(Ok(()), std::fs::create_dir_all);
    // The rename makes the update atomic for readers.
    let temporary = file.with_extension("new");
    let written = made
        .and_then(|()| std::fs::write(&temporary, text + "\n"))
        .and_then(|()| std::fs::rename(&temporary, file));
    written.map_err(|error| {
        Failure::bad_input(format!(
            "cannot write {}: {error}; choose another file with --state",
            file.display()
        ))
    })
}

/// Removes the file.
pub(super) fn remove(file: &Path) -> Result<(), Failure> {
    match std::fs::remove_file(file) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(Failure::bad_input(format!("cannot remove {}: {error}", file.display())))
        }
        _ => Ok(()),
    }
}

/// Reads text that may be a state file, for the fuzz targets.
pub(super) fn read_all(text: &str) {
    if let Ok(saved) = serde_json::from_str::<SavedState>(text) {
        let again = serde_json::to_string(&saved).expect("strings and numbers are valid JSON");
        assert_eq!(serde_json::from_str::<SavedState>(&again).ok(), Some(saved));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_round_trips() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("new dir").join("cart.json");
        assert_eq!(load(&file).unwrap(), None);
        let mut saved = SavedState {
            name: "alice".to_owned(),
            list: true,
            token: Some("abc".to_owned()),
            newest: u64::MAX,
            nodes: Vec::new(),
        };
        let place = |node| Place { node, address: format!("h:{node}") };
        saved.set_nodes(&place(2), &[place(1), place(2), place(3)]);
        assert_eq!(saved.nodes, ["h:2", "h:1", "h:3"]);
        save(&file, &saved).unwrap();
        assert_eq!(load(&file).unwrap(), Some(saved));
        std::fs::write(&file, "{").unwrap();
        assert!(load(&file).is_err());
        remove(&file).unwrap();
        remove(&file).unwrap();
        assert_eq!(load(&file).unwrap(), None);
    }
}
