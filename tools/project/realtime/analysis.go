package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/doc"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// analysis finds the paths from a test to a source of real time that do not enter a synctest bubble.
//
// It follows references, not calls, so a function counts as soon as reachable code names it. In
//
//	func inBubble(t *testing.T, f func()) { synctest.Test(t, func(*testing.T) { f() }) }
//	func TestA(t *testing.T)              { inBubble(t, func() { time.Sleep(time.Second) }) }
//
// the parameter f is used only inside the bubble. The functions that are passed for it are therefore skipped,
// and TestA is not a real-time test. In a test that starts a bubble, the functions that are stored in a composite
// literal or returned, as in a table of cases, are also assumed to run inside it.
type analysis struct {
	*loader
	code      map[types.Object][]ast.Node // what becomes reachable with a function, variable or type
	functions map[types.Object]function   // declared functions, and local variables that name a literal
	named     map[ast.Node]bool           // the literals of those variables
	stored    map[ast.Node]bool           // functions in composite literals and return statements
	inBubble  map[types.Object]bool       // for each parameter seen so far, whether only bubbles use it
}

type function struct {
	signature *ast.FuncType
	body      *ast.BlockStmt
}

var testName = regexp.MustCompile(`^(Test|Fuzz)($|\P{Ll})`)

// realTimeTests maps the list entry of each real-time test in dirs to the references that make it one.
func realTimeTests(root string, dirs []string) (map[string]string, error) {
	a := analysis{loader: newLoader(root), code: map[types.Object][]ast.Node{}, functions: map[types.Object]function{},
		named: map[ast.Node]bool{}, stored: map[ast.Node]bool{}, inBubble: map[types.Object]bool{}}
	files := map[string][]*ast.File{}
	for _, dir := range dirs {
		files[dir] = a.tests(dir)
	}
	for _, file := range a.followed {
		a.index(file)
	}
	found, others := map[string]string{}, map[string]string{}
	for dir, files := range files {
		tests, setup := testsIn(files)
		for _, test := range tests {
			code := append([]ast.Node{test.Body}, setup...)
			var ignored map[ast.Node]bool
			if a.search(code, a.bubble, nil, map[types.Object]bool{}) != nil {
				ignored = a.stored
			}
			if path := a.search(code, a.source, ignored, map[types.Object]bool{}); path != nil {
				found[dir+" "+test.Name.Name] = strings.Join(path, " > ")
			} else {
				others[test.Name.Name] = dir
			}
		}
	}
	// The -skip flag of `go test` applies to all packages.
	for entry := range found {
		if _, name, _ := strings.Cut(entry, " "); others[name] != "" {
			a.err = errors.Join(a.err, fmt.Errorf("%s uses real time, so `make test` would also skip %s in %s: rename one of them", entry, name, others[name]))
		}
	}
	return found, errors.Join(a.err, a.checkSources())
}

// testsIn returns the functions that `go test` runs, and the statements of TestMain that apply to all of them.
// TestMain's branches are left out, because they are the roles of child processes.
func testsIn(files []*ast.File) (tests []*ast.FuncDecl, setup []ast.Node) {
	examples := map[string]bool{}
	for _, example := range doc.Examples(files...) {
		examples["Example"+example.Name] = example.Output != "" || example.EmptyOutput
	}
	for _, file := range files {
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			switch {
			case !ok || f.Recv != nil:
			case f.Name.Name == "TestMain":
				for _, statement := range f.Body.List {
					switch statement.(type) {
					case *ast.IfStmt, *ast.SwitchStmt:
					default:
						setup = append(setup, statement)
					}
				}
			case testName.MatchString(f.Name.Name) || examples[f.Name.Name]:
				tests = append(tests, f)
			}
		}
	}
	return tests, setup
}

