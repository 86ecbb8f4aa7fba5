version: 2
updates:
  # These modules are updated together, because the last three use the library's go.mod through a replace line.
  - package-ecosystem: gomod
    directories: [/, /otelleasehold, /examples/integrations, /benchmarks/peers]
    schedule:
      interval: weekly
    groups:
      modules:
        patterns: ["*"]
      security:
        applies-to: security-updates
        patterns: ["*"]
    ignore:
      - dependency-name: github.com/aaravsoft/leasehold # tools/release/pin sets this version
      - dependency-name: modernc.org/libc # see "Dependencies" in ARCHITECTURE.md
  - package-ecosystem: gomod
    directories: [/tools, /tools/release]
    schedule:
      interval: monthly
    allow: # go.mod marks tools as indirect, so they must be named.
      - { dependency-name: github.com/golangci/golangci-lint/v2, dependency-type: all }
      - { dependency-name: github.com/goreleaser/nfpm/v2, dependency-type: all }
      - { dependency-name: github.com/rhysd/actionlint, dependency-type: all }
      - { dependency-name: gotest.tools/gotestsum, dependency-type: all }
      - { dependency-type: direct }
    groups:
      tools:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
    groups:
      actions:
        patterns: ["*"]
