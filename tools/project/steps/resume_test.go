package steps

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// Each target records its call. b fails, and c kills the script, until the file "fixed" exists.
const fakeMake = `#!/bin/sh
printf %s "$1" >> calls
test -e fixed && exit 0
test "$1" = c && kill $PPID
test "$1" != b
`

func TestResumeRepeatsOnlyWhatHasNotPassed(t *testing.T) {
	script, err := filepath.Abs("../../make/step.sh")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	write := func(name, content string) {
		if err := os.WriteFile(name, []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	write("make", fakeMake)
	t.Setenv("MAKE", "./make")
	resume := func(wantSuccess bool, wantCalls, wantOutput string, names ...string) {
		t.Helper()
		write("calls", "")
		out, err := exec.Command(script, append([]string{"resume", "results"}, names...)...).CombinedOutput()
		calls, _ := os.ReadFile("calls") // compared below
		if (err == nil) != wantSuccess || string(calls) != wantCalls || !regexp.MustCompile(wantOutput).Match(out) {
			t.Fatalf("got error %v and calls %q, want calls %q and output that matches %q:\n%s", err, calls, wantCalls, wantOutput, out)
		}
	}
	resume(false, "abc", `RUN  c`, "a", "b", "c", "d")
	resume(false, "bd", `Last lines of results/b.log\n\nSummary\n +PASS  a .*\n +FAIL  b .*\n +PASS  d .*\n2 of 3`, "a", "b", "d")
	write("fixed", "")
	resume(true, "bc", `4 of 4 steps passed`, "a", "b", "c", "d")
}
