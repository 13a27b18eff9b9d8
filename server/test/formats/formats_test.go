package formats

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/dev/clockshift"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

var executable string

func TestMain(m *testing.M) { testbinary.Main(m, &executable, clockshift.Tag) }

func TestFixturesOpenWithTheirContents(t *testing.T) {
	if !clockshift.Supported {
		t.Skip("the fixtures need a shifted clock, which requires linux/amd64")
	}
	archives, err := filepath.Glob("testdata/*/*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatalf("found no fixtures: %v", err)
	}
	for _, archive := range archives {
		fixture := strings.TrimSuffix(archive, ".tar.gz")
		t.Run(strings.TrimPrefix(fixture, "testdata/"), func(t *testing.T) {
			t.Parallel()
			if err := Check(executable, fixture); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestRecordKeepsAnExistingSet(t *testing.T) {
	set := t.TempDir()
	if err := Record(executable, set); err == nil {
		t.Error("Record accepted an existing directory")
	}
	if _, err := os.Stat(set); err != nil {
		t.Error(err)
	}
}

func TestCompareAllowsOnlyAddedKeys(t *testing.T) {
	want := object{"locks": []any{object{"name": "a"}}}
	for text, matches := range map[string]bool{
		`{"locks": [{"name": "a", "new": 1}], "new": 1}`: true,
		`{"locks": [{"name": "b"}]}`:                     false,
		`{"locks": [{}]}`:                                false,
		`{"locks": [{"name": "a"}, {"name": "a"}]}`:      false,
		`{"locks": {"name": "a"}}`:                       false,
		`{}`:                                             false,
	} {
		got, err := decode([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if err := compare("output", got, want); (err == nil) != matches {
			t.Errorf("%s: got %v, want a match: %v", text, err, matches)
		}
	}
}
