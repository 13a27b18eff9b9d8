package holdfast

import (
	"strings"
	"testing"
)

// HF-11.19.
func TestDefaultMetadataIsBoundedAndValid(t *testing.T) {
	got := formatMetadata(strings.Repeat("🔒", 100), "a\xffb", 42)
	if want := strings.Repeat("🔒", 64) + ", a\uFFFDb, pid 42"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
