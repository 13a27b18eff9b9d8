package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// No flag, setting or variable of `holdfast server` can enable the test controls, because only controls.Install gives a
// node hooks, and only a subcommand of `holdfast dev` calls it.
func TestOnlyDevInstallsControls(t *testing.T) {
	var importers, setters []string
	err := filepath.WalkDir(filepath.Join(serverDir, "internal"), func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}
		name, names := strings.TrimPrefix(filepath.ToSlash(file), serverDir+"/internal/"), importsOf(t, file)
		if slices.Contains(names, module+"/internal/dev/controls") {
			importers = append(importers, name)
		}
		if (within(name, "serve") || slices.Contains(names, module+"/internal/serve")) && setsHooks(t, file) {
			setters = append(setters, name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"cli/node/dev_controls.go"}; !slices.Equal(importers, want) {
		t.Errorf("%v import the controls, want only %v", importers, want)
	}
	if want := []string{"dev/controls/controls.go", "serve/config.go"}; !slices.Equal(setters, want) { // the latter sets the default
		t.Errorf("%v set a node's hooks, want only %v", setters, want)
	}
}

// setsHooks reports whether a file assigns or initializes a field named Hooks.
func setsHooks(t *testing.T, file string) (found bool) {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(parsed) {
		switch n := node.(type) {
		case *ast.AssignStmt:
			found = found || slices.ContainsFunc(n.Lhs, func(e ast.Expr) bool {
				field, ok := e.(*ast.SelectorExpr)
				return ok && field.Sel.Name == "Hooks"
			})
		case *ast.KeyValueExpr:
			key, ok := n.Key.(*ast.Ident)
			found = found || ok && key.Name == "Hooks"
		}
	}
	return found
}
