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
        return match server.run(command.args(arguments)) {
            Ok(code) => ExitCode::from(code),
            Err(error) => fail(&format!("can't run {:?}: {error}", command.get_program())),
        };
    }
    println!("listening on {}", server.url());
    loop {
        std::thread::park();
    }
}

fn fail(text: &str) -> ExitCode {
    eprintln!("baokit-devserver: {text}");
    ExitCode::from(2)
}
