//! Sets `QUARTET_VERSION`. A release build includes its commit, as in `0.1.0 (5fd7ffe012)`. Without
//! a repository, as in a source archive, the version is `0.1.0` alone.
//!
//! The script reruns only when another commit is checked out. Debug builds omit the commit, because
//! each new one would relink them.

#![allow(clippy::print_stdout)] // cargo reads a build script's stdout

use std::path::Path;
use std::process::{Command, Stdio};

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let version = variable("CARGO_PKG_VERSION");
    let root = Path::new(&variable("CARGO_MANIFEST_DIR")).join("../..");
    let built_from = match &*variable("PROFILE") {
        "debug" => Some("debug build".to_owned()),
        _ => commit(&root),
    };
    let shown = built_from.map_or(version.clone(), |from| format!("{version} ({from})"));
    println!("cargo::rustc-env=QUARTET_VERSION={shown}");
}

fn variable(name: &str) -> String {
    std::env::var(name).expect("cargo sets it")
}

fn commit(root: &Path) -> Option<String> {
    let git = |words: &[&str]| {
        let mut command = Command::new("git");
        command.arg("-C").arg(root).args(words).stderr(Stdio::null());
        // Git sets these while it runs a hook, for the repository of the hook.
        for name in ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"] {
            command.env_remove(name);
        }
        let output = command.output().ok().filter(|output| output.status.success())?;
        Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
    };
    // An archive may be unpacked inside another project's repository.
    let top = git(&["rev-parse", "--show-toplevel"])?;
    if Path::new(&top).canonicalize().ok()? != root.canonicalize().ok()? {
        return None;
    }
    for name in ["HEAD", "logs/HEAD"] {
        let path = root.join(git(&["rev-parse", "--git-path", name])?);
        // Cargo treats a missing file as changed on every build.
        if path.exists() {
            println!("cargo::rerun-if-changed={}", path.display());
        }
    }
    git(&["describe", "--always", "--tags", "--abbrev=10"])
}
