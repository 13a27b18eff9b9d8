package encryption

import (
	"strings"
	"testing"
)

func TestNewerKeyIsRefusedByName(t *testing.T) {
	line, _ := GenerateKey()
	_, err := KeySource{}.parseKey(strings.Replace(line, "-v1:", "-v2:", 1))
	if err == nil || !strings.Contains(err.Error(), "has format 2") {
		t.Errorf("got %v, want an error that names format 2", err)
	}
}
