//! `cargo xtask package`: builds a Debian package and a tar file in `target/package`, with the
//! release binary, its systemd unit, man pages and shell completions.
//!
//! Both are built from one list of files. The binary generates the man pages and completions, so
//! they cover all its commands. Without `dpkg-deb`, only the tar file is built.
//!
//! The packaged binary keeps its symbols for backtraces. Any debug information is stripped.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};

use crate::workspace::Workspace;

/// One file, with its paths in the Debian package and in the tar file.
struct Packed {
    debian: String,
    tar: String,
    contents: Vec<u8>,
    is_program: bool,
}

/// Builds the binary and packages it.
pub(crate) fn run(root: &Path, target: &Path) -> Result<()> {
    // CI passes a binary that it has built. Its packages are only for tests.
    let (built, dir) = match std::env::var_os("QUARTET_BIN") {
        Some(built) => (PathBuf::from(built), target.join("gate/package")),
        None => {
            let mut build = Command::new("cargo");
            succeed(build.args(["build", "--release", "--locked", "-p", "quartet"]).current_dir(root))?;
            (target.join("release/quartet"), target.join("package"))
        }
    };

    if dir.exists() {
        std::fs::remove_dir_all(&dir).with_context(|| format!("cannot empty {}", dir.display()))?;
    }
    std::fs::create_dir_all(&dir)?;
    let program = dir.join("quartet");
    succeed(Command::new("strip").arg("--strip-debug").arg("-o").arg(&program).arg(&built))?;

    let files = files(root, &program)?;
    let version = version(root)?;
    let architecture = std::env::consts::ARCH;
    let name = format!("quartet-{version}-{architecture}-linux");
    lay(&dir.join(&name), &files, |file| &file.tar)?;
    let tar = dir.join(format!("{name}.tar.gz"));
    succeed(
        Command::new("tar")
            .args([
                "--create",
                "--gzip",
                "--sort=name",
                "--owner=0",
                "--group=0",
                "--numeric-owner",
                "--file",
            ])
            .arg(&tar)
            .arg("--directory")
            .arg(&dir)
            .arg(&name),
    )?;
    println!("{}", tar.display());

    if Command::new("dpkg-deb").arg("--version").output().is_err() {
        eprintln!("dpkg-deb is not installed, so no Debian package was built");
        return Ok(());
    }
    let tree = dir.join("debian");
    lay(&tree, &files, |file| &file.debian)?;
    let control = tree.join("DEBIAN");
    std::fs::create_dir_all(&control)?;
    let bytes: usize = files.iter().map(|file| file.contents.len()).sum();
    let text = std::fs::read_to_string(root.join("packaging/debian/control"))?
        .replace("{version}", &version)
        .replace("{architecture}", debian_architecture(architecture)?)
        .replace("{glibc}", &needed_glibc(&std::fs::read(&program)?)?)
        .replace("{installed_kib}", &(bytes / 1024).to_string());
    std::fs::write(control.join("control"), text)?;
    for script in ["postinst", "prerm", "postrm"] {
        write(&control.join(script), &std::fs::read(root.join("packaging/debian").join(script))?, true)?;
    }
    let package = dir.join(format!("quartet_{version}_{}.deb", debian_architecture(architecture)?));
    succeed(Command::new("dpkg-deb").args(["--build", "--root-owner-group"]).arg(&tree).arg(&package))?;
    println!("{}", package.display());
    Ok(())
}

