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
	ours = "github.com/holdfast-dev/holdfast/"
	sdk  = ours + "sdk-go"
)

// The judge must not lean on what it judges: of ours the runner knows the contract, and only the driver of
// the Go SDK knows that SDK.
func TestTheRunnerDoesNotKnowTheSDK(t *testing.T) {
	allowed := func(dir, name string) bool {
		switch {
		case !strings.HasPrefix(name, ours):
			return true
		case strings.HasPrefix(name, ours+"conformance"):
			return !strings.HasPrefix(dir, "drivers/") || name == ours+"conformance/internal/wire"
		case strings.HasPrefix(name, sdk):
			return dir == "drivers/go"
		}
		return strings.HasPrefix(name, ours+"proto/gen/go/holdfast/")
	}
	files := 0
	err := fs.WalkDir(os.DirFS("."), ".", func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && file != "." && !strings.HasPrefix(file, "internal") && !strings.HasPrefix(file, "cmd") &&
			!strings.HasPrefix(file, "drivers") {
			return fs.SkipDir // the model, the benchmarks and others have rules of their own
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
		t.Fatalf("%d files, %v", files, err)
	}
}
