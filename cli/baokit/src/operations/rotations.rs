//! `rotations`: the age and state of the rotated secrets below a folder.

use std::time::Duration;

use baokit::{Client, RotationStatus};
use serde_json::{Value, json};

use super::Format;
use super::list::as_argument;
use crate::error::{Error, NEEDS_ATTENTION, NOT_FOUND, Result};
use crate::login::span;
use crate::output;

pub const AFTER_HELP: &str = "\
Example: baokit rotations secret/app/ --max-age 31d

Exits with 7 if a rotation has failed, or is stuck or overdue, and with 3 if the folder has none.";

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// A folder, such as secret/app/
    #[arg(value_parser = crate::uri::argument)]
    pub folder: String,
    /// Reports a value as overdue if its last rotation is older, such as 31d, or its age is unknown
    #[arg(long, value_name = "DURATION", value_parser = super::rotate::period)]
    max_age: Option<Duration>,
    #[command(flatten)]
    format: Format,
}

pub async fn execute(client: &Client, arguments: &Arguments) -> Result<()> {
    let statuses = client.rotation_status(&arguments.folder).await?;
    // A misspelt folder must not look healthy.
    if statuses.is_empty() {
        let reason =
            "no secret there has a recorded rotation: check the folder, or run `rotate --generate` or `--apply`";
        return Err(Error::new(NOT_FOUND, reason).context(&arguments.folder));
    }
    let printed = if arguments.format.json {
        output::print_json(&statuses.iter().map(|status| arguments.to_json(status)).collect())
    } else {
        output::print_table(["SECRET", "AGE", "STATE"], statuses.iter().map(|status| arguments.to_row(status)))
    };
    // A closed pipe must not hide a problem.
    statuses.iter().filter_map(|status| arguments.problem(status)).reduce(Error::and).map_or(printed, Err)
}

impl Arguments {
    fn is_overdue(&self, status: &RotationStatus) -> bool {
        self.max_age.is_some_and(|limit| status.age.map_or(status.state != "running", |age| age > limit))
    }

    fn problem(&self, status: &RotationStatus) -> Option<Error> {
        let overdue = self.is_overdue(status).then_some("no rotation is known within --max-age; check its job");
        let advice = status.advice.as_deref().or(overdue)?;
        Some(Error::new(NEEDS_ATTENTION, advice).context(output::printable(&name(status))))
    }

    fn to_row(&self, status: &RotationStatus) -> [String; 3] {
        let age = status.age.map_or_else(|| "-".to_owned(), |age| span(age.as_secs()));
        let state = if status.state == "ok" && self.is_overdue(status) { "overdue" } else { &status.state };
        [name(status), age, state.to_owned()]
    }

    fn to_json(&self, status: &RotationStatus) -> Value {
        json!({
            "uri": status.uri,
            "key": status.key,
            "is_whole": status.is_whole,
            "state": status.state,
            "rotated_time": status.rotated_time,
            "age": status.age.map(|age| age.as_secs()),
            "is_overdue": self.is_overdue(status),
            "operation_id": status.operation_id,
            "advice": status.advice,
        })
    }
}

fn name(status: &RotationStatus) -> String {
    match &status.key {
        Some(key) => format!("{}#{}", status.uri, as_argument(&baokit::escape(key))),
        None if status.is_whole => status.uri.to_string(),
        None => format!("{} (key unknown)", status.uri),
    }
}
