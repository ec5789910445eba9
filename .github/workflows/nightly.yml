# Runs every suite of `tests/run nightly`, and checks the dependencies for advisories.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  linux:
    uses: ./.github/workflows/group.yml
    with: { groups: nightly }

  advisories:
    uses: ./.github/workflows/suites.yml
    with: { name: advisories, suites: advisories }
