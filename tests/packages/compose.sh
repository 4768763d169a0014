#!/usr/bin/env bash
# Starts the playground with Docker, and expects the locks of the demo's clients, also those of kazoo. `make test-compose` builds its images.
set -euo pipefail
cd "$(dirname "$0")/../.."

compose() { docker compose --project-name zooscope-test --file server/packaging/compose.yaml "$@"; }
work=$(mktemp -d)
trap '[ $? -eq 0 ] || compose logs --tail 30; compose down --volumes; rm -rf "$work"' EXIT

# eventually PATTERN COMMAND…: repeats a command until it prints the pattern.
eventually() {
  local end=$((SECONDS + 120))
  until grep -q -- "$1" <<<"$("${@:2}" 2>&1)"; do
    [ $SECONDS -lt $end ] || { echo "'${*:2}' does not print '$1'" >&2; return 1; }
    sleep 1
  done
}
get() { curl -fsS --cookie "$work/cookies" "localhost:9180/$1"; }

compose up --detach
test "$(compose port console 9180)" = 127.0.0.1:9180

eventually 'key=' compose logs console
curl -fsS --cookie-jar "$work/cookies" "$(compose logs console | grep -o 'http://.*key=.*' | tail -n 1)"
eventually billing-worker get api/v1/clusters/demo/locks
eventually /app/locks/inventory get api/v1/clusters/demo/locks
eventually /assets/frontend- get ''
