package datadir

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"go.uber.org/goleak"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestOpenDetectsBitFlipsInIdentity(t *testing.T) {
	path := t.TempDir()
	d, err := Open(path)
	if err == nil {
		err = errors.Join(d.Bootstrap(), d.MarkStarted(),
			os.WriteFile(d.file(DatabaseFile), []byte("log"), 0o600), os.WriteFile(d.file(WALFile), []byte("log"), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	want := d.id
	good, err := os.ReadFile(d.file(NodeFile))
	if err = errors.Join(err, d.Close()); err != nil {
		t.Fatal(err)
	}
	for bit := range len(good) * 8 {
		bad := bytes.Clone(good)
		bad[bit/8] ^= 1 << (bit % 8)
		if err := os.WriteFile(d.file(NodeFile), bad, 0o600); err != nil {
			t.Fatal(err)
		}
		var start *StartError
		if d, err := Open(path); err == nil {
			if !reflect.DeepEqual(d.id, want) {
				t.Errorf("bit %d: accepted altered identity %+v", bit, d.id)
			}
			_ = d.Close()
		} else if !errors.As(err, &start) || start.Failure != Corrupt && start.Failure != UnsupportedFormat {
			t.Errorf("bit %d: %v", bit, err)
		}
	}
}

func TestJoinFixesClusterID(t *testing.T) {
	d, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.Close() }()
	if err := errors.Join(d.Join("c-1"), d.Join("c-1")); err != nil {
		t.Fatal(err)
	}
	var start *StartError
	if err := d.Join("c-2"); !errors.As(err, &start) || start.Failure != WrongCluster {
		t.Errorf("unexpected error value: %v", err)
	}
	if err := d.Bootstrap(); err != nil || d.ClusterID() != "c-1" {
		t.Errorf("cluster %s, %v", d.ClusterID(), err)
	}
}

func TestMarkCorruptFallsBackToUnsyncedWrite(t *testing.T) {
	path := t.TempDir()
	dir, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(path, CorruptionMarker+".tmp"), 0o700); err != nil { // makes fsutil.WriteFileAtomic fail
		t.Fatal(err)
	}
	if err := dir.markCorrupt(errors.New("fsync: input/output error")); err != nil {
		t.Errorf("markCorrupt: %v", err)
	}
	if err := dir.Close(); err != nil {
		t.Fatal(err)
	}
	var start *StartError
	if _, err := Open(path); !errors.As(err, &start) || start.Failure != Corrupt {
		t.Errorf("Open: got %v, want a Corrupt start error", err)
	}
}

func TestMarkAddedRetriesAfterFailedWrite(t *testing.T) {
	d, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.Close() }()
	obstacle := d.file(NodeFile + fsutil.TempSuffix)
	if err := errors.Join(d.Join("c-1"), os.Mkdir(obstacle, 0o700)); err != nil || d.MarkAdded() == nil {
		t.Fatalf("setup failed or MarkAdded succeeded unexpectedly: %v", err)
	}
	if err := errors.Join(os.Remove(obstacle), d.MarkAdded(), d.load(t.Context(), Options{})); err != nil || d.id.Phase != "" {
		t.Errorf("stored phase = %q, want none: %v", d.id.Phase, err)
	}
}
