//! Carries out one command that changes users, exactly once.
//!
//! The caller polls with the node's copy of the users, and proposes the change that it gets,
//! repeatedly if necessary. If another change takes the revision, the command is evaluated again on
//! the new users. A command without effect is proposed too, because the copy may be stale.

use super::{Rules, UserChange, Users};
use crate::change::{Change, ChangeOutcome};
use bytes::Bytes;
use proto::acl::{DEFAULT_USER, User};
use std::collections::BTreeMap;
use std::fmt;

/// A command that changes users.
#[derive(Clone)]
pub enum Edit {
    /// `ACL SETUSER`: a name and rules.
    Set(String, Vec<Bytes>),
    /// `ACL DELUSER`.
    Delete(Vec<String>),
    /// An ACL file. Other users are deleted, except the default user.
    Replace(BTreeMap<String, User>),
}

/// The rules may contain passwords.
impl fmt::Debug for Edit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Edit(…)")
    }
}

/// The effect of a command on one user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// The user is new.
    Created(String),
    /// Its rules have changed.
    Changed(String),
    /// It was deleted.
    Deleted(String),
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Difference::Created(name) => write!(f, "create {name}"),
            Difference::Changed(name) => write!(f, "change {name}"),
            Difference::Deleted(name) => write!(f, "delete {name}"),
        }
    }
}

/// The state of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Propose [`Proposal::change`] now.
    New,
    /// That change is not applied yet. It may be proposed again.
    Pending,
    /// The command has taken effect.
    Applied,
    /// The command is invalid for the current users, and has no effect.
    Invalid(String),
    /// So many changes have followed that the outcome is unknown.
    Unknown,
}

/// A command in progress.
#[derive(Debug)]
pub struct Proposal {
    edit: Edit,
    id: u64,
    /// The default user while the cluster does not store it, and its password in place of `nopass`.
    default: User,
    change: Option<UserChange>,
    differences: Vec<Difference>,
}

impl Proposal {
    /// `id` must be random. `default` is the node's default user, from its options.
    pub fn new(edit: Edit, id: u64, default: User) -> Proposal {
        Proposal { edit, id, default, change: None, differences: Vec::new() }
    }

    /// Advances the command with the node's copy of the users.
    pub fn poll(&mut self, users: &Users) -> Progress {
        if let Some(change) = &self.change {
            match users.change_after(change.revision) {
                _ if users.revision <= change.revision => return Progress::Pending,
                Some(id) if id == self.id => return Progress::Applied,
                Some(_) => {}
                None => return Progress::Unknown,
            }
        }
        self.change = None;
        self.evaluate(users).map_or_else(Progress::Invalid, |()| Progress::New)
    }

    /// The change to propose.
    pub fn change(&self) -> Option<Change> {
        self.change.clone().map(Change::Users)
    }

    /// The effect of that change.
    pub fn differences(&self) -> &[Difference] {
        &self.differences
    }

