package locktable_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"testing"
)

// HF-10.7: the table composes no text that it could store. Text may only go into an error or a panic, and
// an error cannot be turned back into a string. Use a Cause or an enum instead.
func TestTableComposesNoText(t *testing.T) {
	var (
		diagnosticFile = regexp.MustCompile(`_test\.go$|^view/dump`)
		labelMethod    = regexp.MustCompile(`^(String|Error|Kind|FormatOwner)$`)
		errorCall      = regexp.MustCompile(`^(panic|errors\.New|fmt\.Errorf|l\.missing)$`)
		formattingCall = regexp.MustCompile(`^(fmt|strconv)\.|\.(Error|String|Kind)$`)
		word           = regexp.MustCompile(`[A-Za-z]{2}|% ?[a-z]`)
		// Identifiers that the specification fixes, a bound for scans, a buffer of lock names, and the byte for a record's kind.
		allowed = map[string]bool{`"default"`: true, `"system:directory"`: true, `"\xff"`: true, "x.bounds.String": true, "e.Kind": true}
	)
	var paths []string
	for _, pattern := range []string{
		"*.go", "catalog/*.go", "lockcmd/*.go", "view/*.go", "internal/admit/*.go", "internal/conflict/*.go", "internal/deadlock/*.go",
		"internal/encoding/*.go", "internal/restore/*.go", "internal/state/*.go",
	} {
		matches, err := filepath.Glob(pattern)
		if err != nil || len(matches) == 0 {
			t.Fatalf("no source files match %s: %v", pattern, err)
		}
		paths = append(paths, matches...)
	}
	files := token.NewFileSet()
	check := func(node ast.Node) bool {
		text := ""
		switch n := node.(type) {
		case *ast.ImportSpec:
			return false
		case *ast.FuncDecl:
			return !labelMethod.MatchString(n.Name.Name)
		case *ast.CallExpr:
			callee := types.ExprString(n.Fun)
			if errorCall.MatchString(callee) {
				return false
			}
			if formattingCall.MatchString(callee) {
				text = callee
			}
		case *ast.BasicLit:
			if n.Kind == token.STRING && word.MatchString(n.Value) {
				text = n.Value
			}
		}
		if text != "" && !allowed[text] {
			t.Errorf("%s: %s produces text", files.Position(node.Pos()), text)
		}
		return true
	}
	for _, path := range paths {
		// Semantics version 0 did store text. Its recordings pin every word.
		if diagnosticFile.MatchString(path) || path == "v0_rules.go" {
			continue
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, check)
	}
}
