//! Builds Lua without fused multiply-add, so that scripts compute the same numbers everywhere.
//!
//! Lua defines `a % b` as `a - floor(a / b) * b`. Where the CPU can, C compilers fuse the last two
//! operations and round only once, which makes `1 % 0.1` negative instead of 0.
//!
//! `mlua` passes no flags to the compiler, and `cargo install --git` ignores `.cargo/config.toml`.
//! So this script builds the same source again. The linker takes that copy whole, and then needs
//! nothing from the one of `mlua`. Turning off its feature `vendored` instead would make `mlua`
//! treat Lua as unpatched.

use std::env;
use std::path::PathBuf;
use std::process::Command;

const LIBRARY: &str = "lua_unfused";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // The instruction is not part of this target, unless the user asks for it.
    if env::var("CARGO_CFG_TARGET_ARCH").is_ok_and(|it| it == "x86_64") {
        return;
    }
    if env::args().len() > 1 {
        return build_lua();
    }
    // `lua-src` takes flags only from the environment, and changing our own would be `unsafe`.
    let flags = format!("{} -ffp-contract=off", env::var("CFLAGS").unwrap_or_default());
    let mut again = Command::new(env::current_exe().expect("the path of this script"));
    assert!(again.arg("build").env("CFLAGS", flags).status().expect("it starts").success());
}

fn build_lua() {
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it"));
    let lua = lua_src::Build::new().build(lua_src::Lua51);
    // The copy of `mlua` is on the search path too, so this one needs another name.
    let built = lua.lib_dir().join(format!("lib{}.a", lua.libs()[0]));
    std::fs::copy(built, out.join(format!("lib{LIBRARY}.a"))).expect("the library was built");
    println!("cargo::rustc-link-search=native={}", out.display());
    println!("cargo::rustc-link-lib=static:+whole-archive={LIBRARY}");
}