    fn evaluate(&mut self, users: &Users) -> Result<(), String> {
        let stored = |name: &str| users.by_name.get(name).map(|user| &user.rules);
        let mut wanted: BTreeMap<String, Option<Rules>> = BTreeMap::new();
        match &self.edit {
            Edit::Set(name, rules) => {
                let before = match stored(name) {
                    Some(rules) if name == DEFAULT_USER => {
                        User::stored(name, &rules.0).with_fallback_passwords(&self.default)
                    }
                    Some(rules) => User::stored(name, &rules.0),
                    None if name == DEFAULT_USER => self.default.clone(),
                    None => User::new(name),
                };
                let user = before.with_rules(rules).map_err(|error| error.to_string())?;
                wanted.insert(name.clone(), Some(Rules(user.rules())));
            }
            Edit::Delete(names) if names.iter().any(|name| name == DEFAULT_USER) => {
                return Err("The 'default' user cannot be removed".to_owned());
            }
            Edit::Delete(names) => wanted.extend(names.iter().map(|name| (name.clone(), None))),
            Edit::Replace(all) => {
                let others = users.by_name.keys().filter(|name| *name != DEFAULT_USER);
                wanted.extend(others.map(|name| (name.clone(), None)));
                wanted.extend(all.iter().map(|(name, user)| (name.clone(), Some(Rules(user.rules())))));
                // Applying an unchanged listing of the users changes nothing.
                if stored(DEFAULT_USER).is_none()
                    && self.default.is_open()
                    && all.get(DEFAULT_USER).is_some_and(|user| user.rules() == self.default.rules())
                {
                    wanted.remove(DEFAULT_USER);
                }
            }
        }
        wanted.retain(|name, rules| stored(name) != rules.as_ref());
        let difference = |(name, rules): (&String, &Option<Rules>)| match rules {
            None => Difference::Deleted(name.clone()),
            Some(_) if stored(name).is_some() || name == DEFAULT_USER => Difference::Changed(name.clone()),
            Some(_) => Difference::Created(name.clone()),
        };
        self.differences = wanted.iter().map(difference).collect();
        let change = UserChange { revision: users.revision, id: self.id, users: wanted };
        if let ChangeOutcome::Rejected(why) = users.clone().apply(&change) {
            return Err(why.to_string());
        }
        self.change = Some(change);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::MAX_RECENT_USER_CHANGES;
    use proto::limits::MAX_USERS;

    fn proposal(id: u64, edit: Edit) -> Proposal {
        Proposal::new(edit, id, User::unrestricted(DEFAULT_USER, Some(b"sesame")))
    }

    fn set(name: &str, rule: &'static str) -> Edit {
        Edit::Set(name.to_owned(), vec![Bytes::from(rule)])
    }

    fn run(users: &mut Users, id: u64, edit: Edit) -> UserChange {
        let mut proposal = proposal(id, edit);
        assert_eq!(proposal.poll(users), Progress::New);
        let change = proposal.change.clone().unwrap();
        assert_eq!(users.apply(&change), ChangeOutcome::Applied);
        assert_eq!(proposal.poll(users), Progress::Applied);
        change
    }

    #[test]
    fn a_repeated_change_does_not_bring_a_deleted_user_back() {
        let mut users = Users::default();
        let creation = run(&mut users, 1, set("ann", "on"));
        run(&mut users, 2, Edit::Delete(vec!["ann".to_owned()]));
        assert_eq!(users.apply(&creation), ChangeOutcome::Unchanged);
        assert!(users.by_name.is_empty());
        run(&mut users, 3, set("ann", "on"));
        run(&mut users, 4, set("ann", "+get"));
        assert_eq!(users.by_name["ann"].created, 3);
    }

    #[test]
    fn concurrent_commands_both_take_effect() {
        let mut users = Users::default();
        let mut late = proposal(1, set("ann", "+get"));
        assert_eq!((late.poll(&users), late.poll(&users)), (Progress::New, Progress::Pending));
        let stale = late.change.clone().unwrap();
        run(&mut users, 2, set("ann", "+set"));
        std::assert_matches!(users.apply(&stale), ChangeOutcome::Rejected(_));
        assert_eq!(late.poll(&users), Progress::New);
        users.apply(late.change.as_ref().unwrap());
        assert_eq!(users.by_name["ann"].rules.0.join(" "), "off resetchannels -@all +set +get");
        for id in 0..MAX_RECENT_USER_CHANGES as u64 {
            run(&mut users, 10 + id, set("bob", "on"));
        }
        assert_eq!(late.poll(&users), Progress::Unknown);
    }

    #[test]
    fn the_default_user_keeps_its_password_and_is_never_deleted() {
        let mut users = Users::default();
        run(&mut users, 1, set(DEFAULT_USER, "-flushall"));
        run(&mut users, 2, set("ann", "on"));
        run(&mut users, 3, Edit::Replace([("bob".to_owned(), User::new("bob"))].into()));
        assert_eq!(users.by_name.keys().collect::<Vec<_>>(), ["bob", DEFAULT_USER]);
        let default = User::stored(DEFAULT_USER, &users.by_name[DEFAULT_USER].rules.0);
        assert!(default.accepts(b"sesame") && !default.is_open());
        let deletion = proposal(4, Edit::Delete(vec![DEFAULT_USER.to_owned()])).poll(&users);
        std::assert_matches!(deletion, Progress::Invalid(_));
    }

    #[test]
    fn the_number_of_users_is_limited() {
        let all =
            (0..MAX_USERS).map(|number| number.to_string()).map(|name| (name.clone(), User::new(&name)));
        let mut users = Users::default();
        run(&mut users, 1, Edit::Replace(all.collect()));
        assert!(
            matches!(proposal(2, set("ann", "on")).poll(&users), Progress::Invalid(why) if why.contains("1024"))
        );
    }
}
