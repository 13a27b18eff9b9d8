package locktable_test

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/encoding"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

var recordNames = map[encoding.RecordKind]string{
	encoding.RecordGlobals: "globals", encoding.RecordSession: "session", encoding.RecordDedup: "dedup", encoding.RecordGrant: "grant",
	encoding.RecordRequest: "request", encoding.RecordTombstone: "tombstone", encoding.RecordNonce: "nonce", encoding.RecordBacklog: "backlog",
	encoding.RecordReport: "report", encoding.RecordPolicy: "policy", encoding.RecordToken: "token", encoding.RecordFreeze: "freeze",
	encoding.RecordPlacement: "placement", encoding.RecordDirectory: "directory",
}

var regenerateGolden = flag.Bool("regenerate-golden", false, "overwrite the golden files; see docs/design/adding-a-command.md")

// formatGolden returns the state hash and the sorted records of a snapshot, in hexadecimal.
func formatGolden(t *testing.T, table locktable.Table) string {
	t.Helper()
	var lines []string
	for _, record := range recordsOf(t, table) {
		lines = append(lines, fmt.Sprintf("%s %x\n", recordNames[encoding.RecordKind(record[0])], record))
	}
	slices.Sort(lines)
	return fmt.Sprintf("hash %016x\n%s", table.Hash(), strings.Join(lines, ""))
}

func recordsOf(t *testing.T, table locktable.Table) (records [][]byte) {
	t.Helper()
	for record, err := range codec.ReadRecords(bytes.NewReader(tabletest.SnapshotBytes(table))) {
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, []byte(record))
	}
	return records
}

func restoreRecords(records [][]byte) (locktable.Table, error) {
	var data []byte
	for _, record := range records {
		data = append(binary.AppendUvarint(data, uint64(len(record))), record...)
	}
	return locktable.RestoreWithTuning(goldenTuning, bytes.NewReader(append(data, 0)))
}

