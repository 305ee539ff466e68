//! Private file systems for a test: a small tmpfs, and one on a loop device that can simulate a
//! power failure. Both need root.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// A file system of a few MiB in memory.
pub(crate) struct SmallDisk(pub(crate) PathBuf);

impl SmallDisk {
    /// Mounts it at this path, which must not exist yet.
    pub(crate) fn make(mount: PathBuf, mib: u32) -> SmallDisk {
        std::fs::create_dir_all(&mount).expect("a mount point");
        let size = format!("size={mib}m");
        let status = Command::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(&mount).status();
        assert!(status.is_ok_and(|status| status.success()), "this test needs root to mount a tmpfs");
        SmallDisk(mount)
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _gone = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

/// A file system on a loop device.
pub(crate) struct LoopDisk {
    image: PathBuf,
    pub(crate) mount: PathBuf,
}

fn run(program: &str, arguments: &[&std::ffi::OsStr]) -> bool {
    let status = Command::new(program).args(arguments).stdout(Stdio::null()).stderr(Stdio::null()).status();
    status.is_ok_and(|status| status.success())
}

impl LoopDisk {
    /// Makes and mounts it.
    pub(crate) fn make(dir: &Path) -> LoopDisk {
        LoopDisk::formatted(dir, "mkfs.ext4")
    }

    /// Makes and mounts a disk with the file system that the program `mkfs` makes.
    pub(crate) fn formatted(dir: &Path, mkfs: &str) -> LoopDisk {
        let image = dir.join("disk.img");
        let mount = dir.join("disk");
        std::fs::create_dir(&mount).expect("a mount point");
        std::fs::File::create(&image).and_then(|file| file.set_len(2 << 30)).expect("a disk image");
        let line = LoopDisk { image, mount };
        let formatted = run(mkfs, &["-q".as_ref(), line.image.as_os_str()]);
        let cuts = run("xfs_io", &["-V".as_ref()]);
        assert!(formatted && cuts && line.on(), "this test needs root, loop devices, {mkfs} and xfs_io");
        line
    }

    /// Takes all free space, down to the last block, with files in the returned directory.
    pub(crate) fn fill(&self) -> PathBuf {
        let ballast = self.mount.join("ballast");
        std::fs::create_dir_all(&ballast).expect("a directory");
        let mut number = std::fs::read_dir(&ballast).expect("a directory").count();
        for size in ["256m", "16m", "1m", "64k", "4k"] {
            while run(
                "fallocate",
                &["-l".as_ref(), size.as_ref(), ballast.join(number.to_string()).as_os_str()],
            ) {
                number += 1;
            }
        }
        while std::fs::write(ballast.join(format!("small-{number}")), [1; 4_096]).is_ok() {
            number += 1;
        }
        ballast
    }

    /// Mounts it again. `false` if that fails.
    pub(crate) fn on(&self) -> bool {
        run("mount", &["-o".as_ref(), "loop".as_ref(), self.image.as_os_str(), self.mount.as_os_str()])
    }

    /// Simulates a power failure: later writes fail, and data that was not on the disk is lost.
    pub(crate) fn cut(&self) {
        let shutdown = ["-x", "-c", "shutdown"].map(std::ffi::OsStr::new);
        assert!(
            run("xfs_io", &[&shutdown[..], &[self.mount.as_os_str()]].concat()),
            "the file system shuts down"
        );
    }

    /// Blocks all writes until the result is dropped.
    pub(crate) fn freeze(&self) -> Frozen<'_> {
        assert!(run("fsfreeze", &["-f".as_ref(), self.mount.as_os_str()]), "the file system freezes");
        Frozen(self)
    }

    /// Unmounts it. `false` if that fails.
    pub(crate) fn off(&self) -> bool {
        (0..200).any(|_| {
            std::thread::sleep(Duration::from_millis(50));
            run("umount", &[self.mount.as_os_str()])
        })
    }
}

/// Thaws a file system when dropped.
pub(crate) struct Frozen<'a>(&'a LoopDisk);

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        run("fsfreeze", &["-u".as_ref(), self.0.mount.as_os_str()]);
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        run("umount", &["-l".as_ref(), self.mount.as_os_str()]);
    }
}
