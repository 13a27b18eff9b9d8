package apierror

import (
	"os"
	"regexp"
	"strings"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Every reason in errors.proto must be in the catalog, with the documented code and with a message
// format that matches the documented example.
func TestCatalogMatchesProto(t *testing.T) {
	source, err := os.ReadFile("../../../../proto/holdfast/v1/errors.proto")
	if err != nil {
		t.Fatal(err)
	}
	enum, _, _ := strings.Cut(string(source), "\n}\n")
	text := regexp.MustCompile(`\s*\n\s*// `).ReplaceAllString(enum, " ")
	value := regexp.MustCompile(`(?m) Code: ([a-z_]+)\. .*Example: (.*)\.\n  (ERROR_REASON_[A-Z_]+) = `)
	found := 0
	for _, match := range value.FindAllStringSubmatch(text, -1) {
		code, example, name := match[1], match[2], match[3]
		entry, ok := catalog[v1.ErrorReason(v1.ErrorReason_value[name])]
		if !ok {
			t.Errorf("%s is not in the catalog", name)
			continue
		}
		found++
		if entry.code.String() != code {
			t.Errorf("%s: the code is %s in the catalog, %s in errors.proto", name, entry.code, code)
		}
		if !formatPattern(entry.format).MatchString(example) {
			t.Errorf("%s: format %q does not match the example %q in errors.proto", name, entry.format, example)
		}
	}
	if want := len(v1.ErrorReason_name) - 1; found != want || len(catalog) != want {
		t.Errorf("%d reasons in errors.proto, %d with comments, %d in the catalog", want, found, len(catalog))
	}
}

// formatPattern returns a regular expression for the messages that a format can produce.
func formatPattern(format string) *regexp.Regexp {
	pattern := regexp.QuoteMeta(format)
	pattern = strings.NewReplacer("%d", `\d+`, "%s", ".+").Replace(pattern)
	return regexp.MustCompile("^" + pattern + "$")
}
