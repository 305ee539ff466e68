//! Groups the commands and options of `--help` by purpose. clap has no headings for subcommands, so
//! it renders each group as a list of its own.

use clap::{Arg, Command};

type Groups = &'static [(&'static str, &'static str)];

const COMMANDS: Groups = &[
    ("Run a cluster", "dev start certs"),
    ("Read and write", "get put del keys cas incr append conflicts watch lock"),
    ("Inspect", "status doctor wait where trace peer-protocol"),
    ("Administer", "settings users drain leave plan rebuild recover"),
    ("Move data", "backup restore migrate import export"),
    ("Test and learn", "demo cart run check fault bench"),
    ("Shell", "completions man"),
];

/// The beginnings of the names of `start`'s options. The first match counts.
const NODE_OPTIONS: Groups = &[
    ("Addresses and ports", "listen advertise sentinel resp- level-port standalone- http- peer-port"),
    ("Cluster", "join bootstrap replicas shards zone region"),
    ("Resources", "cores memory script"),
    (
        "Passwords and audit log",
        "requirepass cluster-secret old-cluster admin- metrics- allow-open allowed-host audit",
    ),
    ("TLS", "tls peer-"),
];

/// The beginnings of the names of the options that commands other than `start` share.
const CLIENT_OPTIONS: Groups =
    &[("Consistency", "consistency session max-staleness meta acks"), ("Source server", "source-")];

pub(super) fn apply(command: Command) -> Command {
    let style = *command.get_styles().get_header();
    let lists: String = COMMANDS
        .iter()
        .map(|(heading, names)| {
            let members = names.split(' ').filter_map(|name| command.find_subcommand(name)).enumerate();
            let group =
                Command::new("").subcommands(members.map(|(at, member)| member.clone().display_order(at)));
            let list = group
                .disable_help_subcommand(true)
                .max_term_width(110)
                .help_template("{subcommands}")
                .render_help();
            format!("{style}{heading}:{style:#}\n{}\n", list.ansi())
        })
        .collect();
    command
        .help_template(format!("{{about}}\n\n{{usage-heading}} {{usage}}\n\n{lists}{style}Options:{style:#}\n{{options}}{{after-help}}"))
        .mut_subcommands(|command| {
            let groups = if command.get_name() == "start" { NODE_OPTIONS } else { CLIENT_OPTIONS };
            command.mut_args(|option| with_heading(option, groups))
        })
}

fn with_heading(option: Arg, groups: Groups) -> Arg {
    if option.get_help_heading().is_some() {
        return option;
    }
    let name = option.get_long().unwrap_or_default();
    match groups.iter().find(|(_, starts)| starts.split(' ').any(|start| name.starts_with(start))) {
        Some((heading, _)) => option.help_heading(*heading),
        None => option,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_lists_every_command_once() {
        let help = apply(crate::command()).render_help().to_string();
        for name in crate::command().get_subcommands().map(Command::get_name) {
            assert_eq!(help.matches(&format!("\n  {name} ")).count(), 1, "{name} in:\n{help}");
        }
    }
}
