package doctor

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// HF-26.12: the log has not been compacted yet, so it grows exactly like the other file.
func TestRaftLogIsNotALeak(t *testing.T) {
	const size, chunk = 4 << 20, 128 << 10
	for name, want := range map[string]int{datadir.DatabaseFile: 0, "core": 1} {
		dir, content := t.TempDir(), []byte{}
		s := sampler{start: now, resources: map[string]*trend{}, Config: Config{
			Dir: dir, MemoryInUse: func() float64 { return 0 },
			StatDisk: func(string) (uint64, uint64, error) { return size, uint64(size - len(content)), nil },
		}}
		var last *sample
		for step := range windowSteps + 1 {
			content = append(content, make([]byte, chunk)...)
			_, _ = rand.Read(content) // never fails; a file system may compress zeros
			if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
				t.Fatal(err)
			}
			last = s.take(now.Add(time.Duration(step) * steps[0]))
		}
		if len(last.forecasts) != want {
			t.Errorf("%s grows: got %v, want %d forecasts", name, last.forecasts, want)
		}
	}
}
