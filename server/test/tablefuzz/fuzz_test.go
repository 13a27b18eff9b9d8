package tablefuzz

import (
	"flag"
	"strings"
	"testing"
)

var (
	scriptFlag = flag.String("script", "", "script for TestScript to run and print")
	randomFlag = flag.Uint64("scripts", 100, "number of scripts for TestRandomScripts")
	seedFlag   = flag.Uint64("seed", 0, "first seed for TestRandomScripts")
)

// check runs a script. If it fails, check prints a minimized script and its transcript.
func check(t *testing.T, s script) {
	t.Helper()
	first := run(s, hooks{})
	if first == nil {
		return
	}
	if flag.Lookup("test.fuzzworker").Value.String() == "false" { // a worker must answer within 10 s
		s = shrink(s, func(shorter script) bool {
			f := run(shorter, hooks{})
			return f != nil && f.kind == first.kind
		})
	}
	var transcript strings.Builder
	if again := run(s, hooks{transcript: &transcript}); again != nil {
		first = again
	}
	t.Fatalf("%s\n%s\nto reproduce: go test ./server/test/tablefuzz -run TestScript -script '%v'", &transcript, first.detail, s)
}

func FuzzCommands(f *testing.F) {
	for _, input := range corpus(f) {
		f.Add(input)
	}
	f.Fuzz(func(t *testing.T, input string) {
		if len(input) <= maxScriptBytes {
			check(t, parse(input))
		}
	})
}

// TestRandomScripts runs long scripts without guidance.
func TestRandomScripts(t *testing.T) {
	for i := range *randomFlag {
		check(t, randomScript(*seedFlag+i))
	}
}

// TestScript prints the transcript of -script, which is empty by default.
func TestScript(t *testing.T) {
	s := parse(*scriptFlag)
	check(t, s)
	run(s, hooks{transcript: t.Output()})
}
