package cmdutil

import "testing"

func TestInspectCommandIsSafeToPaste(t *testing.T) {
	for name, want := range map[string]string{
		"orders/42":    "orders/42",
		"it's $(id)":   `'it'\''s $(id)'`,
		"--help":       "-- --help",
		"a\u202e$(id)": "NAME",
	} {
		if got := (&Env{}).InspectCommand(name); got != "holdfast get "+want {
			t.Errorf("%q: got %s, want the argument %s", name, got, want)
		}
	}
}
