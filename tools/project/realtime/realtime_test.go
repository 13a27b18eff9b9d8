package main

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func write(t *testing.T, root, name, text string) {
	t.Helper()
	file := filepath.Join(root, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// The real-time tests in testdata are those that have Real in their names.
func TestAnalysisFindsRealTimeTests(t *testing.T) {
	dirs := []string{"product", "setup"}
	var want []string
	for _, dir := range dirs {
		files, _ := filepath.Glob(filepath.Join("testdata", dir, "*_test.go"))
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range regexp.MustCompile(`(?m)^func (\w+Real\w*)\(`).FindAllStringSubmatch(string(text), -1) {
				want = append(want, dir+" "+match[1])
			}
		}
	}
	found, err := realTimeTests("testdata", dirs)
	if err != nil {
		t.Fatal(err)
	}
	for entry, path := range found {
		if !slices.Contains(want, entry) {
			t.Errorf("%s was reported: %s", entry, path)
		}
	}
	for _, entry := range want {
		if found[entry] == "" {
			t.Errorf("%s was not reported", entry)
		}
	}
	if got, want := found["product TestRealThroughSupport"], "Start > net.Listen"; got != want {
		t.Errorf("path = %q, want %q", got, want)
	}
}

func TestAnalysisReportsBadInput(t *testing.T) {
	root := t.TempDir()
	write(t, root, "broken/a_test.go", "package broken\nfunc {")
	write(t, root, "server/internal/serve/a.go", "package serve")
	write(t, root, "server/internal/serve/a_test.go", "package serve")
	for dir, want := range map[string]string{"missing": "cannot find package", "broken": "a_test.go:2", "server/internal/serve": "serve.Start, which does not exist"} {
		if _, err := realTimeTests(root, []string{dir}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", dir, err, want)
		}
	}
}

func mustGit(t *testing.T, root string, args ...string) {
	t.Helper()
	if _, err := git(root, append([]string{"-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"}, args...)...); err != nil {
		t.Fatal(err)
	}
}

func commitList(t *testing.T, root string, entries ...string) {
	t.Helper()
	write(t, root, listFile, formatList(entries))
	mustGit(t, root, "add", ".")
	mustGit(t, root, "commit", "-m", "list")
}

func newRepository(t *testing.T, entries ...string) string {
	t.Helper()
	root := t.TempDir()
	mustGit(t, root, "init", "-b", "main")
	commitList(t, root, entries...)
	return root
}

func tests(entries ...string) map[string]string {
	found := map[string]string{}
	for _, entry := range entries {
		found[entry] = "time.Sleep"
	}
	return found
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
		t.Errorf("error = %v, want %q", err, want)
	}
}

func TestListMustMatchTheTests(t *testing.T) {
	root := newRepository(t, "a TestA", "b TestB")
	wantError(t, check(root, tests("a TestA", "b TestB")), "")
	wantError(t, check(root, tests("a TestA", "b TestA")), "b TestA uses real time: time.Sleep")
	wantError(t, check(root, tests("a TestA")), "b TestB is listed")
	write(t, root, listFile, "b TestB\na TestA\n")
	wantError(t, check(root, tests("a TestA", "b TestB")), "not sorted")
}

func TestUpdateAcceptsRenamesAndMovesButNoGrowth(t *testing.T) {
	root := newRepository(t, "a TestA", "b TestB")
	moved := tests("a TestRenamed", "c TestB")
	wantError(t, update(root, moved), "")
	wantError(t, check(root, moved), "")
	grown := tests(append(slices.Collect(maps.Keys(moved)), "d TestNew")...)
	wantError(t, update(root, grown), "d TestNew uses real time")
	wantError(t, check(root, moved), "")
}

func TestCommittedGrowthFails(t *testing.T) {
	root := newRepository(t, "a TestA", "a TestB", "a TestC")
	commitList(t, root, "a TestA")
	commitList(t, root, "a TestA", "a TestB")
	commitList(t, root, "a TestA", "a TestD")
	wantError(t, check(root, tests("a TestA", "a TestD")), "had only 1")
}

func TestHistoryFollowsTheMovedList(t *testing.T) {
	root := t.TempDir()
	mustGit(t, root, "init")
	write(t, root, "old.txt", formatList([]string{"a TestA"}))
	mustGit(t, root, "add", ".")
	mustGit(t, root, "commit", "-m", "list")
	mustGit(t, root, "rm", "old.txt")
	commitList(t, root, "a TestA", "a TestB")
	wantError(t, check(root, tests("a TestA", "a TestB")), "had only 1")
}

func TestRemovalsFromNeighboringPackagesMerge(t *testing.T) {
	root := newRepository(t, "a TestA", "a TestB", "b TestA", "b TestB")
	mustGit(t, root, "branch", "other")
	commitList(t, root, "a TestA", "b TestA", "b TestB")
	mustGit(t, root, "switch", "other")
	commitList(t, root, "a TestA", "a TestB", "b TestB")
	mustGit(t, root, "merge", "--no-edit", "main")
	wantError(t, check(root, tests("a TestA", "b TestB")), "")
}

func TestNameOfRealTimeTestIsNotShared(t *testing.T) {
	root := t.TempDir()
	write(t, root, "a/a_test.go", `package a; import "time"; func TestSame() { time.Sleep(1) }`)
	write(t, root, "b/b_test.go", `package b; func TestSame() {}`)
	_, err := realTimeTests(root, []string{"a", "b"})
	wantError(t, err, "would also skip TestSame in b")
}
