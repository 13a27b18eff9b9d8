package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// A reader who skims `if delete(m, k); len(m) == 0 {` sees a test and misses the change.
func TestConditionsDoNotHideStateChanges(t *testing.T) {
	root, files := filepath.Join(serverDir, ".."), token.NewFileSet()
	err := filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && file != root && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata" || d.Name() == "node_modules"):
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(file, ".go"):
			return nil
		}
		parsed, err := parser.ParseFile(files, file, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil || ast.IsGenerated(parsed) {
			return err
		}
		for node := range ast.Preorder(parsed) {
			if init := headerStatement(node); init != nil && changesState(init) {
				t.Errorf("%s: move the statement in this header to its own line", files.Position(init.Pos()))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// headerStatement returns the statement before the semicolon of an if or switch header, or nil.
func headerStatement(node ast.Node) ast.Stmt {
	switch s := node.(type) {
	case *ast.IfStmt:
		return s.Init
	case *ast.SwitchStmt:
		return s.Init
	}
	return nil
}

// changesState is false for declarations and for the idioms `v, err = f()` and `v, ok = m[k]`.
func changesState(s ast.Stmt) bool {
	assignment, ok := s.(*ast.AssignStmt)
	if !ok {
		return true
	}
	if assignment.Tok == token.DEFINE {
		return false
	}
	last, ok := assignment.Lhs[len(assignment.Lhs)-1].(*ast.Ident)
	return !ok || last.Name != "ok" && last.Name != "err" && !strings.HasSuffix(last.Name, "Err")
}
