name: nightly

on:
  workflow_dispatch:
    inputs:
      phases:
        description: The phases of .ci/run nightly. All of them together exceed the time limit of a job.
        required: true

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases from history
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: actions/setup-node@v4
        with:
          node-version-file: .node-version
      - uses: mamba-org/setup-micromamba@v2 # .ci/run takes the S3 server from conda-forge
      - env:
          PHASES: ${{ inputs.phases }}
        run: |
          sudo git config --global --add safe.directory "$GITHUB_WORKSPACE"
          sudo env "PATH=$PATH" .ci/run nightly $PHASES
