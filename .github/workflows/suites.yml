# Runs some suites of tests/run on a fresh runner. Each job of group.yml calls it.
name: suites
on:
  workflow_call:
    inputs:
      name:
        description: The name of the job's cache and artifact
        type: string
        required: true
      suites:
        description: The arguments of tests/run
        type: string
        required: true
      runner:
        type: string
        default: ubuntu-24.04

permissions:
  contents: read

jobs:
  run:
    runs-on: ${{ inputs.runner }}
    timeout-minutes: 150
    env:
      SUITES: ${{ inputs.suites }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # `released` reads the last release's commit, and `install` clones this repository.
          fetch-depth: 0
          persist-credentials: false
      - name: Free disk space
        if: runner.os == 'Linux'
        run: sudo rm -rf /usr/share/dotnet /usr/local/.ghcup /opt/hostedtoolcache/CodeQL
      - name: Allow user namespaces, and slapd with a configuration in a temporary folder
        if: runner.os == 'Linux'
        run: |
          sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
          sudo mkdir -p /etc/apparmor.d/disable
          sudo ln -sf /etc/apparmor.d/usr.sbin.slapd /etc/apparmor.d/disable/
      - uses: ./.github/actions/rust
      - uses: ./.github/actions/java
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.15"
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: "26"
          package-manager-cache: false
      - name: Install micromamba, which fetches Python and OpenJDK for other platforms
        if: contains(inputs.suites, 'windows') || contains(inputs.suites, 'aarch64')
        run: |
          conda create --yes --prefix "$RUNNER_TEMP/micromamba" --override-channels --channel conda-forge micromamba=2.9.0
          sudo ln -s "$RUNNER_TEMP/micromamba/bin/micromamba" /usr/local/bin/
      - uses: Swatinem/rust-cache@6323deb102c322ba6fcbdcafc7e3dddab59af2b6 # v2.9.2
        with:
          shared-key: ${{ inputs.name }}
          # The tools that the suites compile. Downloading the others is as fast as restoring them.
          cache-directories: |
            ~/.cache/baokit/cargo-*
            ~/.cache/baokit/gungraun-*
          # Caches of pull requests and nightly runs would evict those of the main branch.
          save-if: ${{ github.event_name == 'push' }}
      - name: Remove the empty folders that the cache leaves, such as target/npm
        run: if [ -d target ]; then find target -mindepth 1 -type d -empty -delete; fi
      - name: tests/run ${{ inputs.suites }}
        run: |
          read -ra suites <<< "$SUITES"
          tests/run "${suites[@]}"
      - name: Keep the reports for the suite `vectors`
        if: runner.os == 'Linux'
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: vectors-${{ inputs.name }}
          path: target/vectors/*.json
          if-no-files-found: ignore
          overwrite: true
          retention-days: 7
      - name: Keep the coverage report
        if: contains(inputs.suites, 'coverage')
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: coverage
          path: target/coverage
          overwrite: true
          retention-days: 7
