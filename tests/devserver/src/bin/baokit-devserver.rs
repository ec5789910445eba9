//! The dev server binary. It runs until it is killed or, if given a command, until that command exits.

use baokit_devserver::DevServer;
use std::process::{Command, ExitCode};

const HELP: &str = "\
An in-memory OpenBao-compatible server for tests. Not secure: never store real secrets in it.

usage: baokit-devserver [--port N] [--root-token TOKEN] [COMMAND...]

  --port N             port to listen on at 127.0.0.1 (default: any free port)
  --root-token TOKEN   root token (default: `root`)
  --help               print this help
  COMMAND              run this command with OPENBAO_URL, OPENBAO_TOKEN and TENANT_ALLOWED_MOUNTS set for the
                       server, and exit with its status";

fn main() -> ExitCode {
    let mut builder = DevServer::builder();
    let mut arguments = std::env::args().skip(1);
    let mut command = None;
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().filter(|value| !value.is_empty());
        builder = match argument.as_str() {
            "--help" | "-h" => {
                println!("{HELP}");
                return ExitCode::SUCCESS;
            }
            "--port" => match value().and_then(|port| port.parse().ok()) {
                Some(port) => builder.port(port),
                None => return fail("--port needs a number from 0 to 65535"),
            },
            "--root-token" => match value() {
                Some(token) => builder.root_token(token),
                None => return fail("--root-token needs a value"),
            },
            other if other.starts_with('-') => return fail(&format!("unknown argument {other:?}")),
            program => {
                command = Some(Command::new(program));
                break;
            }
        };
    }
    let server = match builder.start_blocking() {
        Ok(server) => server,
        Err(error) => return fail(&format!("can't listen: {error}")),
    };
    if let Some(mut command) = command {
        return run(command.args(arguments), &server);
    }
    println!("listening on {}", server.url());
    loop {
        std::thread::park();
    }
}

/// Runs `command` with its environment pointing at `server`, and returns the command's exit code.
fn run(command: &mut Command, server: &DevServer) -> ExitCode {
    let settings =
        [("OPENBAO_URL", server.url()), ("OPENBAO_TOKEN", server.root_token()), ("TENANT_ALLOWED_MOUNTS", "secret")];
    // Don't inherit settings meant for another server, such as its namespace or private CA.
    for (key, _) in std::env::vars_os() {
        if ["OPENBAO_", "BAO_", "VAULT_"].iter().any(|prefix| key.to_string_lossy().starts_with(prefix)) {
            command.env_remove(key);
        }
    }
    match command.envs(settings).status() {
        Ok(status) => ExitCode::from(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1)),
        Err(error) => fail(&format!("can't run {:?}: {error}", command.get_program())),
    }
}

fn fail(text: &str) -> ExitCode {
    eprintln!("baokit-devserver: {text}");
    ExitCode::from(2)
}
