package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const header = "Breaks: example\nClause: HF-1.1\nTest: pkg TestDouble\n\n"

func TestApply(t *testing.T) {
	m, err := parse(header + "@@ pkg\n if a {\n-\tb(1, 2)\n+\tc()\n")
	if err != nil {
		t.Fatal(err)
	}
	src := sources{
		"pkg/moved/new.go": newSource("if a {\n\n\t// Comment.\n\t\tb(1,2) // trailing\n}\n"),
		"pkg2/other.go":    newSource("if a {\nb(1, 2)\n}\n"),
	}
	changed, err := m.apply(src)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := changed["pkg/moved/new.go"].text(), "if a {\n\tc()\n}\n"; got != want || len(changed) != 1 {
		t.Errorf("got %q and %d changed files, want %q and 1", got, len(changed), want)
	}
	src["pkg/copy.go"] = src["pkg2/other.go"]
	if _, err := m.apply(src); err == nil || !strings.Contains(err.Error(), "2 matches") {
		t.Errorf("ambiguous edit: got %v", err)
	}
	if _, err := m.apply(sources{}); err == nil || !strings.Contains(err.Error(), "0 matches") {
		t.Errorf("stale edit: got %v", err)
	}
}

func TestParseRejectsMalformedFiles(t *testing.T) {
	for _, text := range []string{"", header, header + "-a\n", header + "@@\n-a\n", "Breaks: x\n\n@@ pkg\n-a\n", "Case: a/b\n" + header + "@@ pkg\n-a\n"} {
		if _, err := parse(text); err == nil {
			t.Errorf("parse(%q) succeeded", text)
		}
	}
}

func TestOnlyATestFailureKillsAMutant(t *testing.T) {
	const edit = "@@ pkg\n-return 2 * n\n"
	root := t.TempDir()
	for path, text := range map[string]string{
		"go.work":       "go 1.26\nuse ./pkg\n",
		"pkg/go.mod":    "module pkg\ngo 1.26\n",
		"pkg/a.go":      "package pkg\nfunc double(n int) int {\nreturn 2 * n\n}\n",
		"pkg/a_test.go": "package pkg\nimport \"testing\"\nfunc TestDouble(t *testing.T) { if double(2) != 4 { t.Fail() } }\nfunc TestFails(t *testing.T) { t.Fail() }\n",

		"server/test/mutants/s/killed.mutant":       header + edit + "+return n\n",
		"server/test/mutants/s/survives.mutant":     header + edit + "+return n * n\n",
		"server/test/mutants/s/build-error.mutant":  header + edit + "+return m\n",
		"server/test/mutants/s/missing-test.mutant": strings.Replace(header, "Double", "Missing", 1) + edit + "+return n\n",
		"server/test/mutants/s/failing-test.mutant": strings.Replace(header, "Double", "Fails", 1) + edit + "+return n\n",
	} {
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := exec.Command("git", "init", "-q", root).Run(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"killed", "survives", "build-error", "missing-test", "failing-test"} {
		if err := run(root, options{pattern: name, timeout: time.Minute}); (err == nil) != (name == "killed") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
