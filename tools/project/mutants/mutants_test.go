package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const header = "Breaks: example\nClause: HF-1.1\nTest: pkg TestDouble\n\n"

func TestExactMatch(t *testing.T) {
	m, err := parse(header + "@@ pkg\n if a {\n-\tb(1, 2)\n+\tc()\n")
	if err != nil {
		t.Fatal(err)
	}
	e := m.edits[0]
	src := sources{
		"pkg/moved/new.go": "if a {\n\n\t// Comment.\n\t\tb(1,2) // trailing\n}\n",
		"pkg2/other.go":    "if a {\nb(1, 2)\n}\n",
	}
	at, err := e.find(src, "")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := e.replace(src[at.path], at), "if a {\n\tc()\n}\n"; got != want || at.path != "pkg/moved/new.go" {
		t.Errorf("got %q in %s, want %q in pkg/moved/new.go", got, at.path, want)
	}
	src["pkg/copy.go"] = src["pkg2/other.go"]
	if _, err := e.find(src, ""); err == nil || !strings.Contains(err.Error(), "2 matches") {
		t.Errorf("ambiguous edit: got %v", err)
	}
	if _, err := e.find(sources{}, ""); err == nil || !strings.Contains(err.Error(), "0 matches") {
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

// write adds files to a repository, which it creates if necessary.
func write(t *testing.T, root string, files map[string]string) {
	t.Helper()
	for path, text := range files {
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("sh", "-ec", "git init -q; git add .; git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm test")
	cmd.Dir = root
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
}

func TestOnlyATestFailureKillsAMutant(t *testing.T) {
	const edit = "@@ pkg\n-return 2 * n\n"
	root := t.TempDir()
	write(t, root, map[string]string{
		"go.work":       "go 1.26\nuse ./pkg\n",
		"pkg/go.mod":    "module pkg\ngo 1.26\n",
		"pkg/a.go":      "package pkg\nfunc double(n int) int {\nreturn 2 * n\n}\n",
		"pkg/a_test.go": "package pkg\nimport \"testing\"\nfunc TestDouble(t *testing.T) { if double(2) != 4 { t.Fail() } }\nfunc TestFails(t *testing.T) { t.Fail() }\n",

		"server/test/mutants/s/killed.mutant":       header + edit + "+return n\n",
		"server/test/mutants/s/survives.mutant":     header + edit + "+return n * n\n",
		"server/test/mutants/s/build-error.mutant":  header + edit + "+return m\n",
		"server/test/mutants/s/missing-test.mutant": strings.Replace(header, "Double", "Missing", 1) + edit + "+return n\n",
		"server/test/mutants/s/failing-test.mutant": strings.Replace(header, "Double", "Fails", 1) + edit + "+return n\n",
	})
	for _, name := range []string{"killed", "survives", "build-error", "missing-test", "failing-test"} {
		if err := run(root, options{pattern: name, timeout: time.Minute}); (err == nil) != (name == "killed") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestOnlyAFailedTranscriptKillsAMutant(t *testing.T) {
	const mutant = "Breaks: example\nClause: HF-1.1\nTranscript: retry/backs-off\n\n@@ sdk\n-exit 0\n"
	root := t.TempDir()
	write(t, root, map[string]string{
		"sdk/client.py": "exit 0\n",
		// The runner executes the source, so each mutant chooses the outcome.
		"bin/holdfast-conformance":           "#!/bin/sh\n[ \"$*\" = 'transcripts --sdk s --only ^(retry/backs-off)$' ] || exit 2\n. sdk/client.py\n",
		"conformance/drivers/s/build":        "#!/bin/sh\n[ \"$*\" = sdk/client.py ]\n",
		"conformance/transcripts/retry.yaml": "transcripts: [{name: backs off}]\n",

		"conformance/mutants/s/killed.mutant":      mutant + "+exit 1\n",
		"conformance/mutants/s/survives.mutant":    mutant + "+true\n",
		"conformance/mutants/s/setup-error.mutant": mutant + "+exit 2\n",
		"conformance/mutants/s/load-error.mutant":  mutant + "+echo SyntaxError; exit 1\n",
	})
	for _, name := range []string{"killed", "survives", "setup-error", "load-error"} {
		if err := run(root, options{pattern: name}); (err == nil) != (name == "killed") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestCheckFollowsEditsAndReportsWhatIsGone(t *testing.T) {
	const source = "package pkg\nfunc double(n int) int {\nreturn 2 * n\n}\n"
	const test = "package pkg\nfunc TestDouble(t *testing.T) {}\n"
	const mutant = header + "@@ pkg\n-return 2 * n\n+return 3 * n\n"
	root := t.TempDir()
	for _, step := range []struct {
		files map[string]string
		want  string
	}{
		{map[string]string{"pkg/a.go": source, "pkg/a_test.go": test, "server/test/mutants/s/m.mutant": mutant}, "<nil>"},
		{map[string]string{"pkg/a.go": strings.Replace(source, "* n", "* n + offset", 1)}, "<nil>"},
		{map[string]string{"server/test/mutants/s/m.mutant": strings.Replace(mutant, "example", "another header", 1)}, "<nil>"},
		{map[string]string{"pkg/a_test.go": strings.Replace(test, "Double", "Twice", 1)}, "no test matches"},
		{map[string]string{"pkg/a.go": "package pkg\n", "pkg/a_test.go": test}, "is gone"},
	} {
		write(t, root, step.files)
		if got := fmt.Sprint(run(root, options{check: true})); !strings.Contains(got, step.want) {
			t.Errorf("after writing %q: got %s, want %s", step.files, got, step.want)
		}
	}
}
