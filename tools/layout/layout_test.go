package layout

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	module       = "farm"
	seedsPackage = "internal/testutil/seeds"
)

// fits reports whether a pattern of the tables matches a package.
func fits(pattern, pkg string) bool {
	switch {
	case pattern == "...":
		return true
	case strings.HasSuffix(pattern, "/..."):
		root := strings.TrimSuffix(pattern, "/...")
		return pkg == root || strings.HasPrefix(pkg, root+"/")
	}
	return pattern == pkg
}

func fitsAny(patterns []string, pkg string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return fits(p, pkg) })
}

// imports maps the import paths of one package to a file that contains the import.
type imports struct {
	code, tests map[string]string
}

func TestImportsRunOneWay(t *testing.T) {
	for _, v := range violations(load(t)) {
		t.Error(v)
	}
}

func TestGeneratedCasesHaveFixedSeeds(t *testing.T) {
	for _, pkg := range load(t) {
		if file := pkg.tests["pgregory.net/rapid"]; file != "" && pkg.tests[module+"/"+seedsPackage] == "" {
			t.Errorf("%s uses rapid, which draws a new seed in each run: import %s/%s too", file, module, seedsPackage)
		}
	}
}

// violations returns the violations of the tables in a stable order.
func violations(pkgs map[string]imports) []string {
	var out []string
	for _, pkg := range slices.Sorted(maps.Keys(pkgs)) {
		if folder, _ := placeOf(pkg); folder == "" {
			out = append(out, fmt.Sprintf("package %s has no place in the table", pkg))
			continue
		}
		out = append(out, checkFiles(pkg, pkgs[pkg].code, false)...)
		out = append(out, checkFiles(pkg, pkgs[pkg].tests, true)...)
	}
	return slices.Concat(out, impurities(pkgs), engineLinks(pkgs))
}

// placeOf returns the folder in the table to which a package belongs, and the index of its layer.
// The folder is empty if the package has no place.
func placeOf(pkg string) (folder string, layer int) {
	for i, folders := range layers {
		for _, f := range folders {
			if fits(f+"/...", pkg) && len(f) > len(folder) {
				folder, layer = f, i
			}
		}
	}
	return folder, layer
}

// ownPackage returns the folder of an imported package, and whether it is in this module.
func ownPackage(imp string) (string, bool) {
	if imp == module {
		return ".", true
	}
	return strings.CutPrefix(imp, module+"/")
}

// isStandard reports whether an import path is in the standard library.
func isStandard(imp string) bool {
	first, _, _ := strings.Cut(imp, "/")
	return !fits(module+"/...", imp) && !strings.Contains(first, ".")
}

func checkFiles(pkg string, files map[string]string, isTest bool) []string {
	var out []string
	for _, imp := range slices.Sorted(maps.Keys(files)) {
		why := ""
		if own, isOwn := ownPackage(imp); isOwn && !isTest {
			why = layerRefusal(pkg, own)
		} else if !isOwn && !isStandard(imp) {
			why = moduleRefusal(pkg, imp, isTest)
		}
		if why != "" {
			out = append(out, fmt.Sprintf("%s: %s imports %s: %s", files[imp], pkg, imp, why))
		}
	}
	return out
}

// layerRefusal returns the reason why a package must not import another one of farm, or "" if it
// can.
func layerRefusal(pkg, imported string) string {
	from, fromLayer := placeOf(pkg)
	to, toLayer := placeOf(imported)
	if from == to || fromLayer < toLayer {
		return ""
	}
	return fmt.Sprintf("%s is not in a layer below %s", to, from)
}

// moduleRefusal returns the reason why a package must not import one of another module, or "" if it
// can.
func moduleRefusal(pkg, imp string, isTest bool) string {
	within := func(mod string) bool { return fits(mod+"/...", imp) }
	if (isTest || fitsAny(testers, pkg)) && slices.ContainsFunc(testOnly, within) {
		return ""
	}
	for mod, users := range outside {
		if within(mod) {
			if fitsAny(users, pkg) {
				return ""
			}
			return fmt.Sprintf("that module is for %q", users)
		}
	}
	return "that module has no line in the table, or is for other kinds of files"
}

// walkLinks calls visit for each import of a package and of all packages of farm that it links.
// The way lists the packages from the first to the importing one.
func walkLinks(pkgs map[string]imports, first string, visit func(imp, way string)) {
	seen := map[string]bool{}
	var walk func(pkg, way string)
	walk = func(pkg, way string) {
		seen[pkg] = true
		for _, imp := range slices.Sorted(maps.Keys(pkgs[pkg].code)) {
			visit(imp, way)
			if own, isOwn := ownPackage(imp); isOwn && !seen[own] {
				walk(own, way+" → "+own)
			}
		}
	}
	walk(first, first)
}

// impurities returns the imports through which the scheduler could depend on more than its input.
func impurities(pkgs map[string]imports) []string {
	var out []string
	walkLinks(pkgs, "scheduler", func(imp, way string) {
		if _, isOwn := ownPackage(imp); !isOwn && !slices.Contains(pure, imp) {
			out = append(out, fmt.Sprintf("scheduler must stay a pure function of its input, but links %s: %s", imp, way))
		}
	})
	return out
}