// index records the code that belongs to each function and variable of a file.
func (a *analysis) index(file *ast.File) {
	for _, decl := range file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			if object := a.info.Defs[decl.Name]; object != nil && decl.Body != nil {
				a.indexFunction(object, decl)
			}
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				if spec, ok := spec.(*ast.ValueSpec); ok {
					for i, name := range spec.Names {
						if object := a.info.Defs[name]; object != nil && len(spec.Values) > 0 {
							a.code[object] = append(a.code[object], spec.Values[min(i, len(spec.Values)-1)])
						}
					}
				}
			}
		}
	}
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.AssignStmt:
			if node.Tok == token.DEFINE && len(node.Lhs) == len(node.Rhs) {
				for i, name := range node.Lhs {
					a.indexLocal(name, node.Rhs[i])
				}
			}
		case *ast.CompositeLit:
			a.indexStored(node.Elts)
		case *ast.ReturnStmt:
			a.indexStored(node.Results)
		}
	}
}

func (a *analysis) indexFunction(object types.Object, decl *ast.FuncDecl) {
	a.code[object] = []ast.Node{decl.Body}
	a.functions[object] = function{decl.Type, decl.Body}
	// The product calls the exported methods of a fake through an interface, so they come with its type.
	if decl.Recv != nil && decl.Name.IsExported() && strings.HasSuffix(a.fset.File(decl.Pos()).Name(), "_test.go") {
		for node := range ast.Preorder(decl.Recv.List[0].Type) {
			if name, ok := node.(*ast.Ident); ok && a.info.Uses[name] != nil {
				a.code[a.info.Uses[name]] = append(a.code[a.info.Uses[name]], decl.Name)
			}
		}
	}
}

// indexLocal treats a closure that has a name like a declared function.
func (a *analysis) indexLocal(target, value ast.Expr) {
	name, _ := target.(*ast.Ident)
	if literal, ok := value.(*ast.FuncLit); ok && a.info.Defs[name] != nil {
		a.code[a.info.Defs[name]] = []ast.Node{literal.Body}
		a.functions[a.info.Defs[name]] = function{literal.Type, literal.Body}
		a.named[literal] = true
	}
}

func (a *analysis) indexStored(values []ast.Expr) {
	for _, value := range values {
		if pair, ok := value.(*ast.KeyValueExpr); ok {
			value = pair.Value
		}
		_, isLiteral := value.(*ast.FuncLit)
		if _, isDeclared := a.object(value).(*types.Func); isLiteral || isDeclared {
			a.stored[value] = true
		}
	}
}

// search returns a chain of names from nodes to a reference for which match returns a name, or nil.
func (a *analysis) search(nodes []ast.Node, match func(ast.Expr) string, ignored map[ast.Node]bool, seen map[types.Object]bool) (path []string) {
	for _, node := range nodes {
		a.walk(node, ignored, func(reference ast.Expr) {
			if path != nil {
				return
			}
			if name := match(reference); name != "" {
				path = []string{name}
			} else if object := a.object(reference); len(a.code[object]) > 0 && !seen[object] {
				seen[object] = true
				if rest := a.search(a.code[object], match, ignored, seen); rest != nil {
					path = append([]string{object.Name()}, rest...)
				}
			}
		})
	}
	return path
}

// walk visits the identifiers and selectors in root that are evaluated outside of a bubble.
func (a *analysis) walk(root ast.Node, ignored map[ast.Node]bool, visit func(ast.Expr)) {
	skipped := map[ast.Node]bool{}
	ast.Inspect(root, func(node ast.Node) bool {
		if skipped[node] || ignored[node] || a.named[node] {
			return false
		}
		switch node := node.(type) {
		case *ast.CallExpr:
			for i, argument := range node.Args {
				if a.runsInBubble(node.Fun, i) {
					skipFunctions(argument, skipped)
				}
			}
		case *ast.FuncType:
			return false
		case *ast.SelectorExpr:
			visit(node)
			skipped[node.Sel] = true
		case *ast.Ident:
			visit(node)
		}
		return true
	})
}

// skipFunctions marks the parts of an argument that may be functions. The calls in it happen before the bubble starts.
func skipFunctions(argument ast.Expr, skipped map[ast.Node]bool) {
	switch argument := argument.(type) {
	case *ast.FuncLit, *ast.Ident, *ast.SelectorExpr:
		skipped[argument] = true
	case *ast.CallExpr:
		for _, inner := range argument.Args {
			skipFunctions(inner, skipped)
		}
	}
}

