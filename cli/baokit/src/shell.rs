//! Writes and reads assignments in POSIX shell syntax. Nothing is ever expanded or executed.

use baokit::doctor::dotenv::{Problem, is_name};
use zeroize::Zeroizing;

/// Variables that sh, bash or zsh doesn't store verbatim. Some are read-only, and others are evaluated as arithmetic,
/// which can run commands.
const SPECIAL: &str = "\
    _ ARGC BASHPID COLUMNS DIRSTACK EGID EPOCHREALTIME EPOCHSECONDS ERRNO EUID FPATH FUNCNAME FUNCNEST GID GROUPS \
    HISTCMD HISTFILE HISTFILESIZE HISTSIZE KEYTIMEOUT LINENO LINES LISTMAX MAILCHECK MAILPATH OPTIND PIPESTATUS PPID \
    PROMPT PROMPT2 PROMPT3 PROMPT4 PS3 RANDOM RPROMPT RPS1 SAVEHIST SECONDS SHLVL SRANDOM TMOUT TTYIDLE UID";
/// Bash's own variables.
const SPECIAL_PREFIXES: [&str; 1] = ["BASH_"];

const NOT_LITERAL: &str = "the value isn't literal text; put it in single quotes";
const NOT_CLOSED: &str = "the value's opening quote isn't closed";

/// A variable's name and value, and the line that sets it.
pub type Variable = (String, Zeroizing<String>, usize);

/// Returns `true` if assigning to `name` has a special meaning in a shell.
pub fn is_special(name: &str) -> bool {
    // zsh has lower-case twins, such as `fpath`.
    let name = name.to_ascii_uppercase();
    SPECIAL.split(' ').any(|special| special == name) || SPECIAL_PREFIXES.iter().any(|it| name.starts_with(it))
}

/// Returns `true` if `c` needs no quotes in a shell or an env file.
pub fn is_plain(c: char) -> bool {
    c.is_ascii_alphanumeric() || "_-+=.,:/@%".contains(c)
}

pub fn quote(out: &mut String, value: &str) {
    out.push('\'');
    for c in value.chars() {
        match c {
            '\'' => out.push_str(r"'\''"),
            // Keep a value's CR apart from a following LF, so that it isn't read as a Windows line ending.
            '\r' => out.push_str("\r''"),
            _ => out.push(c),
        }
    }
    out.push('\'');
}

/// Parses a script of comments and literal assignments, one per line.
pub fn parse(text: &str) -> Result<Vec<Variable>, Problem> {
    let mut lines = text.lines().zip(1..);
    let mut variables = Vec::new();
    while let Some((text, line)) = lines.next() {
        let text = text.trim_start();
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        let assignment = text.strip_prefix("export ").unwrap_or(text).trim_start().split_once('=');
        let Some((name, start)) = assignment.filter(|(name, _)| is_name(name)) else {
            return Err(Problem { line, reason: "this isn't export NAME='value'" });
        };
        let value = word(start, lines.by_ref().map(|(text, _)| text)).map_err(|reason| Problem { line, reason })?;
        variables.push((name.to_owned(), value, line));
    }
    Ok(variables)
}

/// Parses one word. An open quote consumes lines from `following`.
fn word<'a>(start: &'a str, mut following: impl Iterator<Item = &'a str>) -> Result<Zeroizing<String>, &'static str> {
    let (mut chars, mut quote, mut value) = (start.chars(), None, Zeroizing::new(String::with_capacity(start.len())));
    loop {
        match (quote, chars.next()) {
            (None, None) => return Ok(value),
            (Some(_), None) => {
                chars = following.next().ok_or(NOT_CLOSED)?.chars();
                value.push('\n');
            }
            (Some(open), Some(c)) if c == open => quote = None,
            (None, Some(c @ ('\'' | '"'))) => quote = Some(c),
            (None | Some('"'), Some('\\')) => {
                let escaped = chars.next().ok_or(NOT_LITERAL)?;
                if quote.is_some() && !"\\\"$`".contains(escaped) {
                    value.push('\\');
                }
                value.push(escaped);
            }
            (Some('"'), Some('$' | '`')) => return Err(NOT_LITERAL),
            (None, Some(' ' | '\t')) => {
                let rest = chars.as_str().trim_start();
                return if rest.is_empty() || rest.starts_with('#') { Ok(value) } else { Err(NOT_LITERAL) };
            }
            (None, Some(c)) if c.is_ascii() && !is_plain(c) => return Err(NOT_LITERAL),
            (_, Some(c)) => value.push(c),
        }
    }
}
