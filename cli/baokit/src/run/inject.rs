//! `baokit inject`: fills a template once.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use super::files::Access;
use super::sources::{References, Sources, Values};
use super::template::Content;
use crate::connection::Options;
use crate::environment::Environment;
use crate::error::{Error, Result};
use crate::output;
use crate::transfer::Replacement;

const AFTER_HELP: &str = "\
A placeholder is {{ URI }} or {{ URI | filter }}, with the filters url, json, shell, base64 and base64-decode:

  password: {{ openbao+kv2://secret/db#password | json }}

A leased user or a certificate isn't renewed. `baokit run --template` keeps them valid.";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct Arguments {
    /// The template [default: standard input]
    template: Option<PathBuf>,
    /// Writes this file instead of standard output, atomically. A new file is readable only by you
    #[arg(short, long, value_name = "FILE", group = "files")]
    output: Option<PathBuf>,
    #[command(flatten)]
    access: Access,
    /// Prints the result on a terminal
    #[arg(long, conflicts_with = "output")]
    reveal: bool,
}

pub async fn execute(arguments: Arguments, options: &Options, environment: &Environment) -> Result<()> {
    let template = arguments.template.as_deref().filter(|path| *path != Path::new("-"));
    if template.is_none() && io::stdin().is_terminal() {
        return Err(Error::usage("there is no template: name a file, or use a pipe"));
    }
    if arguments.output.is_none() && io::stdout().is_terminal() && !arguments.reveal {
        return Err(Error::usage("this would show secrets on the terminal: add --output FILE, a pipe or --reveal"));
    }
    let resolved = |path: Option<&Path>| path?.canonicalize().ok();
    if resolved(template).is_some_and(|template| Some(template) == resolved(arguments.output.as_deref())) {
        return Err(Error::usage("--output would replace the template: choose another path"));
    }
    let content = Content::read(template)?;
    let name = template.map_or_else(|| "standard input".to_owned(), |path| path.display().to_string());
    let wanted: References = content.references().into_iter().map(|it| (it.clone(), name.clone())).collect();
    if wanted.is_empty() {
        return arguments.write(&content, &Values::new());
    }
    let connection = options.connect(environment, &wanted.keys().map(|it| it.as_given()).collect::<Vec<_>>()).await?;
    let mut sources = Sources::new(connection.client.clone(), &wanted, None, None);
    let result = sources.open().await.and_then(|values| arguments.write(&content, &values));
    if result.is_err() || wanted.keys().any(|reference| reference.issuer().is_some()) {
        options.own_login.release();
    }
    match result {
        Ok(()) => sources.abandon(),
        Err(_) => sources.close().await,
    }
    result
}

impl Arguments {
    fn write(&self, content: &Content, values: &Values) -> Result<()> {
        let bytes = content.render(values, true)?.unwrap_or_default();
        let Some(path) = &self.output else { return output::print(&*bytes) };
        let write = || {
            let mut replacement = Replacement::new(path)?;
            replacement.write(&bytes)?;
            self.access.apply(replacement.file())?;
            if let Ok(old) = path.metadata()
                && let Err(error) = self.access.keep(&old, replacement.file())
            {
                log::warn!("{} can't keep its owner and mode: {error}; see --file-mode", path.display());
            }
            replacement.commit()
        };
        write().map_err(|error| Error::io(path.display(), error))
    }
}
