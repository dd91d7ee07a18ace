package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// source is what the test files of a package declare. It follows names without their types, so a
// selector counts as a use of every method of the test files with that name.
type source struct {
	pkg   string                  // import path
	tests []string                // names of the tests, examples and fuzz targets
	files map[string]string       // base name of the file of each test
	decls map[string]*declaration // by name; the name of a method begins with a period
}

// declaration is a function, a variable, or all methods with one name.
type declaration struct {
	directive string   // such as "long" for the comment //farm:long
	uses      []string // keys of source.decls, and names such as "os/exec.Command"
}

// goCommand is the name of a use of the go command.
const goCommand = "go command"

var (
	testName      = regexp.MustCompile(`^(Test|Fuzz|Example)($|[^a-z])`)
	directiveLine = regexp.MustCompile(`^//farm:(\w+)`)
)

// readSource parses the test files of a package.
func readSource(pkg string, files []string) (*source, error) {
	s := &source{pkg: pkg, files: map[string]string{}, decls: map[string]*declaration{}}
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			return nil, err
		}
		s.addFile(filepath.Base(name), file)
	}
	return s, nil
}

func (s *source) addFile(base string, file *ast.File) {
	imports := importNames(file)
	for _, decl := range file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			name := decl.Name.Name
			if decl.Recv != nil {
				name = "." + name
			}
			if testName.MatchString(name) && name != "TestMain" {
				s.tests = append(s.tests, name)
				s.files[name] = base
			}
			s.add(name, decl.Doc, usesOf(decl, file, imports))
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				if variables, ok := spec.(*ast.ValueSpec); ok {
					for _, name := range variables.Names {
						s.add(name.Name, decl.Doc, usesOf(variables, file, imports))
					}
				}
			}
		}
	}
}

func (s *source) add(name string, doc *ast.CommentGroup, uses []string) {
	d := s.decls[name]
	if d == nil {
		d = &declaration{}
		s.decls[name] = d
	}
	d.uses = append(d.uses, uses...)
	if doc == nil {
		return
	}
	for _, comment := range doc.List {
		if match := directiveLine.FindStringSubmatch(comment.Text); match != nil {
			d.directive = match[1]
		}
	}
}

// importNames returns the import paths of a file by the names of their packages.
func importNames(file *ast.File) map[string]string {
	imports := map[string]string{}
	for _, spec := range file.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
		name := path.Base(imported)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imports[name] = imported
	}
	return imports
}

// usesOf returns the names that a declaration uses, except its local variables.
func usesOf(decl ast.Node, file *ast.File, imports map[string]string) []string {
	var uses []string
	var visit func(ast.Node) bool
	visit = func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.CallExpr:
			if runsGo(node) {
				uses = append(uses, goCommand)
			}
		case *ast.SelectorExpr:
			if x, ok := node.X.(*ast.Ident); ok && imports[x.Name] != "" && !isLocal(x, file) {
				uses = append(uses, imports[x.Name]+"."+node.Sel.Name)
				return false
			}
			uses = append(uses, "."+node.Sel.Name)
			ast.Inspect(node.X, visit)
			return false
		case *ast.Ident:
			if !isLocal(node, file) {
				uses = append(uses, node.Name)
			}
		}
		return true
	}
	ast.Inspect(decl, visit)
	return uses
}

// isLocal reports whether a function or a struct declares the name.
// The parser's resolution is exact for local names, and needs no compiled packages.
func isLocal(name *ast.Ident, file *ast.File) bool {
	return name.Obj != nil && name.Obj != file.Scope.Lookup(name.Name)
}

// runsGo reports whether a call is like exec.Command("go", ...).
func runsGo(call *ast.CallExpr) bool {
	function, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || !strings.HasPrefix(function.Sel.Name, "Command") {
		return false
	}
	for _, arg := range call.Args {
		if literal, ok := arg.(*ast.BasicLit); ok {
			return literal.Value == `"go"`
		}
	}
	return false
}

// reach returns all names that a test uses, directly or through declarations of the test files. Other
// names of the package itself appear with its import path.
func (s *source) reach(test string) map[string]bool {
	reached := map[string]bool{}
	var visit func(name string)
	visit = func(name string) {
		if reached[name] {
			return
		}
		reached[name] = true
		d := s.decls[name]
		if d == nil {
			reached[s.pkg+"."+name] = true
			return
		}
		for _, used := range d.uses {
			visit(used)
		}
	}
	visit(test)
	return reached
}
