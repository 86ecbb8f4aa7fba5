#!/bin/sh
set -e
handle=
cleanup() {
  trap '' HUP INT  # A second Ctrl+C must not interrupt the release.
  [ -z "$handle" ] || leasehold release "$handle" --wait 1m
}
trap cleanup EXIT
trap 'exit 1' HUP INT TERM  # Otherwise dash skips the EXIT trap.

handle=$(leasehold acquire deploy --for 1h --wait 30m)
leasehold run --handle "$handle" -- ./migrate.sh
leasehold run --handle "$handle" -- ./rollout.sh
