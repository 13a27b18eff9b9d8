package operation

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func TestEveryErrorReasonHasAStatus(t *testing.T) {
	for number, name := range v1.ErrorReason_name {
		if code, reason := Status(strings.TrimPrefix(name, "ERROR_REASON_")); number != 0 && (code == 0 || int32(reason) != number) {
			t.Errorf("%s: got code %d and reason %s", name, code, reason)
		}
	}
}
