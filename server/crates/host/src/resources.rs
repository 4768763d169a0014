//! Reports the memory and the disk space of this process. If the system does not report how much is
//! free, the amount is `u64::MAX`.

use std::fs;
use std::path::Path;

/// Returns the free space that users other than root have on the file system of a folder.
pub fn free_bytes(folder: &Path) -> u64 {
    #[cfg(unix)]
    let free = rustix::fs::statvfs(folder).map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize));
    #[cfg(windows)]
    let free = fs4::available_space(folder);

    free.unwrap_or(u64::MAX)
}

/// Returns whether the files of a folder are stored in memory, as in `/tmp` on Fedora and
/// Debian 13.
pub fn is_in_memory(folder: &Path) -> bool {
    system::is_in_memory(folder)
}

/// Returns the bytes of memory that the system can provide without swapping, or the limit of the
/// control group if that is lower.
pub fn available_memory() -> u64 {
    let limits = [system::available_memory(), container_memory()];
    limits.into_iter().flatten().min().unwrap_or(u64::MAX)
}

/// The physical memory in bytes.
pub fn machine_memory() -> Option<u64> {
    system::machine_memory()
}

/// Returns the resident set of this process in bytes, which Windows calls the working set. The call
/// is cheap enough to make at each step of a scan.
pub fn resident_memory() -> Option<u64> {
    system::resident_memory()
}

/// Returns the lowest memory limit in bytes among this process's control group and its ancestors,
/// on Linux. Without a limit, cgroup v1 reports a huge number.
pub fn container_memory() -> Option<u64> {
    if !cfg!(target_os = "linux") {
        return None;
    }

    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    lowest_limit(Path::new("/sys/fs/cgroup"), &groups)
}

/// Returns the lowest memory limit of the process's control groups and their ancestors. `groups`
/// has lines such as `0::/a/b` for cgroup v2, and `4:memory:/a/b` for v1. In a container, these may
/// be the paths on the host, while the container's own group is mounted at the root.
fn lowest_limit(mount: &Path, groups: &str) -> Option<u64> {
    let group_of = |controller: &str| {
        let group = groups.lines().find_map(|line| {
            let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
            let mut names = controllers.split(',');
            names.any(|name| name == controller).then_some(group)
        });
        Path::new(group.unwrap_or_default())
    };

    // The line of cgroup v2, the unified hierarchy, has an empty list of controllers. A file that
    // says `max` sets no limit, and is skipped because that is not a number.
    let unified = group_of("").ancestors();
    let unified = unified.map(|group| mount.join(group).join("memory.max"));
    let legacy = group_of("memory").ancestors();
    let legacy = legacy.map(|group| {
        mount
            .join("memory")
            .join(group)
            .join("memory.limit_in_bytes")
    });

    let files = unified.chain(legacy);
    files.filter_map(|file| field(file, "")?.parse().ok()).min()
}

/// Returns the rest of the first line of a file that starts with `prefix`.
fn field(file: impl AsRef<Path>, prefix: &str) -> Option<String> {
    let text = fs::read_to_string(file).ok()?;
    let value = text.lines().find_map(|line| line.strip_prefix(prefix))?;
    Some(value.trim().to_owned())
}

#[cfg(target_os = "linux")]
mod system {
    use super::{Path, field};

    pub(super) fn is_in_memory(folder: &Path) -> bool {
        const TMPFS_MAGIC: i128 = 0x0102_1994;

        rustix::fs::statfs(folder).is_ok_and(|disk| i128::from(disk.f_type) == TMPFS_MAGIC)
    }

    pub(super) fn available_memory() -> Option<u64> {
        size("/proc/meminfo", "MemAvailable:")
    }

    pub(super) fn machine_memory() -> Option<u64> {
        size("/proc/meminfo", "MemTotal:")
    }

    pub(super) fn resident_memory() -> Option<u64> {
        size("/proc/self/status", "VmRSS:")
    }

    fn size(file: &str, prefix: &str) -> Option<u64> {
        let kib: u64 = field(file, prefix)?.trim_end_matches(" kB").parse().ok()?;
        Some(kib * 1024)
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use sysinfo::{MemoryRefreshKind, System};

    use super::Path;

    pub(super) fn is_in_memory(_folder: &Path) -> bool {
        false
    }

    pub(super) fn available_memory() -> Option<u64> {
        read_memory(System::available_memory)
    }

    pub(super) fn machine_memory() -> Option<u64> {
        read_memory(System::total_memory)
    }

    /// Reads the resident set with `memory_stats`, because `sysinfo` would list all processes on
    /// Windows.
    pub(super) fn resident_memory() -> Option<u64> {
        memory_stats::memory_stats().map(|stats| stats.physical_mem as u64)
    }

    /// Reads one amount of memory from `sysinfo`. Returns `None` for 0, which `sysinfo` reports
    /// after a failure.
    fn read_memory(amount: fn(&System) -> u64) -> Option<u64> {
        let mut system = System::new().ok()?;
        system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());

        Some(amount(&system)).filter(|bytes| *bytes > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_reports_memory_and_disk() {
        let machine = machine_memory().unwrap();
        assert!((1..machine).contains(&resident_memory().unwrap()));
        assert!((1..=machine).contains(&available_memory()));

        let folder = tempfile::tempdir().unwrap();
        assert!((1..u64::MAX).contains(&free_bytes(folder.path())));
    }

    #[test]
    fn lowest_limit_above_the_own_group_counts() {
        let mount = tempfile::tempdir().unwrap();
        for (file, limit) in [
            ("pods/memory.max", "500\n"),
            ("pods/own/memory.max", "max\n"),
            ("pods/other/memory.max", "100\n"),
            ("memory/memory.limit_in_bytes", "900\n"),
            ("memory/jobs/own/memory.limit_in_bytes", "700\n"),
        ] {
            let file = mount.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, limit).unwrap();
        }

        for (groups, expected) in [
            ("0::/pods/own", 500),
            ("5:cpu,cpuacct:/\n4:memory:/jobs/own\n0::/", 700),
            ("4:memory:/docker/on-the-host", 900),
        ] {
            assert_eq!(lowest_limit(mount.path(), groups), Some(expected));
        }
        assert_eq!(lowest_limit(&mount.path().join("none"), "0::/"), None);
    }
}
