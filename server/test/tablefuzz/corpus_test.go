package tablefuzz

import (
	"os"
	"strings"
	"testing"
)

// corpus returns the scripts in testdata/corpus.txt.
func corpus(tb testing.TB) (scripts []string) {
	tb.Helper()
	data, err := os.ReadFile("testdata/corpus.txt")
	if err != nil {
		tb.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			scripts = append(scripts, line)
		}
	}
	return scripts
}
