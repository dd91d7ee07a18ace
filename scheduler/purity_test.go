package scheduler

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"farm/internal/testutil/compiled"
	"farm/internal/testutil/tier"
)

// allowedImports are the packages with which all replicas compute the same.
var allowedImports = []string{"bytes", "cmp", "encoding/binary", "errors", "fmt", "iter", "math", "math/bits", "slices", "sort", "strconv", "strings", "farm/internal/chunk", "farm/internal/work/kinds", "farm/internal/work/source", "farm/internal/work/warning/waiting", "farm/internal/work/names", "farm/internal/work/group", "farm/internal/work/warning/caution", "farm/internal/work/resources", "farm/internal/base/text/unicode15", "farm/internal/base/wire", "google.golang.org/protobuf/encoding/protowire"}

// ownPath begins the import paths of this package and those below it.
const ownPath = "farm/scheduler"

// sortedMark is the comment that allows to range over a map, because the code sorts the result.
const sortedMark = "// sorted below"

// maximaMark allows it for a loop that only computes maxima, which do not depend on the order.
const maximaMark = "// only maxima"

// TestPurity checks that the package and those below it are pure functions of the log.
func TestPurity(t *testing.T) {
	tier.Gate(t)
	for _, problem := range parseAll(t).impurities(t) {
		t.Error(problem)
	}
}

// TestPurityFindsAll checks that TestPurity finds each forbidden construct.
func TestPurityFindsAll(t *testing.T) {
	tier.Gate(t)
	got := strings.Join(parse(t, "testdata/impure", func(string) bool { return true }).impurities(t), "\n")
	for _, want := range []string{
		"impure.go:4:2: import of context", "impure.go:5:2: import of math/rand", "impure.go:6:2: import of time",
		"a go statement", "a select", "a channel", "a send", "a receive",
		"impure.go:24:2: range over a map", "impure.go:26:3: range over a map",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("not found: %s", want)
		}
	}
	if n := strings.Count(got, "range over a map"); n != 2 {
		t.Errorf("%d ranges over maps found, want 2", n)
	}
	if t.Failed() {
		t.Log(got)
	}
}

// isSource reports whether a file belongs to the package itself.
func isSource(name string) bool {
	return strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go")
}

var fileSet = token.NewFileSet()

type sources struct {
	set   *token.FileSet
	files []*ast.File
}

func parse(t *testing.T, dir string, want func(name string) bool) *sources {
	t.Helper()
	s := &sources{set: fileSet}
	list, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list {
		if e.IsDir() || !want(e.Name()) {
			continue
		}
		f, err := parser.ParseFile(s.set, filepath.Join(dir, e.Name()), nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		s.files = append(s.files, f)
	}
	if len(s.files) == 0 {
		t.Fatalf("no source in %s", dir)
	}
	return s
}

// parseAll parses this package and those below it.
func parseAll(t *testing.T) *sources {
	t.Helper()
	all := &sources{set: fileSet}
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "testdata" || entry.Name() == "overlay": // only nodes import overlay
			return fs.SkipDir
		case !isSource(path):
			return nil
		}
		f, err := parser.ParseFile(fileSet, path, nil, parser.ParseComments)
		all.files = append(all.files, f)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// check checks the types of the sources, which can be of several packages.
func (s *sources) check(t *testing.T) *types.Info {
	t.Helper()
	c := &checker{
		info:    &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}},
		files:   map[string][]*ast.File{},
		checked: map[string]*types.Package{},
	}
	var imports []string
	for _, file := range s.files {
		path := filepath.ToSlash(filepath.Join(ownPath, filepath.Dir(s.set.File(file.Pos()).Name())))
		c.files[path] = append(c.files[path], file)
		for _, spec := range file.Imports {
			if path := strings.Trim(spec.Path.Value, `"`); !strings.HasPrefix(path, ownPath) {
				imports = append(imports, path)
			}
		}
	}
	c.others = compiled.Importer(t, imports...)
	for path := range c.files {
		if _, err := c.Import(path); err != nil {
			t.Fatal(err)
		}
	}
	return c.info
}

// checker imports the parsed packages from their source, so that all of them share one Info.
type checker struct {
	info    *types.Info
	files   map[string][]*ast.File // by import path
	checked map[string]*types.Package
	others  types.Importer
}

func (c *checker) Import(path string) (_ *types.Package, err error) {
	if c.files[path] == nil {
		return c.others.Import(path)
	}
	if c.checked[path] == nil {
		c.checked[path], err = (&types.Config{Importer: c}).Check(path, fileSet, c.files[path], c.info)
	}
	return c.checked[path], err
}

func (s *sources) impurities(t *testing.T) (found []string) {
	t.Helper()
	info := s.check(t)
	report := func(n ast.Node, what string) {
		p := s.set.Position(n.Pos())
		found = append(found, fmt.Sprintf("%s:%d:%d: %s", p.Filename, p.Line, p.Column, what))
	}
	for _, f := range s.files {
		marked := s.marks(f)
		for _, i := range f.Imports {
			if path, _ := strconv.Unquote(i.Path.Value); !slices.Contains(allowedImports, path) && !strings.HasPrefix(path, ownPath) {
				report(i, "import of "+path)
			}
		}
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				report(n, "a go statement")
			case *ast.SelectStmt:
				report(n, "a select")
			case *ast.ChanType:
				report(n, "a channel")
			case *ast.SendStmt:
				report(n, "a send")
			case *ast.UnaryExpr:
				if n.Op == token.ARROW {
					report(n, "a receive")
				}
			case *ast.RangeStmt:
				if _, isMap := info.Types[n.X].Type.Underlying().(*types.Map); isMap && !marked[s.set.Position(n.Pos()).Line] {
					report(n, "range over a map")
				}
			}
			return true
		})
	}
	return found
}

// marks returns the lines with sortedMark or maximaMark.
func (s *sources) marks(f *ast.File) map[int]bool {
	lines := map[int]bool{}
	for _, g := range f.Comments {
		for _, c := range g.List {
			if strings.HasPrefix(c.Text, sortedMark) || c.Text == maximaMark {
				lines[s.set.Position(c.Pos()).Line] = true
			}
		}
	}
	return lines
}
