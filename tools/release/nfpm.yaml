# The Debian package. The script "build" runs nfpm in the directory that it has filled for one system.
name: leasehold
version: ${VERSION}
arch: ${ARCH}
section: admin
priority: optional
maintainer: The leasehold authors
license: MIT
description: |-
  run a job under a lock that is shared with other machines
  The lock is a row in PostgreSQL, SQL Server, MySQL or SQLite. If it cannot be
  renewed, the job is stopped before another machine can get it.
contents:
  - {src: leasehold, dst: /usr/bin/leasehold}
  - {src: man/*.1.gz, dst: /usr/share/man/man1/}
  - {src: completions/leasehold.bash, dst: /usr/share/bash-completion/completions/leasehold}
  - {src: completions/leasehold.zsh, dst: /usr/share/zsh/vendor-completions/_leasehold}
  - {src: completions/leasehold.fish, dst: /usr/share/fish/vendor_completions.d/leasehold.fish}
  - {src: LICENSE, dst: /usr/share/doc/leasehold/copyright}
  - {src: THIRD_PARTY_LICENSES, dst: /usr/share/doc/leasehold/THIRD_PARTY_LICENSES}
  - {src: CHANGELOG.md, dst: /usr/share/doc/leasehold/CHANGELOG.md}
