//! The service at its limits on threads and open files.

use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

use crate::support::{Service, TempDir, root, run};

/// Runs `test` with the environment of a process that sees 96 cores, and may have `limit` threads.
fn with_thread_limit(limit: usize, test: impl FnOnce(&[(&str, &str)])) {
    let folder = TempDir::new();
    let library = folder.path("limit.so");
    let source = root().join("tests/platforms/thread_limit.c");
    assert!(Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).arg(source).status().unwrap().success());
    let file = folder.write("limit", &limit.to_string());
    test(&[("LD_PRELOAD", library.to_str().unwrap()), ("THREAD_LIMIT_FILE", &file), ("TOKIO_WORKER_THREADS", "96")]);
}

#[test]
fn service_starts_with_fewer_threads_than_cores() {
    with_thread_limit(40, |environment| {
        let service = Service::start(environment);
        assert_eq!(service.get("/readyz", &[]).status, 200);
        service.log_with("of 96 worker threads");
    });
}

#[test]
fn too_few_threads_are_a_startup_error() {
    with_thread_limit(1, |environment| {
        let output = run(environment, &[]);
        let message = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(1), "{message}");
        assert!(message.contains("raise the limit on threads"), "{message}");
    });
}

#[test]
fn lack_of_descriptors_is_logged_once_and_survived() {
    let service = Service::start(&[]);
    let process = Pid::from_raw(service.id().try_into().unwrap()).unwrap();
    let exhausted = Rlimit { current: Some(3), ..getrlimit(Resource::Nofile) };
    let original = prlimit(Some(process), Resource::Nofile, exhausted).unwrap();
    let _waiting = TcpStream::connect(service.address).unwrap();
    service.log_with("raise the limit on open files");
    std::thread::sleep(Duration::from_millis(500));
    assert_eq!(service.log().matches("Too many open files").count(), 1);

    prlimit(Some(process), Resource::Nofile, original).unwrap();
    assert_eq!(service.get("/readyz", &[]).status, 200);
}
