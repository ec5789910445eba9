//! Finds the processes below baokit, including those that left its process group or session.

use rustix::process::{Pid, getpid};

/// Returns the descendants of this process, without `excluded` and their own descendants.
///
/// The `known` processes count as descendants while they exist. Without a subreaper, init adopts them as orphans.
pub fn find(excluded: &[Pid], known: &[Pid]) -> Vec<Pid> {
    search(processes().unwrap_or_default(), excluded, known)
}

fn search(mut others: Vec<(Pid, Pid)>, excluded: &[Pid], known: &[Pid]) -> Vec<Pid> {
    others.retain(|(process, _)| !excluded.contains(process));
    let (mut found, mut parents) = (Vec::new(), vec![getpid()]);
    while let Some(current) = parents.pop() {
        for (child, _) in others.extract_if(.., |(id, parent)| *parent == current || known.contains(id)) {
            found.push(child);
            parents.push(child);
        }
    }
    found
}

/// Returns `true` if `process` is below this one. Unlike [`find`], it reads only that process and its ancestors.
#[cfg(target_os = "linux")]
pub fn is_descendant(process: Pid) -> bool {
    // IDs that are reused during the walk could form a cycle.
    const MAX_DEPTH: usize = 1024;
    let ancestors = std::iter::successors(parent(process), |id| parent(*id));
    has_own_proc() && ancestors.take(MAX_DEPTH).any(|id| id == getpid())
}

/// Lists every process with its parent.
#[cfg(target_os = "linux")]
fn processes() -> Option<Vec<(Pid, Pid)>> {
    let process = |entry: std::fs::DirEntry| {
        let id = parse(entry.file_name().to_str()?)?;
        Some((id, parent(id)?))
    };
    let entries = std::fs::read_dir("/proc").ok().filter(|_| has_own_proc())?;
    Some(entries.flatten().filter_map(process).collect())
}

/// Returns `false` for the /proc of another PID namespace, whose IDs mean other processes here.
#[cfg(target_os = "linux")]
fn has_own_proc() -> bool {
    std::fs::read_link("/proc/self").ok().and_then(|link| parse(link.to_str()?)) == Some(getpid())
}

#[cfg(target_os = "linux")]
fn parent(process: Pid) -> Option<Pid> {
    let stat = std::fs::read(format!("/proc/{}/stat", process.as_raw_nonzero())).ok()?;
    // The format is `ID (NAME) STATE PARENT …`, and the name may contain any byte.
    parse(String::from_utf8_lossy(&stat).rsplit_once(") ")?.1.split(' ').nth(1)?)
}

/// Lists every process with its parent.
#[cfg(not(target_os = "linux"))]
fn processes() -> Option<Vec<(Pid, Pid)>> {
    use std::process::{Command, Stdio};

    let ps = Command::new("/bin/ps").args(["-A", "-o", "pid=", "-o", "ppid="]).stdout(Stdio::piped()).spawn().ok()?;
    let own = Pid::from_child(&ps);
    let table = String::from_utf8(ps.wait_with_output().ok()?.stdout).ok()?;
    let process = |line: &str| line.trim().split_once(' ').and_then(|(id, parent)| parse(id).zip(parse(parent)));
    Some(table.lines().filter_map(process).filter(|(id, _)| *id != own).collect())
}

fn parse(id: &str) -> Option<Pid> {
    Pid::from_raw(id.trim().parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_orphan_and_its_children_are_found() {
        let id = |offset| Pid::from_raw(getpid().as_raw_nonzero().get() + offset).unwrap();
        let [init, orphan, child, exited, unrelated] = [1, 2, 3, 4, 5].map(id);
        let processes = vec![(orphan, init), (child, orphan), (unrelated, init)];
        assert_eq!(search(processes, &[], &[exited, orphan]), [orphan, child]);
    }
}