fn files(root: &Path, program: &Path) -> Result<Vec<Packed>> {
    let read = |path: &str| std::fs::read(root.join(path)).with_context(|| format!("cannot read {path}"));
    let said = |words: &[&str]| -> Result<Vec<u8>> {
        let output = Command::new(program).args(words).output()?;
        ensure!(
            output.status.success() && !output.stdout.is_empty(),
            "`quartet {}` failed or printed nothing: {}",
            words.join(" "),
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(output.stdout)
    };
    let copyright = [read("LICENSE-MIT")?, b"\n\n".to_vec(), read("LICENSE-APACHE")?].concat();
    let mut files = Vec::new();
    let mut add = |debian: &str, tar: &str, contents: Vec<u8>| {
        let is_program = tar.starts_with("bin/");
        files.push(Packed { debian: debian.to_owned(), tar: tar.to_owned(), contents, is_program });
    };
    add("usr/bin/quartet", "bin/quartet", std::fs::read(program)?);
    for unit in ["quartet.service", "quartet-archiver.service"] {
        let contents = read(&format!("packaging/{unit}"))?;
        add(&format!("usr/lib/systemd/system/{unit}"), &format!("lib/systemd/system/{unit}"), contents);
    }
    for (shell, debian, tar) in [
        ("bash", "bash-completion/completions/quartet", "bash-completion/completions/quartet"),
        ("zsh", "zsh/vendor-completions/_quartet", "zsh/site-functions/_quartet"),
        ("fish", "fish/vendor_completions.d/quartet.fish", "fish/vendor_completions.d/quartet.fish"),
    ] {
        add(&format!("usr/share/{debian}"), &format!("share/{tar}"), said(&["completions", shell])?);
    }
    for (name, contents) in [
        ("README.md", without_links(&String::from_utf8(read("docs/start/install.md")?)?).into_bytes()),
        ("quartet.env.example", read("packaging/quartet.env.example")?),
        ("copyright", copyright),
    ] {
        add(&format!("usr/share/doc/quartet/{name}"), &format!("share/doc/quartet/{name}"), contents);
    }
    let pages = program.with_file_name("man");
    succeed(Command::new(program).args(["man", "--to"]).arg(&pages))?;
    for page in std::fs::read_dir(&pages)? {
        let page = page?;
        let place = format!("share/man/man1/{}", page.file_name().to_string_lossy());
        add(&format!("usr/{place}"), &place, std::fs::read(page.path())?);
    }
    Ok(files)
}

/// Replaces the links of the page on installing by paths in the source tree, which is not
/// installed.
fn without_links(mut rest: &str) -> String {
    let mut text = String::new();
    while let Some((before, after)) = rest.split_once("](")
        && let (Some((before, label)), Some((target, after))) =
            (before.rsplit_once('['), after.split_once(')'))
    {
        let file = target.split_once('#').map_or(target, |(file, _)| file);
        text += before;
        text += label;
        if !file.is_empty() {
            let path = format!("docs/start/{file}").replace("start/../", "").replace("docs/../", "");
            text += &format!(" (`{path}` in the source)");
        }
        rest = after;
    }
    text + rest
}

fn lay(dir: &Path, files: &[Packed], place: impl Fn(&Packed) -> &str) -> Result<()> {
    files.iter().try_for_each(|file| write(&dir.join(place(file)), &file.contents, file.is_program))
}

fn write(path: &Path, contents: &[u8], is_program: bool) -> Result<()> {
    use std::os::unix::fs::PermissionsExt;
    if let Some(dir) = path.parent() {
        std::fs::create_dir_all(dir)?;
    }
    std::fs::write(path, contents).with_context(|| format!("cannot write {}", path.display()))?;
    let mode = if is_program { 0o755 } else { 0o644 };
    Ok(std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode))?)
}

fn version(root: &Path) -> Result<String> {
    let workspace = Workspace::load(root)?;
    let package = workspace.members.iter().find(|package| package.name == "quartet");
    Ok(package.context("there is no package `quartet`")?.version.clone())
}

fn debian_architecture(architecture: &str) -> Result<&'static str> {
    match architecture {
        "x86_64" => Ok("amd64"),
        "aarch64" => Ok("arm64"),
        "riscv64" => Ok("riscv64"),
        other => bail!("unknown architecture {other}; add its Debian name to xtask/src/package.rs"),
    }
}

/// The newest glibc version whose symbols a binary requires.
fn needed_glibc(binary: &[u8]) -> Result<String> {
    const MARK: &[u8] = b"GLIBC_2.";
    let minors =
        binary.windows(MARK.len()).enumerate().filter(|(_, window)| *window == MARK).filter_map(|(at, _)| {
            let digits: Vec<u8> =
                binary[at + MARK.len()..].iter().copied().take_while(u8::is_ascii_digit).collect();
            std::str::from_utf8(&digits).ok()?.parse::<u32>().ok()
        });
    Ok(format!("2.{}", minors.max().context("the binary requires no glibc version")?))
}

pub(crate) fn succeed(command: &mut Command) -> Result<()> {
    let name = command.get_program().to_string_lossy().into_owned();
    let status = command.status().with_context(|| format!("cannot run {name}"))?;
    ensure!(status.success(), "{name} failed ({status})");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_installed_readme_names_files_instead_of_linking_them() {
        let text =
            without_links("[Unit] is [below](#unit), in [a](../../a.service); see [TLS](../b.md#tls).");
        assert_eq!(
            text,
            "[Unit] is below, in a (`a.service` in the source); see TLS (`docs/b.md` in the source)."
        );
    }

    #[test]
    fn the_newest_symbol_decides_which_c_library_is_needed() {
        let binary = b"\0GLIBC_2.2.5\0x\0GLIBC_2.34\0GLIBC_2.9\0GLIBC_PRIVATE";
        assert_eq!(needed_glibc(binary).unwrap(), "2.34");
        assert!(needed_glibc(b"static").is_err());
    }
}
