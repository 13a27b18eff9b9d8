package holdfast

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"strings"
	"testing"
)

// layers lists the packages of this module that the root package is built from, lowest first.
var layers = []string{
	"internal/jitter", "internal/balance", "internal/clock", "internal/hostpattern", "internal/apierror", "internal/dial", "internal/failover",
	"credentials", "internal/transport", "internal/session", "internal/cache", ".",
}

const modulePath = "github.com/holdfast-dev/holdfast/sdk-go"

func TestPackagesImportOnlyLowerLayers(t *testing.T) {
	for i, dir := range layers {
		for _, imported := range must[*build.Package](t)(build.ImportDir(dir, 0)).Imports {
			if rest, ok := strings.CutPrefix(imported, modulePath); ok && !slices.Contains(layers[:i], path.Clean("."+rest)) {
				t.Errorf("%s imports %s, want only %v", dir, imported, layers[:i])
			}
		}
	}
}

// The documentation of an alias would show neither its fields nor its methods.
func TestAPIDeclaresItsOwnTypes(t *testing.T) {
	for _, name := range must[*build.Package](t)(build.ImportDir(".", 0)).GoFiles {
		ast.Inspect(must[*ast.File](t)(parser.ParseFile(token.NewFileSet(), name, nil, 0)), func(n ast.Node) bool {
			if spec, ok := n.(*ast.TypeSpec); ok && spec.Name.IsExported() && spec.Assign.IsValid() {
				t.Errorf("%s: %s is an alias", name, spec.Name)
			}
			return true
		})
	}
}

// testing/synctest replaces every clock of package time, but not one that is read with a system call.
func TestOnlyTheClockMakesSystemCalls(t *testing.T) {
	for _, dir := range layers {
		for _, imported := range must[*build.Package](t)(build.ImportDir(dir, 0)).Imports {
			if strings.HasPrefix(imported, "golang.org/x/sys/") && dir != "internal/clock" {
				t.Errorf("%s imports %s", dir, imported)
			}
		}
	}
}
