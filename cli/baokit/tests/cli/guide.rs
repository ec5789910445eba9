//! Runs the commands of the guide and the README as they are printed.

use std::fs;
use std::path::Path;

use crate::support::{BINARY, Fixture, Launch};

/// Runs each line of the page's `sh` blocks that calls `baokit`, and checks its `# prints` comment. Returns their number.
fn run_page(page: &str) -> usize {
    let (fixture, root) = (Fixture::new(), Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."));
    let path = format!("{}:/usr/bin:/bin", Path::new(BINARY).parent().unwrap().display());
    let text = fs::read_to_string(root.join(page)).unwrap();
    let blocks = text.split("```sh\n").skip(1).map(|block| block.split_once("```").unwrap().0);
    let lines: Vec<_> =
        blocks.flat_map(str::lines).filter(|line| line.split(' ').any(|word| word == "baokit")).collect();
    for line in &lines {
        let output =
            fixture.program("/bin/sh").args(["-c", line]).env("PATH", &path).current_dir(&root).finish().success();
        let expected = line.split_once("# prints ").map_or("", |(_, expected)| expected);
        assert!(output.contains(expected), "{line}\n{output}");
    }
    lines.len()
}

#[test]
fn documented_commands_print_documented_output() {
    assert!(run_page("docs/guide/command.md") >= 10);
    assert!(run_page("README.md") >= 1);
}
