package session

import (
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func TestCovers(t *testing.T) {
	// HF-3.1: a 1 means that the row's mode covers the column's mode.
	order := []v1.Mode{
		v1.Mode_MODE_INTENTION_SHARED, v1.Mode_MODE_INTENTION_EXCLUSIVE, v1.Mode_MODE_SHARED, v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE, v1.Mode_MODE_EXCLUSIVE,
	}
	for i, row := range []string{"10000", "11000", "10100", "11110", "11111"} {
		for j, m := range order {
			if got := covers(order[i], m); got != (row[j] == '1') {
				t.Errorf("%v covers %v: %v", order[i], m, got)
			}
		}
	}
}
