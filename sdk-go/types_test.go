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
}
