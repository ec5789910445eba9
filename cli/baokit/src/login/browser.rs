//! Opens a web address in the user's browser. No shell is involved.

use std::path::Path;
use std::process::{Command, Stdio};

use url::Url;

use crate::environment::Environment;

const DEFAULT: &str = if cfg!(windows) {
    "rundll32 url.dll,FileProtocolHandler"
} else if cfg!(target_os = "macos") {
    "open"
} else {
    "xdg-open"
};

/// Starts the first command of `$BROWSER` that exists, or else warns. It doesn't wait for the browser.
///
/// The variable is a list like `PATH`. Each entry is a path, or words in which `%s` stands for the address.
pub fn open(url: &Url, environment: &Environment) {
    let browsers = environment.text("BROWSER").unwrap_or_else(|| DEFAULT.to_owned());
    let mut commands = browsers.split(if cfg!(windows) { ';' } else { ':' }).filter_map(|entry| command(entry, url));
    if !commands.any(|mut command| command.spawn().is_ok()) {
        log::warn!("can't start a browser with {browsers}: open the address yourself, or set BROWSER");
    }
}

fn command(entry: &str, url: &Url) -> Option<Command> {
    let words = if Path::new(entry).is_file() { vec![entry] } else { entry.split_whitespace().collect() };
    let (program, arguments) = words.split_first()?;
    let mut command = Command::new(program);
    command.args(arguments.iter().map(|word| word.replace("%s", url.as_str())));
    if !arguments.iter().any(|word| word.contains("%s")) {
        command.arg(url.as_str());
    }
    // Standard input may hold a TOTP code.
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // Ctrl-C must not close the browser.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    Some(command)
}
