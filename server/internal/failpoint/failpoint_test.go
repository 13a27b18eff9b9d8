package failpoint

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Every name must have exactly one call to Reach, and every call must be listed.
func TestNamesMatchCallSites(t *testing.T) {
	call := regexp.MustCompile(`failpoint\.Reach\("([^"]*)"\)`)
	var found []string
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, match := range call.FindAllSubmatch(text, -1) {
			found = append(found, string(match[1]))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	names := slices.Sorted(slices.Values(Names))
	slices.Sort(found)
	if !slices.Equal(names, found) {
		t.Errorf("Names:\n%v\ncall sites:\n%v", names, found)
	}
}
