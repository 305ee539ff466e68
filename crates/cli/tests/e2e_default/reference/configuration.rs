//! Generates the tables of options and commands from the clap definitions, and the table of
//! cluster settings from the limits that nodes enforce.

use super::{assert_generated, cell};
use clap::{Arg, ArgAction};
use cli::AtRestart;
use metadata::limits::{MAX_REPLACE_AFTER_MS, MIN_REPLACE_AFTER_MS};
use proto::limits::MAX_REPLICAS;

const PAGE: &str = "reference/configuration.md";

/// Splits an option's help into its description and its default. A default that clap cannot express
/// is written at the end of the help, as `[default: …]`.
fn description_and_default(option: &Arg) -> (String, String) {
    let help = cell(&option.get_help().expect("every option has help").to_string());
    if let Some((description, default)) =
        help.strip_suffix(']').and_then(|help| help.rsplit_once(" [default: "))
    {
        return (description.to_owned(), default.to_owned());
    }
    let default = match option.get_default_values() {
        [value] => format!("`{}`", value.to_string_lossy()),
        _ if matches!(option.get_action(), ArgAction::SetTrue) => "`false`".to_owned(),
        _ if option.is_required_set() => "required".to_owned(),
        _ => "none".to_owned(),
    };
    (help, default)
}

fn option_row(option: &Arg) -> String {
    let name = option.get_long().expect("`start` has no positional arguments");
    let flag = match option.get_value_names() {
        Some([value]) if option.get_action().takes_values() => format!("--{name} {value}"),
        _ => format!("--{name}"),
    };
    let (key, variable) = match name {
        "config" => ("none".to_owned(), "none".to_owned()),
        _ => (format!("`{name}`"), format!("`{}`", cli::environment_variable(name))),
    };
    let (description, default) = description_and_default(option);
    // Markdown renderers take the text between two dollar signs for a formula.
    let default = default.replace('$', "");
    format!("| `{}` | {key} | {variable} | {default} | {description} |\n", cell(&flag))
}

#[test]
fn start_options_are_documented() {
    let command = cli::command();
    let start = command.find_subcommand("start").expect("the start command exists");
    let rows: String = start.get_arguments().filter(|option| !option.is_hide_set()).map(option_row).collect();
    let header =
        "| Flag | File key | Environment variable | Default | Description |\n|---|---|---|---|---|\n";
    assert_generated(PAGE, "options", &format!("{header}{rows}"));
}

#[test]
fn options_that_do_not_simply_take_effect_at_a_restart_are_documented() {
    let command = cli::command();
    let start = command.find_subcommand("start").expect("the start command exists");
    let mut table = "| Option | Outcome | Details |\n|---|---|---|\n".to_owned();
    for name in start.get_arguments().filter_map(Arg::get_long) {
        match cli::at_restart(name).expect(name) {
            AtRestart::TakesEffect => {}
            AtRestart::Refused(why) => table += &format!("| `--{name}` | refused | {why} |\n"),
            AtRestart::Overridden(why) => table += &format!("| `--{name}` | overridden | {why} |\n"),
        }
    }
    assert_generated(PAGE, "restart", &table);
}

#[test]
fn cluster_settings_are_documented() {
    let min_seconds = MIN_REPLACE_AFTER_MS / 1_000;
    let max_days = MAX_REPLACE_AFTER_MS / 86_400_000;
    let table = format!(
        "| Setting | Default | Range | Description |\n\
         |---|---|---|---|\n\
         | `replicas` | `--replicas` at bootstrap | 1 to {MAX_REPLICAS} | Number of voting replicas of each shard |\n\
         | `replace-after` | `5m` | `{min_seconds}s` to `{max_days}d` | Time after which the replicas of an \
         unreachable node are replaced on other nodes |\n\
         | `stable-reads` | `auto` | `auto`, `on`, `off` | Whether nodes use \
         [stable reads](guarantees.md#stable-reads) for causal requests |\n\
         | `watch-history` | `4mb` | `64kb` to `256mb` | Size of each shard's \
         [change history](../guide/watches.md#history). The default is \
         [higher with few shards](limits.md#limits-of-a-shard) |\n\
         | `voter-regions` | `auto` | regions, separated by commas | The [regions](../operations/regions.md) \
         that get votes, in the order in which leaders prefer them |\n\
         | `archive` | `off` | `expected`, `off` | Whether `doctor` expects an \
         [archiver](../operations/archive.md#monitoring-the-archive). A running one sets `expected` |\n\
         | `local-reads` | `auto` | `auto`, `off` | Whether nearby followers serve linearizable reads \
         [under a lease](../concepts/local-reads.md) |\n"
    );
    assert_generated(PAGE, "settings", &table);
}

#[test]
fn commands_are_documented() {
    let mut table = "| Command | Description |\n|---|---|\n".to_owned();
    for command in cli::command().get_subcommands().filter(|command| !command.is_hide_set()) {
        let names = std::iter::once(command.get_name()).chain(command.get_visible_aliases());
        let names: Vec<String> = names.map(|name| format!("`{name}`")).collect();
        let about = command.get_about().expect("every command has a description").to_string();
        table.push_str(&format!("| {} | {} |\n", names.join(", "), cell(&about)));
    }
    assert_generated("reference/cli.md", "commands", &table);
}
