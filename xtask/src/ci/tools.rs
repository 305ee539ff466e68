//! The tools that a step needs, and how to find out whether they are installed.

use std::fmt;
use std::path::Path;
use std::process::{Command, Stdio};

use super::context::Context;

/// Something that `.ci/run` provides and a developer's machine may lack.
#[derive(Clone, Copy, Debug)]
pub(super) enum Tool {
    /// A program on the PATH.
    Program(&'static str),
    /// A module that `python3` can import.
    PythonModule(&'static str),
    /// A package that `node` can require.
    NodeModule(&'static str),
    /// A package that `tclsh` can require.
    TclPackage(&'static str),
    /// The standard library for a target, in the toolchain that `tests/platforms` uses.
    RustTarget(&'static str),
    /// A directory in `target/gate`.
    Directory(&'static str),
    /// The rights to mount file systems and create network namespaces.
    Root,
}

pub(super) const NEXTEST: Tool = Tool::Program("cargo-nextest");
pub(super) const PYTHON: Tool = Tool::Program("python3");
pub(super) const APPLICATIONS: &[Tool] = &[PYTHON, Tool::Program("node"), Tool::Directory("applications")];
pub(super) const BROWSER: &[Tool] = &[
    Tool::Program("chromium"),
    Tool::Program("node"),
    Tool::NodeModule("playwright-core"),
    Tool::NodeModule("axe-core"),
    Tool::NodeModule("ioredis"),
];
pub(super) const DIFFERENTIAL: &[Tool] = &[PYTHON, Tool::Directory("redis-server")];
pub(super) const REDIS_UNITS: &[Tool] =
    &[Tool::Program("tclsh"), Tool::Program("redis-cli"), Tool::Directory("redis")];
pub(super) const CLIENT_PACKAGES: &[Tool] = &[
    PYTHON,
    Tool::PythonModule("redis"),
    Tool::PythonModule("pytest"),
    Tool::PythonModule("flit_core"),
    Tool::Program("node"),
    Tool::Program("npm"),
    Tool::NodeModule("ioredis"),
    Tool::NodeModule("express"),
    Tool::Directory("node/node_modules/typescript-eslint"),
];
pub(super) const CLIENTS: &[Tool] = &[
    PYTHON,
    Tool::PythonModule("redis"),
    Tool::Program("node"),
    Tool::NodeModule("ioredis"),
    Tool::NodeModule("redis"),
    Tool::Program("redis-cli"),
    Tool::Program("redis-benchmark"),
    Tool::Program("curl"),
];
pub(super) const TLS_CLIENTS: &[Tool] = &[
    PYTHON,
    Tool::PythonModule("redis"),
    Tool::Program("node"),
    Tool::NodeModule("ioredis"),
    Tool::Program("redis-cli"),
    Tool::Program("curl"),
    Tool::Directory("redis-server"),
];

impl Tool {
    pub(super) fn is_installed(self, context: &Context) -> bool {
        let succeeds = |program: &str, arguments: [&str; 2]| {
            Command::new(program)
                .args(arguments)
                .envs(context.tool_variables())
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .status()
                .is_ok_and(|status| status.success())
        };
        match self {
            Tool::Program(name) => std::env::var_os("PATH").is_some_and(|path| {
                std::env::split_paths(&path).any(|directory| directory.join(name).is_file())
            }),
            Tool::PythonModule(name) => succeeds("python3", ["-c", &format!("import {name}")]),
            Tool::NodeModule(name) => succeeds("node", ["-e", &format!("require('{name}')")]),
            Tool::TclPackage(name) => {
                succeeds("sh", ["-c", &format!("echo 'exit [catch {{package require {name}}}]' | tclsh")])
            }
            Tool::RustTarget(name) => has_rust_target(name),
            Tool::Directory(name) => context.tools().join(name).is_dir(),
            Tool::Root => succeeds("sh", ["-c", "test $(id -u) = 0"]),
        }
    }
}

fn has_rust_target(name: &str) -> bool {
    let other = std::env::var_os("QUARTET_CROSS_RUST").filter(|directory| !directory.is_empty());
    let rustc = other.map_or_else(|| "rustc".into(), |directory| Path::new(&directory).join("bin/rustc"));
    // The compiler prints the path whether or not it exists.
    let output = Command::new(rustc).args(["--print", "target-libdir", "--target", name]).output();
    output.is_ok_and(|output| Path::new(String::from_utf8_lossy(&output.stdout).trim_end()).is_dir())
}

impl fmt::Display for Tool {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Tool::Program(name) => write!(formatter, "the program {name}"),
            Tool::PythonModule(name) => write!(formatter, "the Python package {name}"),
            Tool::NodeModule(name) => write!(formatter, "the npm package {name}"),
            Tool::TclPackage(name) => write!(formatter, "the Tcl package {name}"),
            Tool::RustTarget(name) => write!(formatter, "the Rust target {name}"),
            Tool::Directory(name) => write!(formatter, "the directory target/gate/{name}"),
            Tool::Root => write!(formatter, "root"),
        }
    }
}
