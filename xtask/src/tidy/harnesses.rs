//! In Python, only `tests/lab` starts nodes and encodes RESP, and no file changes `sys.path`.
//!
//! The rule searches for text that such code can hardly do without.

use super::{Finding, Tree};

/// What marks a job, the files that may do it, and the advice for any other file.
const JOBS: [(&[&str], &[&str], &str); 3] = [
    (
        &["\"start\",", "\"dev\",", "start --", "dev --", "resp-port", "peer-port", "/usr/bin/quartet"],
        // The second one runs the command lines of the Helm chart and the compose file.
        &["tests/lab/nodes.py", "tests/kubernetes/container.py"],
        "start nodes with `Node`, `Cluster` or `DevCluster` of tests/lab",
    ),
    (&["*%d", "$%d", "*{len(", "${len("], &["tests/lab/resp.py"], "use `encode` of tests/lab"),
    (
        &["sys.path.", "sys.path[", "sys.path =", "sys.path +="],
        &[],
        "import from `tests`, and run the program with `python3 -m`",
    ),
];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for (path, text) in tree.ending(".py") {
        for (index, line) in text.lines().enumerate() {
            // Comments and docstrings quote commands in backticks.
            let code = line.split('`').step_by(2).collect::<String>().replace('\'', "\"");
            for (signs, owners, advice) in JOBS {
                if !owners.contains(&path) && signs.iter().any(|sign| code.contains(sign)) {
                    found.push(Finding::new(path, index + 1, advice));
                }
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_found_outside_the_file_that_owns_it() {
        for (text, expected) in [
            ("Popen([binary, 'dev', '--json'])", [1, 0, 1]),
            ("f\"{binary} start --data {port}\"", [1, 0, 1]),
            ("b'*%d' % len(words)", [1, 1, 0]),
            ("sys.path.append(other)", [1, 1, 1]),
            ("# Like `quartet dev --tls`.", [0, 0, 0]),
        ] {
            let paths = ["benches/new.py", "tests/lab/nodes.py", "tests/lab/resp.py"];
            assert_eq!(paths.map(|path| check(&Tree::of(&[(path, text)])).len()), expected, "{text}");
        }
    }
}
