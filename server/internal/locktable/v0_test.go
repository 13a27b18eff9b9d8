package locktable_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

// recording is a run of the lock table of commit 9e9b5447, whose transcripts and model comparison generated the commands.
type recording struct {
	name   string
	tuning lockcmd.Tuning
	steps  []recordedStep
}

type recordedStep struct {
	index, hash uint64
	frame       []byte // nil if the replay continues from the snapshot; see possibleSteps
	snapshot    []byte // after the entry; usually nil
}

// readRecordings parses lines of the forms "NAME table TUNING", "NAME entry INDEX HASH FRAME" and "NAME snapshot STATE".
func readRecordings(t *testing.T) (all []*recording) {
	t.Helper()
	f, err := os.Open("testdata/v0_recordings.gz")
	check(t, err)
	defer f.Close()
	text, err := gzip.NewReader(f)
	check(t, err)
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if fields[1] == "table" {
			all = append(all, &recording{name: fields[0], tuning: lockcmd.DefaultTuning})
			check(t, json.Unmarshal([]byte(fields[2]), &all[len(all)-1].tuning))
			continue
		}
		r := all[len(all)-1]
		var data []byte
		if encoded := fields[len(fields)-1]; encoded != "-" {
			data, err = base64.StdEncoding.DecodeString(encoded)
			check(t, err)
		}
		if fields[1] == "snapshot" {
			r.steps[len(r.steps)-1].snapshot = data
			continue
		}
		step := recordedStep{frame: data}
		step.index, err = strconv.ParseUint(fields[2], 10, 64)
		check(t, err)
		step.hash, err = strconv.ParseUint(fields[3], 16, 64)
		check(t, err)
		r.steps = append(r.steps, step)
	}
	check(t, lines.Err())
	for _, r := range all {
		r.steps = possibleSteps(t, r.steps)
	}
	return all
}

// possibleSteps replaces the steps from a command that 9e9b5447 never writes to a log with the next snapshot. It applies
// Recover outside the log, and has no version to activate.
func possibleSteps(t *testing.T, steps []recordedStep) (kept []recordedStep) {
	t.Helper()
	skipping := false
	for _, step := range steps {
		if step.frame != nil && !skipping {
			entry, err := logcodec.Decode(step.frame)
			check(t, err)
			skipping = slices.ContainsFunc(entry.Commands, func(c lockcmd.Command) bool {
				return c.Kind() == "recover" || c.Kind() == "set_semantics"
			})
		}
		if skipping || step.frame == nil {
			step.frame, skipping = nil, step.snapshot == nil
		}
		if !skipping {
			kept = append(kept, step)
		}
	}
	return kept
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// replay applies steps, and fails unless each leads to the state that 9e9b5447 had.
func replay(t *testing.T, table locktable.Table, steps []recordedStep) {
	t.Helper()
	for _, step := range steps {
		entry, err := logcodec.Decode(step.frame)
		check(t, err)
		table.DetectV0(entry.Commands)
		table.Apply(lockcmd.Batch{Index: step.index, Stamp: entry.Stamp, Version: entry.Version, Commands: entry.Commands})
		if got := table.Hash(); got != step.hash {
			var commands []string
			for _, c := range entry.Commands {
				commands = append(commands, fmt.Sprintf("%s %+v", c.Kind(), c))
			}
			t.Fatalf("hash after entry %d is %x, want %x; commands: %s", step.index, got, step.hash, strings.Join(commands, ", "))
		}
	}
}

func (r *recording) restore(t *testing.T, snapshot []byte) locktable.Table {
	t.Helper()
	table, err := locktable.RestoreStored(r.tuning, bytes.NewReader(snapshot))
	check(t, err)
	return table
}

// migrate ends version 0, lets ten minutes pass, and returns the hashes and step counts on the way.
func migrate(t *testing.T, table locktable.Table) (trace []string) {
	t.Helper()
	commands := []lockcmd.Command{table.Migration()}
	for _, pause := range []lockcmd.Millis{0, 0, 100, 5_000, 600_000} {
		effects := table.Apply(lockcmd.Batch{Index: table.Index() + 1, Stamp: table.Time() + pause, Commands: commands})
		check(t, invariant.Check(table))
		if commands != nil {
			effects.Steps = 0 // unlimited, so they decide nothing
		}
		trace, commands = append(trace, fmt.Sprintf("%x/%d", table.Hash(), effects.Steps)), nil
	}
	return trace
}

// HF-10.20: version 0 has the states of 9e9b5447, and replicas agree after the migration wherever they started.
func TestV0ReproducesRecordedStates(t *testing.T) {
	for _, r := range readRecordings(t) {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			table, start := locktable.NewWithTuning(r.tuning), 0
			for i, step := range r.steps {
				if step.snapshot == nil {
					continue
				}
				if step.frame == nil {
					replay(t, table, r.steps[start:i])
					table, start = r.restore(t, step.snapshot), i+1
				}
				replay(t, table, r.steps[start:i+1])
				restored := r.restore(t, step.snapshot)
				if got := restored.Hash(); got != step.hash {
					t.Fatalf("hash of the snapshot at %d is %x, want %x", step.index, got, step.hash)
				}
				check(t, invariant.Check(restored))
				written, err := table.Snapshot().ReadAll()
				check(t, err)
				want := fmt.Sprint(migrate(t, table))
				for _, other := range []locktable.Table{r.restore(t, step.snapshot), r.restore(t, written)} {
					if got := fmt.Sprint(migrate(t, other)); got != want {
						t.Fatalf("migration of a snapshot at %d gives %s, and that of the replayed log %s", step.index, got, want)
					}
				}
				table, start = restored, i+1
			}
			replay(t, table, r.steps[start:])
		})
	}
}

// HF-10.20: terms keep raising the tokens of a cluster that 9e9b5447 has recovered, which do not count as a wrong clock.
func TestV0TokensFollowTheClock(t *testing.T) {
	const epoch = 30_000_000
	now := int64(lockcmd.FirstToken(epoch + 60))
	table := locktable.New()
	apply := func(version uint32, command lockcmd.Command) {
		table.DetectV0([]lockcmd.Command{command})
		table.Apply(lockcmd.Batch{Index: table.Index() + 1, Version: version, Commands: []lockcmd.Command{command}})
	}
	apply(1, &lockcmd.Bootstrap{ClusterID: "c", SessionKey: 1})
	table.AssumeV0Recovery(epoch)
	apply(2, table.Migration())
	apply(2, &lockcmd.BeginTerm{TokenFloor: uint64(now)})
	if got := table.MinNextEpoch(); got != epoch+61 {
		t.Errorf("the next epoch is %d, want %d", got, epoch+61)
	}
	if got := table.FirstTokenOf(epoch); got != epoch<<31+1 {
		t.Errorf("the first token of the epoch is %d, want that of 9e9b5447", got)
	}
	if lead, early := table.TokenLead(now), table.TokenLead(now-5_000_000); lead != 0 || early != 5_000 {
		t.Errorf("the tokens lead by %d ms, and 5 s earlier by %d ms", lead, early)
	}
}
