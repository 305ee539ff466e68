//! `cargo xtask pgo`: builds the release binary with profile-guided optimisation, as
//! `target/pgo/quartet`.
//!
//! It builds an instrumented binary, runs clusters of it under load, and builds again with the
//! profile. No profile is committed, because it is valid for one source tree and one compiler.
//!
//! The compiler treats code that never ran as cold. The training run therefore covers every
//! consistency level, the common types, several workers, and a restart from stored data.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::package::succeed;

/// The client port of the first node.
const PORT: &str = "17701";
/// Arguments of `quartet bench`.
const LOADS: [&str; 10] = [
    "put",
    "put --pipeline 16",
    "put -c 1",
    "get",
    "get --pipeline 16",
    "get --pipeline 16 --follow-slots",
    "a --consistency sequential",
    "a --consistency causal",
    "mixed --consistency eventual",
    "e",
];
/// Commands that `quartet bench` does not send. Each `#` is replaced by a number.
const COMMANDS: &str = "SET s# v PX 200\nINCR n#\nEXPIRE n# 9\nEXISTS n#\nDEL n#\nMSET a# 1 b# 2\n\
    HSET h f# v\nHGET h f#\nSADD s m#\nSISMEMBER s m#\nZADD z # m#\nZRANGE z 0 9\n\
    LPUSH l #\nBRPOP l 1\nXADD x MAXLEN 99 * f #\nXRANGE x - + COUNT 3\nPUBLISH c #\n\
    MULTI\nINCR a#\nINCR b#\nEXEC\nEVAL \"return redis.call('INCR', KEYS[1])\" 1 a#\n";

/// Builds the binary below `target`, and returns its path.
pub(crate) fn run(root: &Path, target: &Path) -> Result<PathBuf> {
    let merger = Path::new(&rustc_print("target-libdir")?).with_file_name("bin/llvm-profdata");
    ensure!(merger.exists(), "llvm-profdata is missing: run `rustup component add llvm-tools`");
    let dir = std::path::absolute(target.join("pgo"))?;
    let training = dir.join("training");
    let counts = training.join("counts");
    let profile = dir.join("quartet.profdata");
    let counting = build(root, &dir, "generate", &counts)?;
    if training.exists() {
        std::fs::remove_dir_all(&training)?;
    }
    for cores in ["1", "2", "1"] {
        train(&counting, &training.join("data"), cores)?;
    }
    succeed(Command::new(merger).args(["merge", "-o"]).arg(&profile).arg(&counts))?;
    std::fs::remove_dir_all(&training)?;
    let program = dir.join("quartet");
    std::fs::copy(build(root, &dir, "use", &profile)?, &program)?;
    println!("{}", program.display());
    Ok(program)
}

fn rustc_print(what: &str) -> Result<String> {
    let said = Command::new("rustc").args(["--print", what]).output().context("cannot run rustc")?;
    Ok(String::from_utf8(said.stdout)?.trim().to_owned())
}

fn build(root: &Path, dir: &Path, mode: &str, profile: &Path) -> Result<PathBuf> {
    // With `--target`, the flag does not apply to build scripts and macros.
    let host = rustc_print("host-tuple")?;
    let own = std::env::var("RUSTFLAGS").unwrap_or_default();
    let flag = format!("-Cprofile-{mode}={}", profile.display());
    let flags: Vec<&str> = own.split_whitespace().chain([flag.as_str()]).collect();
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "--release", "--locked", "-p", "quartet", "--target", &host, "--target-dir"]);
    succeed(cargo.arg(dir).env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f")).current_dir(root))?;
    Ok(dir.join(host).join("release/quartet"))
}

/// The nodes write their profiles when they stop.
fn train(program: &Path, data: &Path, cores: &str) -> Result<()> {
    eprintln!("training three nodes with --cores {cores}, from port {PORT} on");
    let quartet = |words: &str| {
        // A password or an address of the user's own cluster must not reach this one.
        let mut command = Command::new(program);
        command.env_clear().env("QUARTET_CORES", cores).args(words.split(' ')).stdout(Stdio::null());
        command
    };
    succeed(quartet(&format!("dev --detach --port {PORT} --data")).arg(data))?;
    let bench = |load| succeed(&mut quartet(&format!("bench --at 127.0.0.1:{PORT} --for 1s --load {load}")));
    let trained = LOADS.iter().try_for_each(bench).and_then(|()| (0..300).try_for_each(send_commands));
    trained.and(succeed(quartet("dev --stop --data").arg(data)))
}

fn send_commands(number: u32) -> Result<()> {
    let mut node = TcpStream::connect(format!("127.0.0.1:{PORT}"))?;
    node.set_read_timeout(Some(Duration::from_secs(30)))?;
    node.write_all((COMMANDS.replace('#', &number.to_string()) + "QUIT\n").as_bytes())?;
    let mut answers = String::new();
    node.read_to_string(&mut answers).context("the training node did not reply")?;
    ensure!(!answers.contains("-ERR"), "the training node rejected a command: {answers}");
    Ok(())
}