// engineLinks returns the violations of engineFree and notInTasks, including indirect imports.
func engineLinks(pkgs map[string]imports) []string {
	var out []string
	for _, from := range engineFree {
		walkLinks(pkgs, from, func(imp, way string) {
			if strings.HasPrefix(imp, engineModule) || (from == "tasks" && fitsAny(notInTasks, imp)) {
				out = append(out, fmt.Sprintf("%s links %s: %s", from, imp, way))
			}
		})
	}
	return out
}

// load returns the imports of all Go files of the module. It ignores build constraints.
func load(t *testing.T) map[string]imports {
	t.Helper()
	root := moduleRoot(t)
	pkgs := map[string]imports{}
	err := filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir():
			if file != root && skip(file, d.Name()) {
				return fs.SkipDir
			}
			return nil
		case !strings.HasSuffix(file, ".go"):
			return nil
		}
		return readImports(pkgs, root, file)
	})
	if err != nil {
		t.Fatal(err)
	}
	return pkgs
}

// skip reports whether the go command ignores a folder in this module.
func skip(dir, name string) bool {
	if name == "testdata" || strings.HasPrefix(name, ".") || strings.HasPrefix(name, "_") {
		return true
	}
	_, err := os.Stat(filepath.Join(dir, "go.mod"))
	return err == nil
}

func readImports(pkgs map[string]imports, root, file string) error {
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
	if err != nil {
		return err
	}
	rel, err := filepath.Rel(root, file)
	if err != nil {
		return err
	}
	rel = filepath.ToSlash(rel)
	pkg := path.Dir(rel)
	if _, ok := pkgs[pkg]; !ok {
		pkgs[pkg] = imports{code: map[string]string{}, tests: map[string]string{}}
	}
	into := pkgs[pkg].code
	if strings.HasSuffix(rel, "_test.go") {
		into = pkgs[pkg].tests
	}
	for _, spec := range f.Imports {
		imp, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return err
		}
		into[imp] = rel
	}
	return nil
}

func moduleRoot(t *testing.T) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		up := filepath.Dir(dir)
		if up == dir {
			t.Fatal("no go.mod above this test")
		}
		dir = up
	}
}

// Each of these imports must be a violation.
func TestViolationsAreSeen(t *testing.T) {
	for _, c := range []struct{ pkg, imp, want string }{
		{"scheduler", "time", "must stay a pure function"},
		{"scheduler", "farm/internal/testutil/tier", "is not in a layer below"},
		{"scheduler", "farm/fsm", "is not in a layer below"},
		{"fsm", "farm/replica", "is not in a layer below"},
		{"tasks", "farm/scheduler", "is not in a layer below"},
		{"tasks", "farm/tasks/taskstest", "is not in a layer below"},
		{"tasks", "farm/internal/worker", "is not in a layer below"},
		{"internal/agent", "farm/internal/sandbox", "is not in a layer below"},
		{"internal/agent", "farm/tasks", "is not in a layer below"},
		{"internal/base/cron", "farm/internal/work/kinds", "is not in a layer below"},
		{"internal/work/kinds", "farm", "is not in a layer below"},
		{"cmd/farm/internal/jupyter", "farm/cmd/farm/internal/cli/connect", "is not in a layer below"},
		{"cmd/farm/internal/httpapi", "farm/replica", "is not in a layer below"},
		{"internal/extra", "fmt", "has no place in the table"},
		{"extra", "fmt", "has no place in the table"},
		{"tasks", "farm/internal/engine/cell", "tasks links farm/internal/engine/cell"},
		{"tasks", "farm/internal/sandbox", "tasks links farm/internal/sandbox"},
		{"internal/value", "github.com/traefik/yaegi/interp", "internal/value links github.com/traefik/yaegi/interp"},
		{"cmd/farm/internal/view/datafile", "github.com/urfave/cli/v2", "that module is for"},
		{"internal/worker", "github.com/traefik/yaegi/interp", "that module is for"},
		{"tasks", "github.com/hashicorp/raft", "that module is for"},
		{"replica", "example.com/new", "has no line in the table"},
		{"fsm", "pgregory.net/rapid", "has no line in the table"},
	} {
		got := violations(map[string]imports{c.pkg: {code: map[string]string{c.imp: "x.go"}}})
		if len(got) == 0 || !strings.Contains(strings.Join(got, "\n"), c.want) {
			t.Errorf("%s importing %s: got %q, want %q", c.pkg, c.imp, got, c.want)
		}
	}
}

// An indirect import of an engine or of the clock is a violation too.
func TestLinksAreSeenFromAfar(t *testing.T) {
	got := violations(map[string]imports{
		"internal/namespace":    {code: map[string]string{"farm/internal/engine/yaegi": "a.go"}},
		"internal/engine/yaegi": {code: map[string]string{"github.com/traefik/yaegi/interp": "b.go"}},
		"scheduler":             {code: map[string]string{"farm/scheduler/part": "c.go"}},
		"scheduler/part":        {code: map[string]string{"time": "d.go"}},
	})
	want := []string{
		"scheduler must stay a pure function of its input, but links time: scheduler → scheduler/part",
		"internal/namespace links github.com/traefik/yaegi/interp: internal/namespace → internal/engine/yaegi",
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want only %q", got, want)
	}
}

func TestFoldersOfTheLayersExist(t *testing.T) {
	for _, folder := range slices.Concat(layers...) {
		if _, err := os.Stat(filepath.Join(moduleRoot(t), folder)); err != nil {
			t.Error(err)
		}
	}
}
