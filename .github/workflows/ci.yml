name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the upgrade test builds the last release from the history
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27" # go.mod would select the first patch release, without its security fixes
          check-latest: true
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: .ci/run
      - if: ${{ !cancelled() }}
        run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...
