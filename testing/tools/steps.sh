#!/usr/bin/env bash
# steps.sh TARGET...: makes each target, also after one has failed, so that one run shows all faults.
# It ends with the time and the verdict of each step, and with a line of totals.
#
# A step that prints NOT RUN has failed. A step that prints a line "left out: WHY" is counted as
# skipped. TWOK_GATE makes a test fail if the machine lacks something that the test needs.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit
if [ $# -eq 0 ]; then
	echo "usage: steps.sh TARGET..." >&2
	exit 2
fi
export TWOK_GATE=1
log=$(mktemp) || exit
trap 'rm -f "$log"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

passed=0 failed=0 skipped=0 summary=
for step in "$@"; do
	echo "== $step"
	begin=$SECONDS
	if ! make --no-print-directory "$step" 2>&1 | tee "$log"; then
		verdict=FAILED failed=$((failed + 1))
	elif grep -aq 'NOT RUN' "$log"; then
		verdict="FAILED, because it did not run everything" failed=$((failed + 1))
	elif why=$(grep -a -m 1 '^left out: ' "$log"); then
		verdict=$why skipped=$((skipped + 1))
	else
		verdict=ok passed=$((passed + 1))
	fi
	line="step $step $((SECONDS - begin)) s $verdict"
	echo "$line"
	summary+=$line$'\n'
done

printf '== all steps: %d min %d s\n%s' $((SECONDS / 60)) $((SECONDS % 60)) "$summary"
echo "steps: $passed passed, $failed failed, $skipped skipped"
[ "$failed" -eq 0 ]
