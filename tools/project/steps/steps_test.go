package steps

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// inRepository returns a function that runs a script in a directory with the given files and a copy of tools/make.
func inRepository(t *testing.T, files map[string]string) func(script string, wantSuccess bool, wantOutput string) {
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "tools/make"), os.DirFS("../../make")); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return func(script string, wantSuccess bool, wantOutput string) {
		t.Helper()
		cmd := exec.Command("bash", "-c", script)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "MAKEFLAGS=", "MAKELEVEL=", "GOWORK=off")
		out, err := cmd.CombinedOutput()
		if (err == nil) != wantSuccess || !regexp.MustCompile("(?s)"+wantOutput).Match(out) {
			t.Fatalf("%s: got error %v, want success %v and output that matches %q:\n%s", script, err, wantSuccess, wantOutput, out)
		}
	}
}

func TestStepsShareTheirSetupAndReportEveryFailure(t *testing.T) {
	run := inRepository(t, map[string]string{"Makefile": `include tools/make/steps.mk
.PHONY: all setup a b c
all: ; @+$(call run-steps,2,a b c)
setup: ; @echo setup >> calls; test "$(FAILS)" != $@
a b c: setup ; @echo $@ >> calls; test "$(FAILS)" != $@
step-a step-b step-c: step-setup
step-b: | step-a
step-c: | step-b
`})
	run("make all && cat calls", true, `PASS  setup +\d+s.*4 of 4 steps passed\nsetup\na\nb\nc\n$`)
	run("make all FAILS=a", false, `Summary.*FAIL  a .*PASS  b .*PASS  c .*3 of 4`)
	run("make all FAILS=setup", false, `Summary.*FAIL  setup .*FAIL  a +not run.*0 of 4`)
}

func TestCompiledGoTestsRunLaterInTheirDirectories(t *testing.T) {
	const test = "package p\nimport (\"os\"; \"testing\")\nfunc TestFile(t *testing.T) { if _, err := os.Stat(\"wanted\"); err != nil { t.Fatal(err) } }\n"
	run := inRepository(t, map[string]string{"go.mod": "module m\n", "a/p_test.go": test, "a/test/p_test.go": test, "a/wanted": ""})
	const script = "tools/make/go-tests.sh "
	run(script+"build s ./a/...", true, `^$`)
	run(script+"run s 1", false, `ok +a +\d+s.*no such file.*FAIL +a/test `)
	run("touch a/test/wanted; "+script+"run s 2", true, `ok +a/test `)
	run(script+"run s 1 -test.undefined", false, `not defined`)
	run("echo invalid >> a/p_test.go; "+script+"build s ./a/...", false, `p_test.go`)
}
