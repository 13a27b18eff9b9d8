package arch

import (
	"bytes"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const lockTable = "internal/locktable"

// lockTableLayers lists the lock table's packages from the top down; see its DESIGN.md. A package may import only those
// of a lower layer, so nothing below the engine can reach its results and events.
var lockTableLayers = [][]string{
	{"internal/tabletest"},
	{"view", "invariant"},
	{"."},
	{"internal/admit", "internal/deadlock", "internal/restore"},
	{"internal/conflict"},
	{"internal/state"},
	{"internal/encoding"},
	{"lockcmd"},
	{"catalog"},
	{"internal/banker", "internal/codec", "internal/hashindex", "internal/list", "internal/slab", "internal/waitgraph"},
}

func lockTableLayer(pkg string) int {
	return slices.IndexFunc(lockTableLayers, func(dirs []string) bool {
		return slices.ContainsFunc(dirs, func(dir string) bool { return path.Join(lockTable, dir) == pkg })
	})
}

func TestLockTableImportsDownwardsOnly(t *testing.T) {
	for pkg, names := range imports(t) {
		if !within(pkg, lockTable) {
			continue
		}
		from := lockTableLayer(pkg)
		if from < 0 {
			t.Errorf("%s has no layer: add it to lockTableLayers and to locktable/DESIGN.md", pkg)
		}
		for _, name := range names {
			if imported := strings.TrimPrefix(name, module+"/"); within(imported, lockTable) && lockTableLayer(imported) <= from {
				t.Errorf("%s must not import %s, which is not in a lower layer", pkg, imported)
			}
		}
	}
}

// eachSource visits the server's Go files, except tests and generated code.
func eachSource(t *testing.T, visit func(pkg string, source []byte)) {
	t.Helper()
	root := os.DirFS(serverDir)
	err := fs.WalkDir(root, ".", func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.Name() == "testdata" || d.Name() == "node_modules":
			return filepath.SkipDir
		case !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(root, file)
		if err == nil && !bytes.HasPrefix(source, []byte("// Code generated")) {
			visit(path.Dir(file), source)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestStateStaysInsideLockTable(t *testing.T) {
	eachSource(t, func(pkg string, source []byte) {
		if !within(pkg, lockTable) && bytes.Contains(source, []byte("locktable.StateOf")) {
			t.Errorf("%s calls locktable.StateOf: add a query to package view instead", pkg)
		}
	})
}

func TestPackagesAreSmall(t *testing.T) {
	const maxLines = 7000
	lines := map[string]int{}
	eachSource(t, func(pkg string, source []byte) { lines[pkg] += bytes.Count(source, []byte("\n")) })
	if lines[lockTable] == 0 {
		t.Fatalf("found no source in %s", lockTable)
	}
	for pkg, n := range lines {
		if n > maxLines {
			t.Errorf("%s has %d lines without its tests, want at most %d: split it", pkg, n, maxLines)
		}
	}
}
