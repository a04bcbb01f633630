#!/usr/bin/env bash
# steps.sh TARGET...: makes each target, also after one has failed, so that one run shows all faults.
# It ends with the time, the CPU time and the verdict of each step, and with a line of totals.
#
# A step that prints NOT RUN has failed. A step that prints a line "left out: WHY" is counted as
# skipped. TWOK_GATE makes a test fail if the machine lacks something that the test needs.
#
# Tests on real servers mostly wait. So the targets that IDLE names, which only compute, run beside
# them whenever a processor has nothing else to do. Their output comes last.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit
if [ $# -eq 0 ]; then
	echo "usage: [IDLE='TARGET...'] steps.sh TARGET..." >&2
	exit 2
fi
export TWOK_GATE=1
dir=$(mktemp -d) || exit
lane=
trap '[ -z "$lane" ] || kill -- "-$lane"; rm -rf "$dir"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# step TARGET [WRAPPER...] makes one target, and adds its verdict to the summary.
step() {
	local begin=$SECONDS log=$dir/$1.log TIMEFORMAT='%0U + %0S' verdict
	echo "== $1"
	# In a subshell, or the step during which the other lane ends would get that lane's CPU time too.
	if ! (time "${@:2}" make --no-print-directory "$1" 2>&1 | tee "$log" 2>&1) 2>"$log.cpu"; then
		verdict=FAILED
	elif grep -aq 'NOT RUN' "$log"; then
		verdict="FAILED, because it did not run everything"
	elif ! verdict=$(grep -a -m 1 '^left out: ' "$log"); then
		verdict=ok
	fi
	echo "step $1 $((SECONDS - begin)) s, CPU $(($(tail -n 1 "$log.cpu"))) s $verdict" | tee -a "$dir/summary"
}

first=() idle=()
for target in "$@"; do
	if [[ " ${IDLE:-} " == *" $target "* ]]; then idle+=("$target"); else first+=("$target"); fi
done

set -m # a process group for the second lane, so that an interrupt can end all of it
for target in "${idle[@]}"; do step "$target" chrt --idle 0; done </dev/null >"$dir/idle" 2>&1 &
lane=$!
set +m
for target in "${first[@]}"; do step "$target"; done
wait "$lane"
lane=
cat "$dir/idle"

printf '== all steps: %d min %d s\n' $((SECONDS / 60)) $((SECONDS % 60))
cat "$dir/summary"
passed=$(grep -c ' s ok$' "$dir/summary")
skipped=$(grep -c ' s left out: ' "$dir/summary")
failed=$(($# - passed - skipped))
echo "steps: $passed passed, $failed failed, $skipped skipped"
[ "$failed" -eq 0 ]
