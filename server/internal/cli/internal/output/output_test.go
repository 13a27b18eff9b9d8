package output

import "testing"

func TestPrintableEscapesInvisibleCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"a\u202eb": `"a\u202eb"`,
		"a\u200bb": `"a\u200bb"`,
		"a\u2028b": `"a\u2028b"`,
		"注文/café":  "注文/café",
	} {
		if got := Printable(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
