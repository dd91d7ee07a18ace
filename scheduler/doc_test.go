package scheduler

import (
	"go/ast"
	"go/doc/comment"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The package documentation is the map of the scheduler. These tests compare it with the source.

func TestMapHasEachPartOfState(t *testing.T) {
	var fields []string
	for field := range reflect.TypeFor[State]().Fields() {
		fields = append(fields, field.Name)
	}
	compareWithMap(t, "Parts of the state", fields)
}

func TestMapHasEachPrefixOfFiles(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	var prefixes []string
	for _, name := range files {
		prefix, _, _ := strings.Cut(strings.TrimSuffix(name, ".go"), "_")
		if isSource(name) && prefix != "doc" && !slices.Contains(prefixes, prefix) {
			prefixes = append(prefixes, prefix)
		}
	}
	compareWithMap(t, "Files", prefixes)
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
	for _, name := range namesInMap(t, "Steps, loops and store intervals") {
		if !isDeclared[name] {
			t.Errorf("doc.go names the function %s, which does not exist", name)
		}
	}
}

func TestFilesOfTheMapExist(t *testing.T) {
	for _, name := range regexp.MustCompile(`\b[a-z_/]+\.go\b`).FindAllString(packageComment(t), -1) {
		path := name
		if strings.Contains(name, "/") {
			path = filepath.Join("..", name)
		}
		if _, err := os.Stat(path); err != nil {
			t.Errorf("doc.go names a file that does not exist: %v", err)
		}
	}
}

// compareWithMap checks that the tables in a section of the map have exactly the given names.
func compareWithMap(t *testing.T, heading string, want []string) {
	t.Helper()
	listed := namesInMap(t, heading)
	for _, name := range want {
		if !slices.Contains(listed, name) {
			t.Errorf("add %s to the section %q in doc.go", name, heading)
		}
	}
	for _, name := range listed {
		if !slices.Contains(want, name) {
			t.Errorf("the section %q in doc.go lists %s, which does not exist", heading, name)
		}
	}
}

// namesInMap returns the names in the first column of the tables below a heading.
func namesInMap(t *testing.T, heading string) (names []string) {
	t.Helper()
	var isInSection bool
	for _, block := range new(comment.Parser).Parse(packageComment(t)).Content {
		switch b := block.(type) {
		case *comment.Heading:
			isInSection = b.Text[0] == comment.Plain(heading)
		case *comment.Code:
			if !isInSection {
				continue
			}
			for row := range strings.Lines(b.Text) {
				column, _, _ := strings.Cut(row, "  ")
				names = append(names, strings.Split(column, ", ")...)
			}
		}
	}
	if len(names) == 0 {
		t.Fatalf("doc.go has no table in the section %q", heading)
	}
	return names
}

func packageComment(t *testing.T) string {
	t.Helper()
	return parse(t, ".", func(name string) bool { return name == "doc.go" }).files[0].Doc.Text()
}
