package yamldoc

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
)

// HF-13.1
func TestNumbersAreDecimal(t *testing.T) {
	root, err := Parse(strings.NewReader(`[&n 010, *n, -010, 1_000, 0x10, 0o10, "010", 08, 0.5]`))
	if err != nil {
		t.Fatal(err)
	}
	var got []any
	if err := root.Decode(&got); err != nil || !reflect.DeepEqual(got, []any{10, 10, -10, 1000, "0x10", "0o10", "010", 8, 0.5}) {
		t.Errorf("got %#v, %v", got, err)
	}
}

// HF-13.1: the decoder would need far more memory or time than each of these has bytes.
func TestCostlyDocumentsGetAShortError(t *testing.T) {
	var keys strings.Builder
	for i := range maxKeys + 1 {
		fmt.Fprintf(&keys, "k%d: 1\n", i)
	}
	for want, text := range map[string]string{
		`line 3: mapping key "name" already defined at line 2`: "roles:\n" + strings.Repeat("  name: r\n", 2000),

		"already defined":     strings.Repeat("[a]: 1\n", 2000),
		"aliases expanded":    "[&a " + strings.Repeat("x", 10_000) + strings.Repeat(", *a", 1000) + "]",
		"levels deep":         strings.Repeat("[", 5000) + strings.Repeat("]", 5000),
		"line 1: is nested":   "&a [*a]",
		"more than 1000 keys": keys.String(),
		"larger than 4 MiB":   strings.Repeat("#", maxBytes+1),
	} {
		_, err := Parse(strings.NewReader(text))
		if e, ok := errors.AsType[*Error](err); !ok || !strings.Contains(e.Error(), want) || len(e.Error()) > 100 {
			t.Errorf("got %.200v, want %q", err, want)
		}
	}
}

func TestInvisibleCauseOfSyntaxErrorIsNamed(t *testing.T) {
	for _, text := range []string{"log:\n\tlevel: info\n", "dir: a\nname:\u00a0b\nzone: c\n"} {
		_, err := Parse(strings.NewReader(text))
		if e, ok := errors.AsType[*Error](err); !ok || !strings.HasPrefix(e.Hint(), "line 2 has a tab or a no-break space") {
			t.Errorf("%q: got %#v", text, err)
		}
	}
}
