# An advisory can appear without a commit, so this check has a schedule. It needs the network, so .ci/run leaves it out.
name: vulnerabilities
on:
  schedule:
    - cron: "23 5 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  govulncheck:
    strategy:
      fail-fast: false
      matrix:
        module: [., otelleasehold, examples/integrations] # the code that users import or copy
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x # as in release.yml, because the standard library is checked too
          check-latest: true
      - run: GOTOOLCHAIN=auto go install golang.org/x/vuln/cmd/govulncheck@latest
      - run: govulncheck -C ${{ matrix.module }} ./...
