package audit

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

func TestSetAsideLeavesOpenLogAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "n1")
		check(t, SetAside(n.Dir, "old"))
		if entries, _ := os.ReadDir(n.Dir); len(entries) > 0 {
			t.Errorf("an empty directory now contains %v", entries)
		}
		n.run(func(*Log) {
			if err := SetAside(n.Dir, "old"); err == nil || !strings.Contains(err.Error(), "its own directory") {
				t.Errorf("got %v, want an error about the lock", err)
			}
		})
		check(t, SetAside(n.Dir, "old"))
		if moved, _ := filepath.Glob(filepath.Join(n.Dir, "old", "*.jsonl")); len(moved) == 0 {
			t.Error("the closed log was not moved")
		}
	})
}
