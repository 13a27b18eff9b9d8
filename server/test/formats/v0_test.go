package formats

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/clockshift"
)

// HF-10.20: a restore exceeds the 17-digit tokens of a restore by 9e9b5447, and has 16 digits if there was none.
func TestRestoreExceedsTokensOf9e9b5447(t *testing.T) {
	if !clockshift.Supported {
		t.Skip("the fixtures need a shifted clock, which requires linux/amd64")
	}
	for _, restoredBefore := range []bool{true, false} {
		t.Run(strconv.FormatBool(restoredBefore), func(t *testing.T) {
			t.Parallel()
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			space, err := newWorkspace(executable)
			must(err)
			defer space.close()
			archive, err := os.ReadFile("testdata/9e9b5447/plain-backups.tar.gz")
			must(err)
			must(unpack(archive, space.dir))
			markers, err := filepath.Glob(filepath.Join(space.dir, "store", "restored-*"))
			must(err)
			epoch, err := strconv.ParseInt(markers[0][strings.LastIndexByte(markers[0], '-')+1:], 10, 64)
			must(err)
			restored := time.Date(2026, 1, 1, 0, 0, int(epoch), 0, time.UTC)
			must(space.setClock(restored.Add(time.Minute)))
			floor, limit := (epoch+1)<<31, int64(1<<62)
			if !restoredBefore {
				must(os.Remove(markers[0]))
				floor, limit = restored.UnixMicro(), 1<<53
			}
			for _, dir := range []string{"first", "second"} {
				w := &writer{space: space}
				text := w.field(w.run("backup restore store -o json --dir "+dir), "firstToken")
				must(w.err)
				token, err := strconv.ParseInt(text, 10, 64)
				if err != nil || token <= floor || token >= limit {
					t.Fatalf("the %s restore starts at token %s, want one from %d to %d", dir, text, floor, limit)
				}
				floor = token
			}
		})
	}
}
