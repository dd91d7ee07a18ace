package scheduler

import (
	"go/ast"
	"go/doc/comment"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The package documentation is the map of the scheduler. These tests compare it with the source.

// TestLayersImportOnlyDownwards checks the imports against the picture of the layers.
func TestLayersImportOnlyDownwards(t *testing.T) {
	layers := firstColumn(packageComment(t)) // from the top
	exists := map[string]bool{}
	for _, f := range parseAll(t).files {
		name := f.Name.Name
		exists[name] = true
		for _, imported := range f.Imports {
			target, _ := strconv.Unquote(imported.Path.Value) // the parser has checked the literal
			isAbove := slices.Index(layers, path.Base(target)) <= slices.Index(layers, name)
			if strings.HasPrefix(target, ownPath) && isAbove {
				t.Errorf("%s: doc.go does not show %s below %s", fileSet.Position(imported.Pos()), target, name)
			}
		}
	}
	for _, name := range layers {
		if !exists[name] {
			t.Errorf("doc.go shows the layer %s, which does not exist", name)
		}
	}
}

// TestWaysReadFromTopToBottom checks that a file declares the functions of its opening table, in
// the order of that table.
func TestWaysReadFromTopToBottom(t *testing.T) {
	for _, name := range []string{"apply.go", "submit.go", "assign.go", "report.go"} {
		f := parseFile(t, name)
		way := firstColumn(f.Comments[0].Text())
		var declared []string
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && slices.Contains(way, fn.Name.Name) {
				declared = append(declared, fn.Name.Name)
			}
		}
		if len(way) == 0 || !slices.Equal(way, declared) {
			t.Errorf("the table in %s has %v, but the file declares %v", name, way, declared)
		}
	}
}

func TestWayOfARoundHasOnlyFunctions(t *testing.T) {
	isDeclared := map[string]bool{}
	for _, f := range parse(t, ".", isSource).files {
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok {
				isDeclared[fn.Name.Name] = true
			}
		}
	}
	way := tables(parseFile(t, "round.go").Comments[0].Text())[0]
	for _, name := range regexp.MustCompile(`\b[a-z]+[A-Z]\w*`).FindAllString(way, -1) {
		if !isDeclared[name] {
			t.Errorf("the table in round.go names the function %s, which does not exist", name)
		}
	}
}

func TestFilesOfTheMapExist(t *testing.T) {
	for _, name := range regexp.MustCompile(`\b[a-z_/]+\.(go|md)\b`).FindAllString(packageComment(t), -1) {
		if strings.Contains(name, "/") {
			name = filepath.Join("..", name)
		}
		if _, err := os.Stat(name); err != nil {
			t.Errorf("doc.go names a file that does not exist: %v", err)
		}
	}
}

// firstColumn returns the names with which the rows of the tables in a comment begin.
func firstColumn(text string) []string {
	return regexp.MustCompile(`(?m)^\w+`).FindAllString(strings.Join(tables(text), ""), -1)
}

// tables returns the indented blocks of a comment.
func tables(text string) (list []string) {
	for _, block := range new(comment.Parser).Parse(text).Content {
		if table, ok := block.(*comment.Code); ok {
			list = append(list, table.Text)
		}
	}
	return list
}

func packageComment(t *testing.T) string {
	t.Helper()
	return parseFile(t, "doc.go").Doc.Text()
}

func parseFile(t *testing.T, name string) *ast.File {
	t.Helper()
	return parse(t, ".", func(other string) bool { return other == name }).files[0]
}