func readGolden(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// compareGolden reports the first line in which a golden file differs, or regenerates the file on request.
func compareGolden(t *testing.T, path, text string) {
	t.Helper()
	if *regenerateGolden {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, want := strings.Split(text, "\n"), strings.Split(readGolden(t, path), "\n")
	for i := range min(len(got), len(want)) { // both end with an empty line
		if got[i] != want[i] {
			t.Errorf("%s:%d:\n got %s\nwant %s\nSee docs/design/adding-a-command.md before you regenerate the file.", path, i+1, got[i], want[i])
			return
		}
	}
}

// goldenSnapshots returns the text of each table in the golden file, without its heading.
func goldenSnapshots(t *testing.T) (snapshots []string) {
	t.Helper()
	for _, section := range strings.Split(readGolden(t, snapshotsPath)+readGolden(t, snapshotsPathV2)+
		readGolden(t, snapshotsPathV3)+readGolden(t, snapshotsPathV4)+readGolden(t, snapshotsPathV5), "# ")[1:] {
		_, text, _ := strings.Cut(section, "\n")
		snapshots = append(snapshots, text)
	}
	return snapshots
}

func parseGolden(t *testing.T, text string) (records [][]byte) {
	t.Helper()
	for _, line := range strings.Split(strings.TrimSpace(text), "\n")[1:] {
		record, err := hex.DecodeString(strings.Fields(line)[1])
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, record)
	}
	return records
}

// Each semantics version has its own golden files, so that those of a released version never change.
const (
	snapshotsPath   = "testdata/snapshots.golden"
	snapshotsPathV2 = "testdata/snapshots_v2.golden"
	snapshotsPathV3 = "testdata/snapshots_v3.golden"
	snapshotsPathV4 = "testdata/snapshots_v4.golden"
	snapshotsPathV5 = "testdata/snapshots_v5.golden"
)

// HF-10.5, HF-10.7: every build must reproduce these snapshots from their logs, and restore them. A failure
// means that a change would break upgrades.
func TestGoldenSnapshot(t *testing.T) {
	replayed := map[uint32]string{}
	for _, log := range goldenLogs {
		table := log.replay(t)
		replayed[table.SemanticsVersion()] += fmt.Sprintf("# %s\n%s", log.name, formatGolden(t, table))
	}
	compareGolden(t, snapshotsPath, replayed[lockcmd.InitialVersion])
	compareGolden(t, snapshotsPathV2, replayed[lockcmd.Version2])
	compareGolden(t, snapshotsPathV3, replayed[lockcmd.Version3])
	compareGolden(t, snapshotsPathV4, replayed[lockcmd.Version4])
	compareGolden(t, snapshotsPathV5, replayed[lockcmd.Version5])
	for _, want := range goldenSnapshots(t) {
		restored, err := restoreRecords(parseGolden(t, want))
		if err != nil {
			t.Fatal(err)
		}
		if err := invariant.Check(restored); err != nil {
			t.Error(err)
		}
		if got := formatGolden(t, restored); got != want {
			t.Errorf("restoring a snapshot produced a different state:\n%s", got)
		}
	}
}

// HF-10.7
func TestGoldenSnapshotsAreComplete(t *testing.T) {
	kinds := map[encoding.RecordKind]bool{}
	tags := map[encoding.ExtensionTag]bool{encoding.ExtWaiveMinHold: true} // occurs only in digests, which TestGoldenLayout covers
	for _, text := range goldenSnapshots(t) {
		records := parseGolden(t, text)
		for _, record := range records {
			kinds[encoding.RecordKind(record[0])] = true
			for i := 1; i < len(record); i++ {
				if tag := encoding.ExtensionTag(record[i]); tag > 0 && tag < encoding.FirstUnknownTag && !tags[tag] {
					tags[tag] = isTagAt(records, record, i)
				}
			}
		}
	}
	for kind := encoding.RecordGlobals; kind < encoding.FirstUnknownRecord; kind++ {
		if !kinds[kind] || recordNames[kind] == "" {
			t.Errorf("record kind %d is missing from goldenLogs or recordNames", kind)
		}
	}
	for tag := encoding.ExtLease; tag < encoding.FirstUnknownTag; tag++ {
		if !tags[tag] {
			t.Errorf("no golden snapshot has extension %d: add a log to goldenLogs", tag)
		}
	}
}

// isTagAt reports whether a byte of one of the records is an extension's tag, as opposed to part of a value. Only
// then does the record end there if the byte is replaced with an unknown tag.
func isTagAt(records [][]byte, record []byte, i int) bool {
	const unknown = 0x7e // occurs in no golden string, and is too long as the length of one
	tag := record[i]
	record[i] = unknown
	_, err := restoreRecords(records)
	record[i] = tag
	return err != nil && strings.Contains(err.Error(), fmt.Sprint("unknown extension ", unknown))
}

// HF-10.7: data from a newer build is neither ignored nor reported as corruption.
func TestRestoreRejectsNewerSnapshots(t *testing.T) {
	check := func(name string, records [][]byte) {
		t.Helper()
		if _, err := restoreRecords(records); !errors.Is(err, lockcmd.ErrUnsupportedVersion) || errors.Is(err, lockcmd.ErrCorrupt) {
			t.Errorf("%s: got %v, want ErrUnsupportedVersion", name, err)
		}
	}
	table := replayGoldenLog(t)
	for _, log := range goldenLogs {
		source := log.replay(t)
		for i, record := range recordsOf(t, source) {
			records := recordsOf(t, source)
			records[i] = append(record, byte(encoding.FirstUnknownTag), 1)
			check("unknown extension in "+recordNames[encoding.RecordKind(record[0])], records)
		}
	}
	check("unknown record kind", append(recordsOf(t, table), []byte{200}))
	locktable.StateOf(table).Globals.Version = lockcmd.MaxSemanticsVersion + 1
	check("unknown semantics version", recordsOf(t, table))
}
