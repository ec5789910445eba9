# One pull request a month for each ecosystem, and one for each major version. They cover what users get and what builds it.
# The versions of the servers and peers that the tests use are deliberate, so those are updated by hand.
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
        update-types: [minor, patch]
    ignore:
      # The benchmark's peers, and its harness, whose runner tests/lib/tools.py pins.
      - dependency-name: vaultrs
      - dependency-name: openbao
      - dependency-name: gungraun
      # The Kotlin binding edits the generated code.
      - dependency-name: uniffi

  - package-ecosystem: npm
    directories: [/wasm, /examples/edge]
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      npm:
        patterns: ["*"]
        update-types: [minor, patch]

  - package-ecosystem: pip
    directories: [/python]
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      pip:
        patterns: ["*"]
        update-types: [minor, patch]
    ignore:
      # A test needs the oldest supported version.
      - dependency-name: pip

  - package-ecosystem: maven
    directories: [/bindings/spring-boot, /bindings/uniffi/android, /bindings/uniffi/kotlin]
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      maven:
        patterns: ["*"]
    ignore:
      # These files name the oldest versions that users may have.
      - dependency-name: "*"
        update-types: [version-update:semver-major, version-update:semver-minor]

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/rust]
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      github-actions:
        patterns: ["*"]
