package cli

import "testing"

func TestInspectCommandIsSafeToPaste(t *testing.T) {
	for name, want := range map[string]string{
		"orders/42":    "orders/42",
		"it's $(id)":   `'it'\''s $(id)'`,
		"--help":       "-- --help",
		"a\u202e$(id)": "NAME",
	} {
		if got := (&app{}).inspectCommand(name); got != "holdfast get "+want {
			t.Errorf("%q: got %s, want the argument %s", name, got, want)
		}
	}
}

func TestPrintableEscapesInvisibleCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"a\u202eb": `"a\u202eb"`,
		"a\u200bb": `"a\u200bb"`,
		"a\u2028b": `"a\u2028b"`,
		"注文/café":  "注文/café",
	} {
		if got := printable(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
