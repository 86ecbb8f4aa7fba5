name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
env:
  LEASEHOLD_LONG_TESTS: "1"
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x # go.mod names the oldest patch, which lacks later security fixes.
          check-latest: true
      # These are the servers of the job "linux" in ci.yml. Otherwise the tests would use whichever the image has.
      - run: sudo apt-get update && sudo apt-get install -y postgresql pgbouncer mariadb-server
      - run: go test -timeout 30m ./...
      - run: tools/release/build "$GITHUB_REF_NAME"
      - run: gh release create "$GITHUB_REF_NAME" dist/*/* --verify-tag --notes "See CHANGELOG.md."
        env:
          GH_TOKEN: ${{ github.token }}
