package membership

import (
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func TestSetLag(t *testing.T) {
	m := []*v1.Member{{Reachable: true, AppliedIndex: 7}, {Reachable: true, AppliedIndex: 10}, {}}
	setLag(m)
	if m[0].GetLag() != 3 || m[1].GetLag() != 0 || m[2].GetLag() != 0 {
		t.Errorf("got %v, want lags of 3, 0 and 0", m)
	}
}
