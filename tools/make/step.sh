#!/usr/bin/env bash
# step.sh run NAME COMMAND...  runs COMMAND, records its result, and then prints its output.
# step.sh summary NAME...      prints the recorded results and fails unless all of them passed.
# step.sh resume DIR NAME...   makes each target that has not yet passed according to DIR, and prints the summary.
set -euo pipefail
logs=.cache/logs

run() {
	local name=$1 result=PASS
	shift
	mkdir -p "$logs"
	SECONDS=0
	echo "=== RUN  $name (output: $logs/$name.log)"
	"$@" > "$logs/$name.log" 2>&1 || result=FAIL
	echo "$result $SECONDS" > "$logs/$name.result"
	cat "$logs/$name.log"
	echo "=== $result $name (${SECONDS}s)"
}

summary() {
	local name result seconds passed=0
	# A CI system may keep only the end of the output.
	for name in "$@"; do
		if grep -qs '^FAIL' "$logs/$name.result"; then
			printf '\nLast lines of %s\n' "$logs/$name.log"
			tail -n 40 "$logs/$name.log"
		fi
	done
	printf '\nSummary\n'
	for name in "$@"; do
		if [[ -f $logs/$name.result ]]; then
			read -r result seconds < "$logs/$name.result"
			printf '  %s  %-18s %4ss  %s\n' "$result" "$name" "$seconds" "$logs/$name.log"
			[[ $result != PASS ]] || passed=$((passed + 1))
		else
			printf '  FAIL  %-18s not run: a prerequisite failed; see the errors above\n' "$name"
		fi
	done
	echo "$passed of $# steps passed"
	[[ $passed == "$#" ]]
}

resume() {
	local name
	logs=$1
	shift
	for name in "$@"; do
		grep -qs '^PASS' "$logs/$name.result" || run "$name" "${MAKE:-make}" "$name"
	done
	summary "$@"
}

"$@"
