//! The mode and the owner of the files that baokit writes.

use std::fs::{File, Metadata};
use std::io;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::Args)]
pub struct Access {
    /// The mode of the files, in octal [default: 600]
    #[arg(long, value_name = "MODE", value_parser = mode, requires = "files")]
    file_mode: Option<u32>,
    /// The owner of the files, by name or ID
    #[arg(long, value_name = "USER[:GROUP]", value_parser = owner, requires = "files")]
    file_owner: Option<(Option<u32>, Option<u32>)>,
}

impl Access {
    /// Returns `true` if another user is meant to read the files.
    pub fn is_shared(self) -> bool {
        self.file_owner.is_some() || self.file_mode.is_some_and(|mode| mode & 0o077 != 0)
    }

    #[cfg(unix)]
    pub fn apply(self, file: &File) -> io::Result<()> {
        use std::os::unix::fs::{PermissionsExt, fchown};

        if let Some((user, group)) = self.file_owner {
            let explain = |error| io::Error::other(format!("--file-owner needs root, or a group of yours: {error}"));
            fchown(file, user, group).map_err(explain)?;
        }
        self.file_mode.map_or(Ok(()), |mode| file.set_permissions(PermissionsExt::from_mode(mode)))
    }

    /// Gives `file` the owner and the mode of `old`, unless a flag sets them.
    #[cfg(unix)]
    pub fn keep(self, old: &Metadata, file: &File) -> io::Result<()> {
        use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};

        if self.file_owner.is_none() {
            // With another group, the old mode would admit other readers.
            fchown(file, Some(old.uid()), Some(old.gid()))?;
        }
        file.set_permissions(PermissionsExt::from_mode(self.file_mode.unwrap_or(old.mode() & 0o777)))
    }

    #[cfg(not(unix))]
    pub fn keep(self, _: &Metadata, _: &File) -> io::Result<()> {
        Ok(())
    }

    #[cfg(not(unix))]
    pub fn apply(self, _: &File) -> io::Result<()> {
        Ok(())
    }
}

const UNIX_ONLY: &str = "only Unix has modes and owners; here, a file inherits its folder's permissions";

fn mode(text: &str) -> Result<u32, &'static str> {
    if !cfg!(unix) {
        return Err(UNIX_ONLY);
    }
    u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o777).ok_or("use an octal mode up to 777, such as 640")
}

#[cfg(unix)]
fn owner(text: &str) -> Result<(Option<u32>, Option<u32>), &'static str> {
    use nix::unistd::{Group, User};

    let id = |name: &str, find: fn(&str) -> Option<u32>, unknown| match name {
        "" => Ok(None),
        _ => name.parse().ok().or_else(|| find(name)).map(Some).ok_or(unknown),
    };
    let (user, group) = text.split_once(':').unwrap_or((text, ""));
    let user = id(user, |name| Some(User::from_name(name).ok()??.uid.as_raw()), "there is no such user; use an ID")?;
    let group =
        id(group, |name| Some(Group::from_name(name).ok()??.gid.as_raw()), "there is no such group; use an ID")?;
    if user.is_none() && group.is_none() { Err("use USER, USER:GROUP or :GROUP") } else { Ok((user, group)) }
}

#[cfg(not(unix))]
fn owner(_: &str) -> Result<(Option<u32>, Option<u32>), &'static str> {
    Err(UNIX_ONLY)
}
