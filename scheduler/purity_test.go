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

// partPrefix begins the paths of the packages below this one, which TestPurity checks too.
const partPrefix = "farm/scheduler/internal/"

// sortedMark is the comment that allows to range over a map, because the code sorts the result.
const sortedMark = "// sorted below"

// maximaMark allows it for a loop that only computes maxima, which do not depend on the order.
const maximaMark = "// only maxima"

// TestPurity checks that the package and those below it are pure functions of the log.
func TestPurity(t *testing.T) {
	tier.Gate(t)
	dirs := []string{"."}
	err := filepath.WalkDir("internal", func(path string, _ fs.DirEntry, err error) error {
		if dir := filepath.Dir(path); isSource(path) && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range dirs {
		for _, problem := range parse(t, dir, isSource).impurities(t) {
			t.Errorf("%s/%s", dir, problem)
		}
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

// check checks the types of the sources.
func (s *sources) check(t *testing.T) *types.Info {
	t.Helper()
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}
	var imports []string
	for _, file := range s.files {
		for _, spec := range file.Imports {
			imports = append(imports, strings.Trim(spec.Path.Value, `"`))
		}
	}
	conf := types.Config{Importer: compiled.Importer(t, imports...)}
	if _, err := conf.Check("scheduler", s.set, s.files, info); err != nil {
		t.Fatal(err)
	}
	return info
}

func (s *sources) impurities(t *testing.T) (found []string) {
	t.Helper()
	info := s.check(t)
	report := func(n ast.Node, what string) {
		p := s.set.Position(n.Pos())
		found = append(found, fmt.Sprintf("%s:%d:%d: %s", filepath.Base(p.Filename), p.Line, p.Column, what))
	}
	for _, f := range s.files {
		marked := s.marks(f)
		for _, i := range f.Imports {
			if path, _ := strconv.Unquote(i.Path.Value); !slices.Contains(allowedImports, path) && !strings.HasPrefix(path, partPrefix) {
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
