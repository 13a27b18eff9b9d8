package protoconv

import (
	"strings"
	"testing"
)

func TestNewerPageTokenIsRefusedByName(t *testing.T) {
	if _, err := ParseLockPageToken("v2:" + LockPageToken("a")); !strings.Contains(err.GetMessage(), "has format 2") {
		t.Errorf("got %v, want an error that names format 2", err)
	}
}
