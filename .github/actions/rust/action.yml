name: Install Rust
description: Selects the Rust version in .github/rust-version. Clippy's findings and the instruction counts depend on it.
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        version=$(tr -d '\r' < .github/rust-version)
        rustup toolchain install "$version" --profile minimal --component clippy,rustfmt --no-self-update
        rustup default "$version"
