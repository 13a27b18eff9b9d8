package holdfast

import "testing"

func TestModes(t *testing.T) {
	for m := Exclusive; m <= SharedIntentionExclusive; m++ {
		for _, text := range []string{m.String(), m.Short()} {
			if got, err := ParseMode(text); got != m || err != nil {
				t.Errorf("%q: %v, %v", text, got, err)
			}
		}
		if modeFromProto(modeToProto(m)) != m {
			t.Errorf("%v does not round-trip through protobuf", m)
		}
	}
	_, err := ParseMode("Q")
	wantErr(t, err, ErrInvalidMode)

	// HF-3.1: a 1 means that the row's mode covers the column's mode.
	order := []Mode{IntentionShared, IntentionExclusive, Shared, SharedIntentionExclusive, Exclusive}
	for i, row := range []string{"10000", "11000", "10100", "11110", "11111"} {
		for j, m := range order {
			if got := order[i].covers(m); got != (row[j] == '1') {
				t.Errorf("%v covers %v: %v", order[i], m, got)
			}
		}
	}
}
