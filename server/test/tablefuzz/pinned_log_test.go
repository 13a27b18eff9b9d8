package tablefuzz

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

// Two files in testdata/semantics pin each semantics version: its schema, and a log with the outcome of every
// entry. Replicas that run different builds agree only if every build still reproduces them (HF-10.7).

var pinFlag = flag.Bool("pin", false, "write the files of the highest semantics version, which must not exist")

const (
	pinnedScripts = 400 // random scripts in a pinned log, in addition to the corpus

	advice = "A change to a command, field or rule needs a new semantics version, and must not affect the older ones. " +
		"See docs/design/adding-a-command.md."
)

// pinnedRun is the log of one script. It stores entries, so it does not depend on what the script means today.
type pinnedRun struct {
	Script  string
	Tuning  json.RawMessage // overrides lockcmd.DefaultTuning
	Entries []pinnedEntry
}

type pinnedEntry struct {
	Frame   []byte
	Outcome string
}

func pinnedPath(version int, extension string) string {
	return fmt.Sprintf("testdata/semantics/v%d.%s", version, extension)
}

// outcome summarizes what an entry did. It names no Go field, so that the lock table can be refactored. Half of
// the hash is enough, because a difference in the state also shows in the following entries.
func outcome(effects *lockcmd.Effects, table locktable.Table) string {
	text := fmt.Appendf(nil, "hash %08x steps %d backlog %t", uint32(table.Hash()), effects.Steps, effects.Backlog)
	for _, r := range effects.Results {
		text = fmt.Appendf(text, "; result %d/%d/%d first %d token %d depth %d position %d blockers %d",
			r.Outcome, r.Rejection, r.Ended, r.First, r.Grant.Token, r.Grant.Depth, r.Position, r.BlockersTotal)
	}
	for _, e := range effects.Events {
		text = fmt.Appendf(text, "; event %d/%d/%d request %d token %d", e.Kind, e.Outcome, e.Ended, e.Request, e.Grant.Token)
	}
	return string(text)
}

func recordLog(t *testing.T) []byte {
	var scripts []script
	for _, input := range corpus(t) {
		scripts = append(scripts, parse(input))
	}
	for seed := range uint64(pinnedScripts) {
		scripts = append(scripts, randomScript(seed))
	}
	var out bytes.Buffer
	compressor, _ := gzip.NewWriterLevel(&out, gzip.BestCompression) // fails only for an invalid level
	for _, s := range scripts {
		tuning, err := json.Marshal(loweredTuning(s.tuning))
		noError(t, err)
		pinned := pinnedRun{Script: s.String(), Tuning: tuning}
		failed := run(s, hooks{committed: func(frame []byte, effects *lockcmd.Effects, table locktable.Table) {
			pinned.Entries = append(pinned.Entries, pinnedEntry{frame, outcome(effects, table)})
		}})
		if failed != nil {
			t.Fatalf("%v: %s", s, failed.detail)
		}
		noError(t, json.NewEncoder(compressor).Encode(pinned))
	}
	noError(t, compressor.Close())
	return out.Bytes()
}

// readPinned returns a file of a version. With -pin, it first creates that of the highest version.
func readPinned(t *testing.T, version int, extension string, record func(*testing.T) []byte) []byte {
	t.Helper()
	path := pinnedPath(version, extension)
	data, err := os.ReadFile(path)
	switch {
	case errors.Is(err, os.ErrNotExist) && *pinFlag && version == lockcmd.MaxSemanticsVersion:
		data = record(t)
		err = os.WriteFile(path, data, 0o644)
	case errors.Is(err, os.ErrNotExist):
		t.Fatalf("semantics version %d has no %s: run `make pin-semantics`", version, path)
	}
	noError(t, err)
	return data
}

func readPinnedLog(t *testing.T, version int) (runs []pinnedRun) {
	t.Helper()
	decompressor, err := gzip.NewReader(bytes.NewReader(readPinned(t, version, "log.gz", recordLog)))
	noError(t, err)
	for decoder := json.NewDecoder(decompressor); ; {
		var r pinnedRun
		err := decoder.Decode(&r)
		if errors.Is(err, io.EOF) {
			return runs
		}
		noError(t, err)
		runs = append(runs, r)
	}
}

// HF-10.5, HF-10.7
func TestPinnedLogsHaveTheSameOutcomes(t *testing.T) {
	for version := 1; version <= lockcmd.MaxSemanticsVersion; version++ {
		entries, inVersion := 0, 0
		for _, r := range readPinnedLog(t, version) {
			tuning := lockcmd.DefaultTuning
			noError(t, json.Unmarshal(r.Tuning, &tuning))
			table := locktable.NewWithTuning(tuning)
			for i, pinned := range r.Entries {
				entry, err := logcodec.Decode(pinned.Frame)
				noError(t, err)
				effects := table.Apply(lockcmd.Batch{Index: table.Index() + 1, Stamp: entry.Stamp, Version: entry.Version, Commands: entry.Commands})
				if got := outcome(&effects, table); got != pinned.Outcome {
					t.Fatalf("%s, script %q, entry %d: %s\n got %s\nwant %s\n%s",
						pinnedPath(version, "log.gz"), r.Script, i+1, describe(entry.Commands), got, pinned.Outcome, advice)
				}
				entries++
				if int(entry.Version) == version {
					inVersion++
				}
			}
		}
		if inVersion <= entries/2 {
			t.Errorf("only %d of %d entries in %s have that version", inVersion, entries, pinnedPath(version, "log.gz"))
		}
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
