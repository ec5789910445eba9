//! `rotations`: the age and state of the rotated secrets below a folder.

mod expected;

use std::time::Duration;

use baokit::{Client, ParseOptions, RotationStatus};
use serde_json::{Value, json};

use self::expected::Expected;
use super::Format;
use super::list::as_argument;
use crate::error::{Error, NEEDS_ATTENTION, NOT_FOUND, Result};
use crate::login::span;
use crate::output;

pub const AFTER_HELP: &str = "\
Example: baokit rotations secret/app/ --max-age 31d --secret db --secret api#token

Exits with 7 if a rotation has failed, or is stuck or overdue, or if a --secret has none.
Without --secret, exits with 3 if the folder has none.";

/// The state of a `--secret` that has no status.
const MISSING: &str = "missing";

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// A folder, such as secret/app/
    #[arg(value_parser = crate::uri::argument)]
    pub folder: String,
    /// Reports a value as overdue if its last rotation is older, such as 31d, or its age is unknown
    #[arg(long, value_name = "DURATION", value_parser = super::rotate::period)]
    max_age: Option<Duration>,
    /// Fails if this secret in the folder is missing, deleted or was never rotated. Repeatable
    #[arg(long = "secret", value_name = "NAME[#KEY]")]
    secrets: Vec<String>,
    #[command(flatten)]
    format: Format,
}

pub async fn execute(client: &Client, arguments: &Arguments) -> Result<()> {
    let expected = arguments.expected(client)?;
    let statuses = client.rotation_status(&arguments.folder).await?;
    // A misspelt folder must not look healthy.
    if statuses.is_empty() && expected.is_empty() {
        let reason =
            "no secret there has a recorded rotation: check the folder, or run `rotate --generate` or `--apply`";
        return Err(Error::new(NOT_FOUND, reason).context(&arguments.folder));
    }
    let missing = expected.iter().filter(|it| !statuses.iter().any(|status| it.matches(status)));
    let printed = if arguments.format.json {
        let found = statuses.iter().map(|status| arguments.to_json(status));
        let missing = missing.clone().map(|it| arguments.missing_to_json(it, it.advice(&statuses)));
        output::print_json(&found.chain(missing).collect())
    } else {
        let found = statuses.iter().map(|status| arguments.to_row(status));
        let missing = missing.clone().map(|it| [it.uri.to_string(), "-".to_owned(), MISSING.to_owned()]);
        output::print_table(["SECRET", "AGE", "STATE"], found.chain(missing))
    };
    let problems = statuses.iter().filter_map(|status| arguments.problem(status, &expected));
    let missing = missing.map(|it| Error::new(NEEDS_ATTENTION, it.advice(&statuses)).context(&it.uri));
    // A closed pipe must not hide a problem.
    problems.chain(missing).reduce(Error::and).map_or(printed, Err)
}

impl Arguments {
    fn expected(&self, client: &Client) -> Result<Vec<Expected>> {
        let options = ParseOptions::new().accept_legacy(client.settings().accept_legacy());
        let mut distinct = Vec::new();
        for name in &self.secrets {
            let expected = Expected::parse(name, &self.folder, &options)?;
            if !distinct.contains(&expected) {
                distinct.push(expected);
            }
        }
        Ok(distinct)
    }

    fn is_overdue(&self, status: &RotationStatus) -> bool {
        self.max_age.is_some_and(|limit| status.age.map_or(status.state != "running", |age| age > limit))
    }

    fn problem(&self, status: &RotationStatus, expected: &[Expected]) -> Option<Error> {
        let overdue = self.is_overdue(status).then_some("no rotation is known within --max-age; check its job");
        let is_first = status.state == "running" && status.age.is_none();
        let unpublished = (is_first && expected.iter().any(|it| it.matches(status)))
            .then_some("its first known rotation is still running; check again when it has finished");
        let advice = status.advice.as_deref().or(overdue).or(unpublished)?;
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

    fn missing_to_json(&self, expected: &Expected, advice: &str) -> Value {
        json!({
            "uri": expected.uri.whole(),
            "key": expected.uri.fragment(),
            "is_whole": expected.uri.fragment().is_none(),
            "state": MISSING,
            "rotated_time": null,
            "age": null,
            "is_overdue": self.max_age.is_some(),
            "operation_id": null,
            "advice": advice,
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
