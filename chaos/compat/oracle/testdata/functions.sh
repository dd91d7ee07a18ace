# Functions for all scripts. The scripts also have these variables:
#
#   ROUND      1 or 2
#   RELEASE    the farm command of the last release, while "farm" is the version under test
#   PROJECT    the first folder of the script, whose files are compared
#   ROOT       the folder above it, with home, tmp and work, whose files are not compared
#   FARM_ADDR  the address of the farm, and WEB its HTTP address. In one run, its nodes are of the release
#   FARM_SRC   the source of the version under test
set -o pipefail
trap 'kill $(jobs -p) 2>/dev/null; wait' EXIT
trap 'exit 143' TERM

# eventually COMMAND...: repeats a command until it succeeds.
eventually() {
	until "$@"; do sleep 0.05; done
}

# steady succeeds if each node answers, and has a ready worker that has reported its isolation. A worker does that
# when its first child has started. Each round with a farm begins by waiting for this.
steady() {
	farm status --json | jq -e '
		[.workers[] | select(.state == "ready" and (.isolation // "") != "") | .node] as $working
		| any(.nodes[]; .role == "leader") and all(.nodes[]; .reachable and IN(.id; $working[]))' >/dev/null
}

# serve COMMAND...: starts a node, a worker or "farm dev" until the end of the round, and waits until it is ready.
# It sets SERVER to the process, and LOG to the file with its output.
serve() {
	LOG=$(mktemp)
	"$@" >"$LOG" 2>&1 &
	SERVER=$!
	until grep -qE '^ready | is ready at ' "$LOG"; do
		kill -0 "$SERVER" || { cat "$LOG" >&2; return 1; }
		sleep 0.05
	done
}

# worker FARM FLAGS...: serves a worker for commands with the farm command FARM.
worker() {
	local token=$(mktemp)
	farm token create --worker >"$token" &&
		serve "$1" worker --join "$FARM_ADDR" --token-file "$token" --allow commands --work-dir "$(mktemp -d -p "$ROOT/work")" "${@:2}"
}

# http METHOD PATH [FLAGS OF CURL]: sends a request with $TOKEN, and prints the body and the status.
http() {
	curl -sS -X "$1" "http://$WEB/v1$2" -H "Authorization: Bearer $TOKEN" -w '\n%{http_code}\n' "${@:3}" | grep .
}

# module FOLDER: makes a Go module with the file on standard input.
module() {
	mkdir -p "$1" && printf 'module %s\n\ngo 1.27\n' "$1" >"$1/go.mod" && cat >"$1/$1.go"
}
