"""Which part of tests/run runs a command that the documentation shows, by the command's beginning.

A part may run it in another form: it calls the program that `cargo run` would start, with what the other parts have built.
"""

PARTS = {
    "cargo run --release -p simulation": "simulation",
    "cargo run -p baokit-devserver": "flow",
    "cargo run -p baokit-vectors --bin flow-server": "wasm",
    "cargo run -p baokit-wasm-build": "wasm",
    "cargo run -p chaos": "chaos",
    "cargo run -p ha-cluster": "ha-cluster",
    "cargo run -q -p ha-cluster -- env": "ha-cluster",
    "cargo run -p quickstart": "quickstart",
    "cargo run -p rotate-postgres": "postgres",
    "cargo run -p secrets-api": "service",
    "cargo test -p": "rust",
    "curl": "service",
    # The reference of a secret in the audit, as docs/secrets-api.md computes it.
    "printf %s": "service",
    "openssl dgst": "service",
    "basenc": "service",
    "tr -d": "service",
    # The Python package, and a first program.
    "python3 -m venv": "python",
    "target/venv/bin/pip install ./python": "install",
    "pip install ./python": "install",
    "target/venv/bin/python examples/quickstart.py": "flow",
    "python first.py": "python",
    "target/venv/bin/pip install fastapi": "python",
    "target/venv/bin/python examples/crudservice/app.py": "python",
    "target/venv/bin/python tests/openbao/chaos/load.py": "chaos",
    "target/venv/bin/python tests/openbao/chaos/changes.py": "changes",
    # The npm package.
    "rustup target add wasm32-unknown-unknown": "wasm",
    "npm ci --prefix wasm": "wasm",
    "npm install --no-save ./target/npm": "wasm",
    "npm install --prefix examples/edge": "wasm",
    "npm run": "wasm",
    "node start.js": "wasm",
    "npm install ../baokit/target/npm": "wasm",
    "node examples/quickstart.mjs": "wasm",
    "node first.mjs": "wasm",
    # The jar.
    "bindings/uniffi/build": "uniffi",
    "mvn -q -f examples/kotlin compile exec:java": "uniffi",
    # examples/deploy: a certificate for Compose.
    "mkdir tls": "deploy",
    "openssl req": "deploy",
    "cp tls/tls.crt": "deploy",
    "tests/bench/run": "bench",
    "tests/fuzz/run": "fuzz",
    "tests/openbao/fetch": "openbao",
}
# Pages that a part carries out from the first block to the last.
PAGES = {"docs/production.md": "production"}
# They stand for themselves: tests/run, and what only prepares a command.
PLAIN = ("tests/run", "cd ", "export ", "git clone ")
