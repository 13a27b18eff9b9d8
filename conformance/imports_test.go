package conformance

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"testing"
)

const (
	modulePrefix = "github.com/holdfast-dev/holdfast/"
	sdk          = modulePrefix + "sdk-go"
)

// The runner must be independent of the code under test. It may import the generated API, and only
// the Go driver may import the Go SDK.
func TestRunnerImportsAreIndependent(t *testing.T) {
	allowed := func(dir, name string) bool {
		switch {
		case !strings.HasPrefix(name, modulePrefix):
			return true
		case strings.HasPrefix(name, modulePrefix+"conformance"):
			return !strings.HasPrefix(dir, "drivers/") || name == modulePrefix+"conformance/internal/wire"
		case strings.HasPrefix(name, sdk):
			return dir == "drivers/go"
		}
		return strings.HasPrefix(name, modulePrefix+"proto/gen/go/holdfast/")
	}
	files := 0
	err := fs.WalkDir(os.DirFS("."), ".", func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && file != "." && !strings.HasPrefix(file, "internal") && !strings.HasPrefix(file, "cmd") &&
			!strings.HasPrefix(file, "drivers") {
			return fs.SkipDir // not part of the runner
		}
		if !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return nil
		}
		files++
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, spec := range parsed.Imports {
			if name, err := strconv.Unquote(spec.Path.Value); err != nil || !allowed(path.Dir(file), name) {
				t.Errorf("%s must not import %s", file, name)
			}
		}
		return nil
	})
	if err != nil || files < 20 {
		t.Fatalf("checked %d files, want at least 20 (error: %v)", files, err)
	}
}
