//! Turns command lines into a Lua script, so that the same lines can be sent as a transaction or as
//! a script. Either returns the array of their replies.
//!
//! The commands' arguments become those of `EVAL`, so a world has only a few different sources.
//!
//! | in a line | meaning |
//! |---|---|
//! | `$2` | the reply to line 2, counted from 0. If that is nil, this line is skipped and nil too |
//! | `$2+1`, `$2-1` | that reply as a number, with an offset |
//! | `#` before the command | the length of the reply instead of the reply |
//! | `SCANALL pattern count` | scans to the end, and returns the number of distinct keys |

use crate::clients::call::Call;
use std::fmt::Write;

const SCAN_ALL: &str = "
local function scan_all(pattern, count)
  local cursor, seen, total = '0', {}, 0
  repeat
    local page = redis.call('SCAN', cursor, 'MATCH', pattern, 'COUNT', count)
    for _, key in ipairs(page[2]) do
      if not seen[key] then seen[key], total = true, total + 1 end
    end
    cursor = page[1]
  until cursor == '0'
  return total
end
";

/// A script that runs these lines, and declares the keys of the first `declared`.
pub(crate) fn script(name: &str, declared: usize, lines: &[String]) -> Call {
    let mut source = format!("-- {name}\nlocal r = {{}}\n");
    let mut arguments = Vec::new();
    if lines.iter().any(|line| line.starts_with("SCANALL")) {
        source += SCAN_ALL;
    }
    for (at, line) in lines.iter().enumerate() {
        writeln!(source, "r[{}] = {}", at + 1, expression(line, &mut arguments))
            .expect("writing to a string cannot fail");
    }
    let keys = lines.iter().take(declared).filter_map(|line| line.split(' ').nth(1));
    let keys: Vec<&str> = keys.filter(|key| !key.contains(['$', '*']) && !key.starts_with("work:")).collect();
    arguments.into_iter().fold(Call::script(&(source + "return r"), &keys), Call::arg)
}

/// A line that only uses this much of the script's budget (`world::slow_commands`).
pub(crate) fn work(units: u64) -> String {
    format!("EXISTS work:{units}")
}

/// The Lua expression for a line. Its constant words are added to `arguments`.
fn expression(line: &str, arguments: &mut Vec<String>) -> String {
    let mut words = line.trim_start_matches('#').split(' ');
    let (function, mut values) = match words.next().unwrap_or_default() {
        "SCANALL" => ("scan_all", Vec::new()),
        name => ("redis.pcall", vec![format!("'{name}'")]),
    };
    let mut terms = Vec::new();
    for word in words {
        let reply = |digit: &u8| format!("r[{}]", digit - b'0' + 1);
        values.push(match word.as_bytes() {
            [b'$', digit] => {
                terms.push(reply(digit));
                reply(digit)
            }
            [b'$', digit, ..] => format!("({} or 0){}", reply(digit), &word[2..]),
            _ => {
                arguments.push(word.to_owned());
                format!("ARGV[{}]", arguments.len())
            }
        });
    }
    let length = if line.starts_with('#') { "#" } else { "" };
    terms.push(format!("{length}{function}({})", values.join(", ")));
    terms.join(" and ")
}
