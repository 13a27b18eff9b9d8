#!/usr/bin/env bash
# step.sh run NAME COMMAND...  runs COMMAND, records its result, and then prints its output.
# step.sh passed NAME...       fails unless all of these steps have passed.
# step.sh old-targets          prints the flags that keep make from repeating a step that has passed.
# step.sh durations            prints every step in .cache/logs/durations, the longest first.
# step.sh summary NAME...      prints the recorded results and fails unless all of them passed.
# step.sh resume DIR NAME...   makes each target that has not yet passed according to DIR, and prints the summary.
set -euo pipefail
logs=.cache/logs

run() {
	local name=$1 result=PASS cpu TIMEFORMAT='%0U + %0S'
	shift
	mkdir -p "$logs"
	SECONDS=0
	echo "=== RUN  $name (output: $logs/$name.log)"
	{ time "$@" > "$logs/$name.log" 2>&1; } 2> "$logs/$name.cpu" || result=FAIL
	cpu=$(($(tail -n 1 "$logs/$name.cpu")))
	echo "$result $SECONDS" > "$logs/$name.result"
	echo "$SECONDS $result $name $cpu" >> "$logs/durations"
	cat "$logs/$name.log"
	echo "=== $result $name (${SECONDS}s, ${cpu}s of CPU)"
}

passed() {
	local name
	for name in "$@"; do grep -qs '^PASS' "$logs/$name.result" || return 1; done
}

recorded() { find "$logs" -maxdepth 1 -name '*.result' 2> /dev/null | sed 's|.*/||; s|\.result$||' | sort || true; }

old-targets() {
	local name
	for name in $(recorded); do ! passed "$name" || echo "--old-file=$name"; done
}

durations() {
	printf '\nDurations\n'
	sort -rn "$logs/durations" | awk '{ printf "  %s  %-24s %4ss, %4ss of CPU\n", $2, $3, $1, $4 }'
}

# summary adds the steps that ran as prerequisites.
summary() {
	# shellcheck disable=SC2046 # The names have no spaces.
	report $(recorded | grep -Fxv "$(printf '%s\n' "$@")") "$@"
}

report() {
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
			printf '  %s  %-24s %4ss  %s\n' "$result" "$name" "$seconds" "$logs/$name.log"
			[[ $result != PASS ]] || passed=$((passed + 1))
		else
			printf '  FAIL  %-24s not run: a prerequisite failed; see the errors above\n' "$name"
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
		passed "$name" || run "$name" "${MAKE:-make}" "$name"
	done
	report "$@"
}

"$@"
