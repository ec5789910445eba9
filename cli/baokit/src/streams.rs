//! File arguments that mean a stream: `-`, and paths such as `/dev/stdout`.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Read, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::error::{Error, Result};

const MAX_LINKS: usize = 40;

/// Returns `None` for `-`.
pub fn file(path: &Path) -> Option<&Path> {
    (path.as_os_str() != "-").then_some(path)
}

/// Opens `file`, or standard input.
pub fn open(file: Option<&Path>) -> io::Result<Box<dyn Read>> {
    static IS_TAKEN: AtomicBool = AtomicBool::new(false);
    match file {
        Some(path) => Ok(Box::new(File::open(path)?)),
        None if IS_TAKEN.swap(true, Ordering::Relaxed) => {
            Err(io::Error::other("it can be read only once: name a file for the other input"))
        }
        None => Ok(Box::new(io::stdin())),
    }
}

/// Names `file`, or standard input, in messages.
pub fn name(file: Option<&Path>) -> String {
    file.map_or_else(|| "standard input".to_owned(), |path| path.display().to_string())
}

/// Where `--output` writes secrets.
pub enum Target<'a> {
    Stream { writer: Box<dyn Write>, is_terminal: bool },
    File(&'a Path),
}

impl<'a> Target<'a> {
    /// Defaults to standard output. A terminal needs `reveal`.
    pub fn open(output: Option<&'a Path>, reveal: bool) -> Result<Self> {
        let Some(path) = output.and_then(file) else { return Self::stream(io::stdout(), reveal) };
        match descriptor(path) {
            Some(1) => Self::stream(io::stdout(), reveal),
            Some(2) => Self::stream(io::stderr(), reveal),
            Some(_) => {
                let file = File::options().append(true).open(path);
                Self::stream(file.map_err(|error| Error::io(path.display(), error))?, reveal)
            }
            None if reveal => Err(Error::usage("--reveal only applies to a terminal: remove it, or --output")),
            None => Ok(Self::File(path)),
        }
    }

    fn stream(writer: impl Write + IsTerminal + 'static, reveal: bool) -> Result<Self> {
        let is_terminal = writer.is_terminal();
        if is_terminal && !reveal {
            return Err(Error::usage("this would show secrets on the terminal: add --output FILE, a pipe or --reveal"));
        }
        Ok(Self::Stream { writer: Box::new(writer), is_terminal })
    }

    pub fn file(&self) -> Option<&'a Path> {
        if let Self::File(path) = self { Some(path) } else { None }
    }
}

/// Describes a failure to write `--output`. If the reader has closed the pipe, the command ends quietly.
pub fn write_failure(output: Option<&Path>, error: io::Error) -> Error {
    match output.and_then(file) {
        _ if error.kind() == io::ErrorKind::BrokenPipe => Error::silent(0),
        Some(path) => Error::io(path.display(), error),
        None => Error::io("standard output", error),
    }
}

/// Returns `N` if `path` leads to `/dev/fd/N`. Following that last link would find the file behind the stream.
pub fn descriptor(path: &Path) -> Option<u32> {
    let folder = fs::canonicalize("/dev/fd").ok()?;
    let links =
        std::iter::successors(std::path::absolute(path).ok(), |it| Some(it.parent()?.join(it.read_link().ok()?)));
    let is_inside = |path: &Path| path.parent().is_some_and(|it| it.canonicalize().is_ok_and(|it| it == folder));
    links.take(MAX_LINKS).find(|path| is_inside(path))?.file_name()?.to_str()?.parse().ok()
}
