"""Maps each command in the documentation, by prefix, to the test suite that runs it.

A suite may run an equivalent, such as the already built binary instead of `cargo run`.
"""

PARTS = {
    "cargo run --release -p simulation": "simulation",
    "cargo run -p baokit-devserver": "flow",
    "cargo run -p baokit-vectors --bin flow-server": "wasm",
    "cargo run -p baokit-wasm-build": "wasm",
    "cargo build -p secrets-api": "chaos",
    "cargo run -p chaos": "chaos",
    "cargo run -p ha-cluster": "ha-cluster",
    "cargo run -q -p ha-cluster -- env": "ha-cluster",
    "cargo run -p quickstart": "quickstart",
    "cargo run -p rotate-postgres": "postgres",
    "cargo run -p secrets-api": "service",
    "cargo test -p": "rust",
    "curl": "service",
    # Computing a secret's audit reference, in docs/secrets-api.md.
    "printf %s": "service",
    "openssl dgst": "service",
    "basenc": "service",
    "tr -d": "service",
    # The command.
    "baokit ": "cli",
    "cargo install --locked --path cli/baokit": "cli",
    # The Python package.
    "python3 -m venv": "python",
    "python -m baokit quickstart": "python",
    "pip install ./python": "install",
    "python example.py": "guide",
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
    "npx baokit quickstart": "wasm",
    # The jar.
    "bindings/uniffi/build": "uniffi",
    "mvn -q -f examples/kotlin compile exec:java": "uniffi",
    # The Spring Boot starter.
    "mvn -q -f bindings/spring-boot clean install": "spring",
    "mvn -q -f examples/spring-boot clean package": "spring",
    "java -jar examples/spring-boot/target/notes.jar": "spring",
    # The example apps.
    "npm install --prefix examples/app-backend": "apps",
    "npm start --prefix examples/app-backend": "apps",
    "mvn -q -f examples/desktop compile exec:java": "apps",
    "swift run --package-path examples/swift-cli": "apps",
    # examples/deploy: a certificate for Compose.
    "mkdir tls": "deploy",
    "openssl req": "deploy",
    "cp tls/tls.crt": "deploy",
    "tests/bench/run": "bench",
    "tests/fuzz/run": "fuzz",
    "tests/openbao/fetch": "openbao",
}
# Pages whose code blocks a suite runs in order, from first to last.
PAGES = {"docs/production.md": "production", "docs/guide/connect.md": "guide"}
PAGES |= {"docs/guide/django.md": "django"}
# Commands that need no suite: the test runner itself, and shell setup.
PLAIN = ("tests/run", "cd ", "export ", "git clone ", ". target/venv/bin/activate")
