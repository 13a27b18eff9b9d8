package history

import (
	"bytes"
	"strings"
	"testing"
)

func TestNewerBlockIsRefusedByName(t *testing.T) {
	var c codec
	stored := c.appendChecked(nil, appendFixed(nil, &frame{Version: formatVersion + 1}))
	if _, err := c.readFrame(bytes.NewReader(stored), 0); err == nil || !strings.Contains(err.Error(), "has format 2") {
		t.Errorf("got %v, want an error that names format 2", err)
	}
}
