name: vulncheck

on:
  pull_request:
    paths: [go.mod, go.sum]
  schedule:
    - cron: "43 5 * * *" # the database changes even if the code does not
  workflow_dispatch:

permissions:
  contents: read

jobs:
  vulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
      - run: make vulncheck
