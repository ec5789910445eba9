//! `baokit inject`: fills a template once.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use super::early_exit::EarlyExit;
use super::files::Access;
use super::sources::{References, Sources, Values};
use super::template::Content;
use crate::connection::Options;
use crate::environment::Environment;
use crate::error::{Error, Result};
use crate::streams::{self, Target};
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
    #[arg(long)]
    reveal: bool,
}

pub async fn execute(arguments: Arguments, options: &Options, environment: &Environment) -> Result<()> {
    let _early_exit = EarlyExit::enable()?;
    let template = arguments.template.as_deref().and_then(streams::file);
    if template.is_none() && io::stdin().is_terminal() {
        return Err(Error::usage("there is no template: name a file, or use a pipe"));
    }
    let target = Target::open(arguments.output.as_deref(), arguments.reveal)?;
    if target.file().is_none() && arguments.access != Access::default() {
        return Err(Error::usage("--file-mode and --file-owner don't apply to a stream: name a file, or remove them"));
    }
    let resolved = |path: Option<&Path>| path?.canonicalize().ok();
    if resolved(template).is_some_and(|template| Some(template) == resolved(target.file())) {
        return Err(Error::usage("--output would replace the template: choose another path"));
    }
    let content = Content::read(template)?;
    let name = streams::name(template);
    let wanted: References = content.references().into_iter().map(|it| (it.clone(), name.clone())).collect();
    if wanted.is_empty() {
        return arguments.write(target, &content, &Values::new());
    }
    let connection = options.connect(environment, &wanted.keys().map(|it| it.as_given()).collect::<Vec<_>>()).await?;
    let mut sources = Sources::new(connection.client.clone(), &wanted, None, None);
    let result = sources.open().await.and_then(|values| arguments.write(target, &content, &values));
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
    fn write(&self, target: Target<'_>, content: &Content, values: &Values) -> Result<()> {
        let bytes = content.render(values, true)?.unwrap_or_default();
        let written = match target {
            Target::Stream { mut writer, .. } => writer.write_all(&bytes).and_then(|()| writer.flush()),
            Target::File(path) => self.replace(path, &bytes),
        };
        written.map_err(|error| streams::write_failure(self.output.as_deref(), error))
    }

    fn replace(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let mut replacement = Replacement::new(path)?;
        replacement.write(bytes)?;
        self.access.apply(replacement.file())?;
        if let Ok(old) = path.metadata()
            && let Err(error) = self.access.keep(&old, replacement.file())
        {
            log::warn!("{} can't keep its owner and mode: {error}; see --file-mode", path.display());
        }
        replacement.commit()
    }
}
