#!/usr/bin/env bash
# side-by-side.sh PACKAGE JOBS PATTERN...: runs a package's tests once for each pattern of -test.run,
# JOBS at a time. Each run has namespaces of its own, so tests that mostly wait can share a machine.
# TWOK_TEST_TIMEOUT bounds each run, 15m by default.
set -euo pipefail
if [ $# -lt 3 ]; then
	echo "usage: side-by-side.sh PACKAGE JOBS PATTERN..." >&2
	exit 2
fi
program=bin/test-$(basename "$1") jobs=$2
go test -c -o "$program" "$1"
shift 2
# shellcheck disable=SC2016 # the inner shell expands them
printf '%s\n' "$@" | xargs -d '\n' -n 1 -P "$jobs" bash -c \
	'out=$("$0" -test.v -test.timeout "${TWOK_TEST_TIMEOUT:-15m}" -test.run "$1" 2>&1); status=$?; echo "$out"
	[[ $status = 0 && $out != *"no tests to run"* ]]' \
	"$program"