// runsInBubble reports whether callee uses its argument i only inside a bubble.
func (a *analysis) runsInBubble(callee ast.Expr, i int) bool {
	if a.bubble(callee) != "" {
		return i == 1
	}
	f, ok := a.functions[a.object(callee)]
	if !ok {
		return false
	}
	var names []*ast.Ident
	for _, field := range f.signature.Params.List {
		names = append(names, field.Names...)
	}
	if len(names) == 0 {
		return false
	}
	parameter := a.info.Defs[names[min(i, len(names)-1)]]
	if known, ok := a.inBubble[parameter]; ok || parameter == nil {
		return known
	}
	a.inBubble[parameter] = false // ends a recursion
	isParameter := func(reference ast.Expr) string {
		if a.object(reference) == parameter {
			return parameter.Name()
		}
		return ""
	}
	a.inBubble[parameter] = a.search([]ast.Node{f.body}, isParameter, nil, map[types.Object]bool{}) == nil
	return a.inBubble[parameter]
}

// bubble returns the name of synctest.Test if reference denotes it, or "".
func (a *analysis) bubble(reference ast.Expr) string {
	if pkg, name := a.qualified(reference); pkg == "testing/synctest" && name == "Test" {
		return name
	}
	return ""
}

// source returns the name of the source of real time that reference denotes, or "".
func (a *analysis) source(reference ast.Expr) string {
	if pkg, name := a.qualified(reference); slices.Contains(sources[pkg], name) {
		return pkg[strings.LastIndex(pkg, "/")+1:] + "." + name
	}
	selector, ok := reference.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	method := selector.Sel.Name
	if slices.Contains(deadlineMethods, method) {
		return method
	}
	if call, ok := selector.X.(*ast.CallExpr); ok && slices.Contains([]string{"After", "Before", "Sub"}, method) {
		if pkg, name := a.qualified(call.Fun); pkg == "time" && name == "Now" {
			return "time.Now()." + method
		}
	}
	return ""
}

// qualified returns the import path and name of a package's member. A method is named Type.Method.
func (a *analysis) qualified(reference ast.Expr) (pkg, name string) {
	if selector, ok := reference.(*ast.SelectorExpr); ok {
		if imported, ok := a.object(selector.X).(*types.PkgName); ok {
			return imported.Imported().Path(), selector.Sel.Name
		}
	}
	f, ok := a.object(reference).(*types.Func)
	if !ok || f.Pkg() == nil {
		return "", ""
	}
	if receiver := f.Signature().Recv(); receiver != nil {
		typeName := types.TypeString(receiver.Type(), func(*types.Package) string { return "" })
		return f.Pkg().Path(), strings.TrimPrefix(typeName, "*") + "." + f.Name()
	}
	return f.Pkg().Path(), f.Name()
}

// object returns what an expression names, or nil.
func (a *analysis) object(expr ast.Expr) types.Object {
	switch expr := expr.(type) {
	case *ast.Ident:
		if f, ok := a.info.ObjectOf(expr).(*types.Func); ok {
			return f.Origin()
		}
		return a.info.Uses[expr]
	case *ast.SelectorExpr:
		return a.object(expr.Sel)
	case *ast.IndexExpr:
		return a.object(expr.X)
	}
	return nil
}

// checkSources fails if sources names a function that a loaded package of the repository does not have.
func (a *analysis) checkSources() (err error) {
	for importPath, names := range sources {
		pkg := a.packages[importPath]
		if pkg == nil || !strings.HasPrefix(importPath, repository) {
			continue
		}
		for _, name := range names {
			member, method, isMethod := strings.Cut(name, ".")
			object := pkg.Scope().Lookup(member)
			if object != nil && isMethod {
				object, _, _ = types.LookupFieldOrMethod(object.Type(), true, pkg, method)
			}
			if object == nil {
				err = errors.Join(err, fmt.Errorf("sources.go names %s.%s, which does not exist", importPath, name))
			}
		}
	}
	return err
}
