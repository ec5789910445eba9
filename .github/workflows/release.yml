# Builds, tests and attests the release packages. On a tag it also publishes them, if the repository variable PUBLISH is
# "true" and a reviewer approves the environment `release`. See docs/releasing.md.
#
# The variables SKIP_AAR and SKIP_XCFRAMEWORK leave out a phone package, and SKIP_MAVEN the upload to Maven Central. They skip
# steps, because a skipped job would also skip all jobs that depend on it.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions: {}

concurrency: release-${{ github.ref }}

jobs:
  # Builds what Linux can't. `tests/run release` adds these libraries to the jar.
  other-systems:
    strategy:
      matrix:
        include:
          - { runner: macos-15, system: darwin-aarch64, target: aarch64-apple-darwin, library: libbaokit_uniffi.dylib }
          - { runner: macos-15-intel, system: darwin-x86-64, target: x86_64-apple-darwin, library: libbaokit_uniffi.dylib }
          - { runner: windows-2025, system: win32-x86-64, target: x86_64-pc-windows-msvc, library: baokit_uniffi.dll }
    runs-on: ${{ matrix.runner }}
    permissions:
      contents: read
    env:
      MACOSX_DEPLOYMENT_TARGET: "11.0"
      # The Windows runner has no NASM for aws-lc's assembly.
      AWS_LC_SYS_PREBUILT_NASM: "1"
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.15"
      - uses: ./.github/actions/rust
      - run: python release/stamp.py "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - run: python -m pip install --require-hashes -r python/requirements-build.txt
      - run: python -m maturin build --profile wheel --locked --manifest-path python/Cargo.toml --out target/packages
      - run: |
          python -m pip install --no-index target/packages/*.whl
          python -c "import baokit; print(baokit.Client)"
      - run: |
          cargo build --release --locked -p baokit-uniffi
          mkdir -p "target/libraries/$SYSTEM"
          cp "target/release/$LIBRARY" "target/libraries/$SYSTEM/"
        env:
          CARGO_PROFILE_RELEASE_STRIP: "true"
          SYSTEM: ${{ matrix.system }}
          LIBRARY: ${{ matrix.library }}
      - name: Build, try and pack the baokit command
        env:
          CARGO_PROFILE_RELEASE_STRIP: "true"
          # Don't depend on the Visual C++ redistributable.
          CARGO_TARGET_X86_64_PC_WINDOWS_MSVC_RUSTFLAGS: -C target-feature=+crt-static
          BINARY: baokit${{ runner.os == 'Windows' && '.exe' || '' }}
          TARGET: ${{ matrix.target }}
        run: |
          cargo build --release --locked -p baokit-cli --target "$TARGET"
          folder="target/$TARGET/release"
          "$folder/$BINARY" quickstart
          "$folder/$BINARY" run --dev -- python --version
          version=$("$folder/$BINARY" --version | cut -d ' ' -f 2)
          tar -czf "target/packages/baokit-$version-$TARGET.tar.gz" LICENSE-* -C "$folder" "$BINARY"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: part-${{ matrix.system }}
          path: |
            target/packages
            target/libraries
          if-no-files-found: error

  # Builds the XCFramework, and runs it on macOS and in an iOS simulator.
  apple:
    runs-on: macos-15
    timeout-minutes: 120
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.15"
      - uses: ./.github/actions/rust
      - run: release/stamp.py "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - if: vars.SKIP_XCFRAMEWORK != 'true'
        run: tests/run xcframework
      - if: vars.SKIP_XCFRAMEWORK != 'true'
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: part-apple
          # The wildcard makes `target` the artifact's root, as in the other parts.
          path: target/package*/*.zip
          if-no-files-found: error

  packages:
    needs: [other-systems, apple]
    runs-on: ubuntu-24.04
    permissions:
      contents: read
    outputs:
      platforms: ${{ steps.platforms.outputs.matrix }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: part-*
          path: target
          merge-multiple: true
      - name: Free disk space for the release builds
        run: sudo rm -rf /usr/share/dotnet /usr/local/.ghcup /opt/hostedtoolcache/CodeQL
      - uses: ./.github/actions/rust
      - uses: ./.github/actions/java
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.15"
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: "26"
          package-manager-cache: false
      - run: release/stamp.py "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      # Without an NDK, `release` leaves out the AAR, unless `aar` is named too.
      - if: vars.SKIP_AAR != 'true'
        run: tests/run packages release aar
      - if: vars.SKIP_AAR == 'true'
        run: env -u ANDROID_NDK_HOME tests/run packages release
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: packages
          path: target/packages
          if-no-files-found: error
      - id: platforms
        run: |
          matrix=$(release/platforms.py matrix target/packages)
          echo "matrix=$matrix" >> "$GITHUB_OUTPUT"

  # Runs each binary, wheel and library of the jar on its own system and processor.
  quickstarts:
    name: quickstarts (${{ matrix.platform }})
    needs: packages
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.packages.outputs.platforms) }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: packages
          path: target/packages
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.15"
      - uses: ./.github/actions/java
      - shell: bash
        run: python release/platforms.py quickstarts target/packages "$PLATFORM"
        env:
          PLATFORM: ${{ matrix.platform }}

  # Runs the AAR in a minified application: on the oldest supported Android, and on one with 16 KB pages.
  android:
    needs: packages
    strategy:
      fail-fast: false
      matrix:
        include:
          - { api-level: 24, target: default }
          - { api-level: 35, target: google_apis_ps16k }
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: packages
          path: target/packages
      - name: Free disk space for the system image
        run: sudo rm -rf /usr/share/dotnet /usr/local/.ghcup /opt/hostedtoolcache/CodeQL
      - uses: ./.github/actions/rust
      - uses: ./.github/actions/java
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.15"
      # This looks for the file instead of SKIP_AAR, which could be set between two attempts and let an untested AAR pass.
      - name: Let the emulator use KVM
        if: hashFiles('target/packages/*.aar') != ''
        run: sudo chmod 0666 /dev/kvm
      - if: hashFiles('target/packages/*.aar') != ''
        uses: reactivecircus/android-emulator-runner@e89f39f1abbbd05b1113a29cf4db69e7540cae5a # v2.37.0
        with:
          api-level: ${{ matrix.api-level }}
          target: ${{ matrix.target }}
          arch: x86_64
          script: tests/run emulator

  # A separate job, so that build steps have no permission to sign.
  provenance:
    needs: [packages, quickstarts, android]
    runs-on: ubuntu-24.04
    permissions:
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: packages
          path: packages
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: packages/SHA256SUMS

  # Every job that publishes needs this one, so none of them uses the environment unless it is protected.
  guard:
    if: github.event_name == 'push' && github.ref_type == 'tag' && vars.PUBLISH == 'true'
    needs: provenance
    runs-on: ubuntu-24.04
    permissions:
      actions: read
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: release/publish.py guard "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" release "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}

  # First, because Central has the strictest validation. If it rejects the version, no registry has it yet.
  maven:
    needs: guard
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: packages
          path: target/packages
      - if: vars.SKIP_MAVEN != 'true'
        run: release/publish.py maven target/packages https://central.sonatype.com
        env:
          MAVEN_CENTRAL_USERNAME: ${{ secrets.MAVEN_CENTRAL_USERNAME }}
          MAVEN_CENTRAL_PASSWORD: ${{ secrets.MAVEN_CENTRAL_PASSWORD }}
          MAVEN_GPG_KEY: ${{ secrets.MAVEN_GPG_KEY }}
          MAVEN_GPG_PASSPHRASE: ${{ secrets.MAVEN_GPG_PASSPHRASE }}

  pypi:
    needs: maven
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: packages
          path: target/packages
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.15"
      - run: python -m pip install --require-hashes --only-binary uv -r release/requirements.txt
      - run: release/publish.py pypi target/packages https://upload.pypi.org/legacy/ https://pypi.org/simple/

  npm:
    needs: maven
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: packages
          path: target/packages
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          # Trusted publishing needs npm 11.5.1 or later.
          node-version: "26"
          package-manager-cache: false
      - run: release/publish.py npm target/packages https://registry.npmjs.org/

  # Cargo can't upload a finished archive. It packs the crates again, and the script compares them with the attested ones.
  crates:
    needs: maven
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/rust
      - run: release/stamp.py "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: packages
          path: target/packages
      - uses: rust-lang/crates-io-auth-action@c6f97d42243bad5fab37ca0427f495c86d5b1a18 # v1.0.5
        id: login
      - run: release/publish.py crates target/packages crates-io
        env:
          CARGO_REGISTRY_TOKEN: ${{ steps.login.outputs.token }}

  # Runs last, so that a GitHub release means that every registry has the version, unless it was skipped.
  github:
    needs: [pypi, npm, crates]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: packages
          path: target/packages
      - run: release/publish.py github target/packages "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
        env:
          GH_TOKEN: ${{ github.token }}
