package main

import (
	"errors"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const repository = "github.com/holdfast-dev/holdfast/"

// loader type-checks the repository's packages from source. Every other package is taken to be empty, and the
// resulting type errors are ignored: the analysis needs only their names, and this takes seconds with a cold cache.
type loader struct {
	root     string
	context  build.Context
	fset     *token.FileSet
	info     *types.Info
	packages map[string]*types.Package
	followed []*ast.File // the files of tests and of test support packages
	err      error
}

func newLoader(root string) *loader {
	// The list is the same on every system.
	context := build.Default
	context.GOOS, context.GOARCH = "linux", "amd64"
	return &loader{root: root, context: context, fset: token.NewFileSet(), packages: map[string]*types.Package{},
		info: &types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}}
}

var majorVersion = regexp.MustCompile(`/v\d+$`)

// Import implements types.Importer.
func (l *loader) Import(importPath string) (*types.Package, error) {
	if pkg, ok := l.packages[importPath]; ok {
		return pkg, nil
	}
	dir, ours := strings.CutPrefix(importPath, repository)
	if !ours {
		pkg := types.NewPackage(importPath, path.Base(majorVersion.ReplaceAllString(importPath, "")))
		pkg.MarkComplete()
		l.packages[importPath] = pkg
		return pkg, nil
	}
	found := l.find(dir)
	files, support := l.parse(dir, found.GoFiles), isSupport(dir, found.Imports)
	if support {
		l.followed = append(l.followed, files...)
	} else {
		dropBodies(files)
	}
	l.packages[importPath] = l.check(importPath, files)
	return l.packages[importPath], nil
}

// tests loads the tests of the package in dir, and returns their files.
func (l *loader) tests(dir string) []*ast.File {
	found := l.find(dir)
	internal, external := l.parse(dir, found.TestGoFiles), l.parse(dir, found.XTestGoFiles)
	if len(internal) > 0 {
		files := l.parse(dir, found.GoFiles)
		if isSupport(dir, found.Imports) {
			l.followed = append(l.followed, files...)
		} else {
			dropBodies(files)
		}
		// External tests see what the internal ones export.
		plain, _ := l.Import(repository + dir)
		for _, imported := range found.XTestImports {
			_, _ = l.Import(imported)
		}
		l.packages[repository+dir] = l.check(repository+dir, slices.Concat(files, internal))
		defer func() { l.packages[repository+dir] = plain }()
	}
	l.check(repository+dir+"_test", external)
	l.followed = slices.Concat(l.followed, internal, external)
	return slices.Concat(internal, external)
}

func (l *loader) find(dir string) *build.Package {
	found, err := l.context.ImportDir(filepath.Join(l.root, dir), 0)
	if _, empty := errors.AsType[*build.NoGoError](err); !empty {
		l.err = errors.Join(l.err, err)
	}
	return found
}

func (l *loader) parse(dir string, names []string) (files []*ast.File) {
	for _, name := range names {
		file, err := parser.ParseFile(l.fset, filepath.Join(l.root, dir, name), nil, parser.SkipObjectResolution|parser.ParseComments)
		if err != nil {
			l.err = errors.Join(l.err, err)
			continue
		}
		files = append(files, file)
	}
	return files
}

func (l *loader) check(importPath string, files []*ast.File) *types.Package {
	config := types.Config{Importer: l, Error: func(error) {}}
	pkg, _ := config.Check(importPath, l.fset, files, l.info)
	return pkg
}

// dropBodies saves the time of checking functions that the analysis does not follow.
func dropBodies(files []*ast.File) {
	for _, file := range files {
		for _, decl := range file.Decls {
			if function, ok := decl.(*ast.FuncDecl); ok {
				function.Body = nil
			}
		}
	}
}
