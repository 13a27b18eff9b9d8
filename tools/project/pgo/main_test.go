package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestCommittedEdgesSurviveARoundTrip(t *testing.T) {
	const file = "../../../server/cmd/holdfast/pgo.txt"
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var encoded, got bytes.Buffer
	if err := writeProfile(&encoded, file); err != nil {
		t.Fatal(err)
	}
	profile := filepath.Join(t.TempDir(), "default.pgo")
	if err := os.WriteFile(profile, encoded.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := extract(&got, []string{profile}); err != nil {
		t.Fatal(err)
	}
	if len(want) == 0 || !bytes.Equal(got.Bytes(), want) {
		t.Errorf("got %d bytes of edges, which differ from the %d in %s", got.Len(), len(want), file)
	}
}
