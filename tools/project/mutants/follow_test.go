package main

import (
	"strings"
	"testing"
)

const (
	expire = `func (t *Table) expire(now Time) {
	for _, s := range t.sessions {
		if s.deadline <= now {
			t.end(s, Expired)
		}
	}
	t.wake()
}
`
	// revoke resembles expire.
	revoke = `func (t *Table) revoke(now Time) {
	for _, g := range t.grants {
		if g.deadline <= now {
			t.end(g, Expired)
		}
	}
	t.wake()
}
`
	oneLate = "-\t\tif s.deadline <= now {\n+\t\tif s.deadline < now {\n"
	noEnd   = " \t\tif s.deadline <= now {\n-\t\t\tt.end(s, Expired)\n"
)

func edited(text string, pairs ...string) string { return strings.NewReplacer(pairs...).Replace(text) }

func followHunk(t *testing.T, hunk string, past, current sources) (merged, error) {
	t.Helper()
	m, err := parse(header + "@@ pkg\n" + hunk)
	if err != nil {
		t.Fatal(err)
	}
	at, err := m.edits[0].find(past, "")
	if err != nil {
		t.Fatal(err)
	}
	return follow(m.edits[0], at, past, current)
}

func TestFollowSurvivesOrdinaryEdits(t *testing.T) {
	for name, c := range map[string]struct{ hunk, now, from, to string }{
		"rename":              {oneLate, edited(expire, "now", "instant"), "<=", "<"},
		"longer condition":    {oneLate, edited(expire, "if s", "if !s.ending && s"), "<=", "<"},
		"line break":          {oneLate, edited(expire, "<= now", "<=\n\t\t\tnow"), "<=", "<"},
		"new context line":    {noEnd, edited(expire, "now {\n", "now {\n\t\t\tcount++\n"), "\n\t\t\tt.end(s, Expired)", ""},
		"new argument":        {noEnd, edited(expire, "Expired)", "Expired, why(s))"), "\n\t\t\tt.end(s, Expired, why(s))", ""},
		"one argument a line": {noEnd, edited(expire, "(s, Expired)", "(\ns,\nExpired,\n)"), "\n\t\t\tt.end(\ns,\nExpired,\n)", ""},
		"second match":        {oneLate, expire + "func other() {\nif s.deadline <= now {\nreturn\n}\n}\n", "<=", "<"},
		"rename in inserted code": {
			"-\t\tif s.deadline <= now {\n+\t\tif s.deadline <= now && now > 0 {\n", edited(expire, "now", "instant"), "instant {", "instant && instant > 0 {",
		},
	} {
		for _, path := range []string{"pkg/a.go", "pkg/moved/b.go"} {
			current := sources{"pkg/a.go": "", "pkg/revoke.go": revoke}
			current[path] = c.now
			got, err := followHunk(t, c.hunk, sources{"pkg/a.go": expire, "pkg/revoke.go": revoke}, current)
			if want := strings.Replace(c.now, c.from, c.to, 1); err != nil || got.path != path || got.text != want {
				t.Errorf("%s: got error %v and in %s:\n%s\nwant in %s:\n%s", name, err, got.path, got.text, path, want)
			}
		}
	}
}

func TestFollowRefusesToGuess(t *testing.T) {
	longer := edited(expire, "if s", "if !s.ending && s")
	for name, c := range map[string]struct{ hunk, now, want string }{
		"similar code remains":         {oneLate, revoke, "is gone"},
		"similar code remains, edited": {oneLate, edited(revoke, "now", "instant"), "is gone"},
		"two equal copies":             {oneLate, longer + revoke, "duplicated"},
		"operator changed":             {oneLate, edited(expire, "<=", "==") + revoke, "rewritten"},
		"the bug is the new code":      {oneLate, edited(expire, "<=", "<") + revoke, "rewritten"},
		"removed statement grew":       {noEnd, edited(expire, "t.end", "t.queue.end") + revoke, "rewritten"},
	} {
		past, current := sources{"pkg/a.go": expire + revoke}, sources{"pkg/a.go": c.now}
		if c.want == "duplicated" {
			current["pkg/b.go"] = c.now
		}
		if got, err := followHunk(t, c.hunk, past, current); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got error %v and\n%s\nwant an error with %q", name, err, got.hunk, c.want)
		}
	}
}

func TestFollowIndentsPython(t *testing.T) {
	const past = "def close(self):\n    self.stop(force)\n    self.flush()\n"
	const now = "class Client:\n    def close(self):\n        self.stop(force, 1)\n        self.flush()\n"
	got, err := followHunk(t, "-    self.stop(force)\n+    if force:\n+        self.stop(force)\n", sources{"pkg/a.py": past}, sources{"pkg/a.py": now})
	if want := edited(now, "self.stop", "if force:\n            self.stop"); err != nil || got.text != want {
		t.Errorf("got error %v and\n%s\nwant\n%s", err, got.text, want)
	}
}
