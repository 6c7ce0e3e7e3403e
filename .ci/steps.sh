# shellcheck shell=bash
# What .ci/run and .ci/long share: steps that are timed, go on after a failure, and end with a table.

NODE_24=24.24.0
PATH="$PWD/node_modules/.bin:$PATH"
# Both scripts build once. Vitest would build again at each start.
export SKIP_BUILD=1
# A test whose tool is missing fails instead of being skipped.
export SKIP_NOTHING=1
rows=()
failures=0
# Vitest's reporter lists failed tests here. The summary repeats them, since a long log is often cut to its end.
FAILED_TESTS=$(mktemp)
export FAILED_TESTS
causes=()
trap 'rm -f "$FAILED_TESTS"' EXIT
# Ctrl-C ends the run, not only the current step.
trap 'exit 130' INT

# step NAME COMMAND...
step() {
  local name=$1 began=$SECONDS result=ok row
  shift
  echo "== $name"
  : > "$FAILED_TESTS"
  if ! "$@"; then
    result=FAILED
    failures=$((failures + 1))
    [ ! -s "$FAILED_TESTS" ] || causes+=('' "Failed in $name:" "$(head -n 40 "$FAILED_TESTS")")
  fi
  printf -v row '%-24s %-6s %6d s' "$name" "$result" $((SECONDS - began))
  rows+=("$row")
  echo "== $row"
  [ "$result" = ok ]
}

# Prints the table. Fails if a step has failed.
summary() {
  printf '%s\n' ${causes[@]+"${causes[@]}"} '' "${rows[@]}"
  echo "$0: $((${#rows[@]} - failures)) passed, $failures failed, $SECONDS s"
  [ "$failures" = 0 ]
}

# on_node VERSION COMMAND...: runs the command on that version of Node, which npm supplies.
on_node() {
  local folder
  folder=$(npx --yes "node@$1" --print 'path.dirname(process.execPath)') || return
  PATH="$folder:$PATH" "${@:2}"
}

# The simulator's histories are the same on every version, and take a sixth to a third less time on this one.
on_24() { on_node "$NODE_24" "$@"; }

# with 'PACKAGE...' COMMAND...: installs the Debian packages that are missing, then runs the command.
with() {
  local packages
  read -ra packages <<< "$1"
  node scripts/install.mjs "${packages[@]}" && "${@:2}"
}
