# One pull request a month for each ecosystem. It covers what users get and what builds it. The versions of the servers and
# peers that the tests use are deliberate, so those are updated by hand.
version: 2
updates:
  - package-ecosystem: cargo
    directories: [/, /tests/bench, /tests/fuzz]
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      cargo:
        patterns: ["*"]

  - package-ecosystem: npm
    directories: [/wasm, /examples/edge]
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      npm:
        patterns: ["*"]

  - package-ecosystem: pip
    directories: [/python]
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      pip:
        patterns: ["*"]

  - package-ecosystem: maven
    directories: [/bindings/spring-boot, /bindings/uniffi/android, /bindings/uniffi/kotlin]
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      maven:
        patterns: ["*"]

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/rust]
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      github-actions:
        patterns: ["*"]
