# Helpers of .ci/run: they time its parts, run commands in the background, and install Debian's packages.

dir=$(mktemp -d)

clean_up() {
  local file
  for file in "$dir"/*.pid; do
    [ ! -e "$file" ] || kill -- "-$(cat "$file")" 2> /dev/null || true
  done
  rm -rf "$dir"
}
trap clean_up EXIT

fail() {
  echo "$*" >&2
  exit 1
}

# step ends the current step, and announces the next one.
step() {
  end_step
  current_step=$1
  step_began=$SECONDS
  printf '\n== %s (at %d s)\n' "$current_step" $SECONDS
}

end_step() {
  [ -z "${current_step:-}" ] || printf -- '-- %s: %d s\n' "$current_step" $((SECONDS - step_began))
  current_step=
}

# run_part runs a part up to its first error, and records the result for summarize. Never call it in a condition or
# before ||, because bash would then ignore the errors inside the part.
run_part() {
  local part=$1 status result=ok TIMEFORMAT='%0R s, with %0U s of user and %0S s of system CPU time'
  end_step
  printf '\n==== %s\n' "$part"

  set +e
  { time in_subshell "part_$part" 2>&3; } 3>&2 2> "$dir/$part.time" # only the report of "time" goes into the file
  status=$?
  set -e

  [ $status = 0 ] || result=FAILED
  printf '==== %-12s %-7s %s\n' "$part" $result "$(cat "$dir/$part.time")" | tee -a "$dir/results"
}

in_subshell() (
  set -e
  "$1"
  end_step
)

# summarize repeats the result of each part, and fails if any part has failed.
summarize() {
  printf '\nDone after %d s.\n' $SECONDS
  cat "$dir/results"
  ! grep -q FAILED "$dir/results"
}

# start NAME COMMAND… runs a command in the background.
start() {
  local name=$1
  shift
  set -m # the command gets its own process group, so that clean_up can end its children too
  current_step='' "$@" < /dev/null > "$dir/$name.log" 2>&1 &
  set +m
  echo $! > "$dir/$name.pid"
}

# finish NAME waits for a command of start, prints its output, and returns its status.
finish() {
  local status=0
  wait "$(cat "$dir/$1.pid")" || status=$?
  rm "$dir/$1.pid"
  cat "$dir/$1.log"
  return $status
}

# idle lowers the priority of a command of start, so that it gets only the CPU time that nothing else wants.
idle() {
  chrt --idle --pid 0 $BASHPID || renice -n 19 $BASHPID
  "$@"
}

# needed reports whether a Debian package has yet to be installed. It looks for the files, which may have another source.
needed() {
  case $1 in
    postgresql) ! compgen -G '/usr/lib/postgresql/*/bin/pg_basebackup' ;;
    mariadb-server) [ ! -x /usr/sbin/mariadbd ] ;;
    galera-4) [ ! -e /usr/lib/galera/libgalera_smm.so ] ;;
    nftables) unshare --net true && ! command -v nft ;; # without this privilege, the test of packet loss skips itself
    iproute2) unshare --net true && ! command -v ip ;;
    *) ! command -v "$1" ;;
  esac > /dev/null 2>&1
}

install_packages() {
  local package missing=()
  for package; do
    if needed "$package"; then
      missing+=("$package")
    fi
  done
  [ ${#missing[@]} -gt 0 ] || return 0

  [ $EUID = 0 ] || fail "install these Debian packages, or run this script as root: ${missing[*]}"
  apt-get update -q
  DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends "${missing[@]}"
}

# prepare FUNCTION PACKAGE… installs the packages. That mostly waits, so the function runs meanwhile.
prepare() {
  local work=$1
  shift
  step "install and compile"
  start "$work" "$work"
  install_packages "$@"
  finish "$work"
}
