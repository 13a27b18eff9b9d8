// Command apidoc writes the Go SDK's API reference as pages of the documentation site. It formats
// the output of go/doc, the library behind `go doc` and pkg.go.dev, neither of which writes static
// pages.
//
//	apidoc MODULE DIR OUT [PACKAGE...]
//
// The package in DIR, whose import path is MODULE, becomes OUT/index.md. Each PACKAGE is a
// subdirectory of DIR, and becomes OUT/PACKAGE.md.
package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/doc"
	"go/doc/comment"
	"go/format"
	"go/parser"
	"go/printer"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "usage: apidoc MODULE DIR OUT [PACKAGE...]")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3], os.Args[4:]); err != nil {
		fmt.Fprintln(os.Stderr, "apidoc:", err)
		os.Exit(1)
	}
}

func run(module, dir, out string, subpackages []string) error {
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	pages := map[string]string{module: "index"}
	for _, name := range subpackages {
		pages[path.Join(module, name)] = name
	}
	for importPath, name := range pages {
		p := &page{fset: token.NewFileSet(), pages: pages}
		if err := p.load(importPath, filepath.Join(dir, strings.TrimPrefix(importPath, module))); err != nil {
			return err
		}
		p.writePackage()
		if p.err != nil {
			return p.err
		}
		if err := os.WriteFile(filepath.Join(out, name+".md"), p.text.Bytes(), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// page is the reference of one package.
type page struct {
	fset  *token.FileSet
	pkg   *doc.Package
	pages map[string]string // page names by import path
	text  bytes.Buffer
	err   error // formatting errors
}

// load parses the package in dir, and its tests for their examples.
func (p *page) load(importPath, dir string) error {
	listed, err := build.ImportDir(dir, 0)
	if err != nil {
		return err
	}
	var files []*ast.File
	for _, name := range slices.Concat(listed.GoFiles, listed.TestGoFiles, listed.XTestGoFiles) {
		file, err := parser.ParseFile(p.fset, filepath.Join(dir, name), nil, parser.ParseComments)
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	p.pkg, err = doc.NewFromFiles(p.fset, files, importPath)
	return err
}

func (p *page) writePackage() {
	fmt.Fprintf(&p.text, "# Package %s\n\n```go\nimport %q\n```\n\n", p.pkg.Name, p.pkg.ImportPath)
	p.writeDoc(p.pkg.Doc, p.pkg.Examples)
	p.writeValues(p.pkg.Consts, p.pkg.Vars)
	p.writeFuncs("##", p.pkg.Funcs)
	for _, t := range p.pkg.Types {
		fmt.Fprintf(&p.text, "%s\n\n## type %s\n\n", anchor(t.Name), t.Name)
		p.writeCode(t.Decl)
		p.writeDoc(t.Doc, t.Examples)
		p.writeValues(t.Consts, t.Vars)
		p.writeFuncs("###", slices.Concat(t.Funcs, t.Methods))
	}
}

func (p *page) writeValues(consts, vars []*doc.Value) {
	for _, v := range slices.Concat(consts, vars) {
		for _, name := range v.Names {
			p.text.WriteString(anchor(name))
		}
		p.text.WriteString("\n\n")
		p.writeCode(v.Decl)
		p.writeDoc(v.Doc, nil)
	}
}

func (p *page) writeFuncs(heading string, funcs []*doc.Func) {
	for _, f := range funcs {
		name := f.Name
		if f.Recv != "" {
			receiver, _, _ := strings.Cut(strings.TrimPrefix(f.Recv, "*"), "[")
			name = receiver + "." + name
		}
		fmt.Fprintf(&p.text, "%s\n\n%s func %s\n\n", anchor(name), heading, name)
		p.writeCode(f.Decl)
		p.writeDoc(f.Doc, f.Examples)
	}
}

// writeDoc writes a comment as HTML, because MkDocs does not understand all escapes in the Markdown
// that go/doc generates.
func (p *page) writeDoc(text string, examples []*doc.Example) {
	html := p.pkg.Printer()
	html.DocLinkURL = p.url
	fmt.Fprintf(&p.text, "<div>\n%s</div>\n\n", html.HTML(p.pkg.Parser().Parse(text)))
	for _, e := range examples {
		p.text.WriteString("Example:\n\n")
		p.writeCode(&printer.CommentedNode{Node: e.Code, Comments: e.Comments})
	}
}

func (p *page) writeCode(node any) {
	p.text.WriteString("```go\n")
	p.err = errors.Join(p.err, format.Node(&p.text, p.fset, node))
	p.text.WriteString("\n```\n\n")
}

// url links to the SDK's own packages within the site, and to all others on pkg.go.dev.
func (p *page) url(link *comment.DocLink) string {
	name, ok := p.pages[link.ImportPath]
	if !ok {
		return link.DefaultURL("https://pkg.go.dev")
	}
	symbol := comment.DocLink{Recv: link.Recv, Name: link.Name}
	return name + ".html" + symbol.DefaultURL("")
}

func anchor(id string) string { return `<a id="` + id + `"></a>` }
