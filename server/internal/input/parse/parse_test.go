package parse

import (
	"fmt"
	"math/rand"
	"strings"
	"testing"
	"testing/quick"
)

// wantErrors checks that each text is refused with the given cause, or is accepted if that is empty.
func wantErrors(t *testing.T, check func(string) error, causes map[string]string) {
	t.Helper()
	for text, cause := range causes {
		err := check(text)
		if (err == nil) != (cause == "") || err != nil && (!strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), text)) {
			t.Errorf("%q: got %v, want %q without the value", text, err, cause)
		}
	}
}

// HF-13.1
func TestPath(t *testing.T) {
	wantErrors(t, Path, map[string]string{
		"": "", "-": "", "/var/lib/holdfast": "", "My Data/n#1": "", "./~/data": "", `C:\data`: "", `\\host\c$\data`: "",
		"o'neil": "", "données/\u0645\u06cc\u200c\u0634\u0648\u062f": "", "backup-2027-01-02T03:04": "",

		"data\r":       "carriage return",
		"data\n":       "line break",
		"data ":        "white space",
		"\u00a0data":   "white space",
		"da\tta":       "U+0009",
		"\u202adata":   "U+202A",
		"\ufeffdata":   "byte order mark",
		`"/data"`:      "quotes",
		"'/data'":      "quotes",
		"~/data":       "no shell has expanded",
		"$HOME/data":   "variable",
		"/data/${POD}": "variable",
		"/data-$(POD)": "variable",
		"%HOME%/data":  "variable",
		"--bootstrap":  "missing value",
		"/data # mine": "comment",
		"gs:/bucket":   "URL",
		"azblob:/c":    "URL",
		"s3:/bucket":   "URL",
		"gs://bucket":  "URL",

		"hfa_" + strings.Repeat("0", 64): "not the token or key itself",
	})
}

// HF-13.1
func TestURL(t *testing.T) {
	wantErrors(t, func(s string) error { _, err := URL(s); return err }, map[string]string{
		"https://example.com": "", "http://[::1]:7480/base": "",

		"https://example.com\r":      "carriage return",
		"https://example.com/a b":    "white space",
		"example.com:7480":           "http:// or https://",
		"https://:7480":              "http:// or https://",
		"https://me:pw@example.com":  "without credentials",
		"https://a.example,b.exampl": "not a list",
		"https://example.com:74800":  "between 1 and 65535",
	})
}

// HF-13.1
func TestNumbersAreDecimal(t *testing.T) {
	padded := func(n int64, zeros uint8) bool {
		got, err := Int(fmt.Sprintf("%+0*d", int(zeros%30), n), 64)
		return err == nil && got == n
	}
	if err := quick.Check(padded, &quick.Config{Rand: rand.New(rand.NewSource(1))}); err != nil {
		t.Error(err)
	}
	for text, want := range map[string]uint64{"0": 0, "00": 0, "010": 10, "0_10": 10, "+8": 8, "1_000": 1000} {
		if got, err := Uint(text, 16); got != want || err != nil {
			t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "0x10", "0o10", "0b10", "1,000", "1.0", "1_", "-1", "65536", "1\n"} {
		if got, err := Uint(text, 16); err == nil {
			t.Errorf("%q: got %d, want an error", text, got)
		}
	}
	wantErrors(t, func(s string) error { _, err := Float(s); return err }, map[string]string{
		".5": "", "1e-3": "", "0x1p-2": "decimal", "NaN": "decimal", "Inf": "decimal", "1e999": "decimal", "0,5": "decimal",
	})
}
