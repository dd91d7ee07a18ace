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
	seedsPackage = "internal/dev/seeds"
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
	all := slices.Concat(groups, places)
	for _, pkg := range slices.Sorted(maps.Keys(pkgs)) {
		i := slices.IndexFunc(all, func(p place) bool { return fits(p.pkg, pkg) })
		if i < 0 {
			out = append(out, fmt.Sprintf("package %s has no place in the table", pkg))
			continue
		}
		p := all[i]
		out = append(out, upwardImports(pkg, pkgs[pkg].code)...)
		out = append(out, checkFiles(pkg, pkgs[pkg].code, p.uses, false)...)
		out = append(out, checkFiles(pkg, pkgs[pkg].tests, slices.Concat(p.uses, p.tests, []string{"internal/dev/..."}), true)...)
	}
	return append(out, engineLinks(pkgs)...)
}

// floorOf returns the index of a package's floor, or -1 if it has none.
func floorOf(pkg string) int {
	below, isInternal := strings.CutPrefix(pkg, "internal/")
	if !isInternal {
		return -1
	}
	folder, _, _ := strings.Cut(below, "/")
	return slices.IndexFunc(floors, func(folders []string) bool { return slices.Contains(folders, folder) })
}

// upwardImports returns the violations of floors. The tools in internal/dev stand beside the floors.
func upwardImports(pkg string, files map[string]string) []string {
	if !fits("internal/...", pkg) || fits("internal/dev/...", pkg) {
		return nil
	}
	floor := floorOf(pkg)
	if floor < 0 {
		return []string{fmt.Sprintf("package %s is on no floor", pkg)}
	}
	var out []string
	for _, imp := range slices.Sorted(maps.Keys(files)) {
		own, isOwn := strings.CutPrefix(imp, module+"/")
		switch {
		case !isOwn:
		case floorOf(own) > floor:
			out = append(out, fmt.Sprintf("%s: %s imports %s from a higher floor", files[imp], pkg, imp))
		case own == "tasks":
			out = append(out, fmt.Sprintf("%s: %s imports %s, which stands above all floors", files[imp], pkg, imp))
		}
	}
	return out
}

func checkFiles(pkg string, files map[string]string, uses []string, test bool) []string {
	var out []string
	for _, imp := range slices.Sorted(maps.Keys(files)) {
		if why := refusal(pkg, imp, uses, test); why != "" {
			out = append(out, fmt.Sprintf("%s: %s imports %s: %s", files[imp], pkg, imp, why))
		}
	}
	return out
}

// refusal returns the reason why pkg must not import imp, or "" if it can.
func refusal(pkg, imp string, uses []string, test bool) string {
	if imp == module { // cells and programs lie in many folders
		return ""
	}
	if fits(front+"...", pkg) && fits("github.com/urfave/cli/...", imp) {
		return "the interfaces know nothing of flags"
	}
	if own, ok := strings.CutPrefix(imp, module+"/"); ok {
		if own != pkg && !fitsAny(uses, own) {
			return fmt.Sprintf("it may import of farm only %q", uses)
		}
		return ""
	}
	if !strings.Contains(strings.SplitN(imp, "/", 2)[0], ".") {
		if !test && (fits("scheduler/...", pkg) || pkg == "internal/wire" || pkg == "internal/chunk" || pkg == "internal/work/kinds" || pkg == "internal/resources") && !slices.Contains(pure, imp) {
			return "it must stay a pure function of its input"
		}
		return ""
	}
	within := func(mod string) bool { return imp == mod || strings.HasPrefix(imp, mod+"/") }
	if (test || fits("chaos/...", pkg) || pkg == seedsPackage) && slices.ContainsFunc(testOnly, within) {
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

// engineLinks returns the violations of engineFree, including indirect imports.
func engineLinks(pkgs map[string]imports) []string {
	var out []string
	for _, from := range engineFree {
		seen := map[string]bool{}
		var visit func(pkg string, way []string)
		visit = func(pkg string, way []string) {
			if seen[pkg] {
				return
			}
			seen[pkg] = true
			for _, imp := range slices.Sorted(maps.Keys(pkgs[pkg].code)) {
				if strings.HasPrefix(imp, engineModule) || (from == "tasks" && fitsAny(notInTasks, imp)) {
					out = append(out, fmt.Sprintf("%s links %s: %s", from, imp, strings.Join(way, " → ")))
				}
				if own, ok := strings.CutPrefix(imp, module+"/"); ok {
					visit(own, append(slices.Clone(way), own))
				}
			}
		}
		visit(from, []string{from})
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
		{"scheduler/internal/placement", "time", "must stay a pure function"},
		{"scheduler", "farm/fsm", "may import of farm only"},
		{"fsm", "farm/replica", "may import of farm only"},
		{"fsm", "farm/localfarm", "may import of farm only"},
		{"tasks", "farm/scheduler", "may import of farm only"},
		{"tasks", "farm/namespace", "may import of farm only"},
		{"tasks", "farm/internal/run/sandbox", "may import of farm only"},
		{"tasks", "farm/internal/dev/released", "may import of farm only"},
		{"replica", "farm/internal/run/agent", "may import of farm only"},
		{"internal/base/sys/clock", "farm/internal/work/kinds", "may import of farm only"},
		{"internal/run/agent", "farm/internal/run/sandbox", "may import of farm only"},
		{"internal/work/kinds", "farm/internal/command/argv", "from a higher floor"},
		{"internal/command/argv", "farm/internal/chunk", "from a higher floor"},
		{"internal/run/agent", "farm/tasks", "above all floors"},
		{"internal/extra", "fmt", "has no place in the table"},
		{"tasks", "farm/engine/cell", "tasks links farm/engine/cell"},
		{"engine/cell", "farm/worker", "may import of farm only"},
		{"worker", "farm/replica", "may import of farm only"},
		{"api", "farm/tasks", "may import of farm only"},
		{"chaos", "farm/fsm", "may import of farm only"},
		{"replica", "farm/cmd/farm", "may import of farm only"},
		{"cmd/farm/internal/front/jupyter", "farm/cmd/farm/internal/connect", "may import of farm only"},
		{"cmd/farm/internal/front/datafile", "github.com/urfave/cli/v2", "know nothing of flags"},
		{"tasks", "farm/internal/tables/tablefile", "may import of farm only"},
		{"worker", "github.com/traefik/yaegi/interp", "that module is for"},
		{"tasks", "github.com/hashicorp/raft", "that module is for"},
		{"replica", "example.com/new", "has no line in the table"},
		{"fsm", "pgregory.net/rapid", "has no line in the table"},
		{"extra", "fmt", "has no place in the table"},
		{"namespace/value", "github.com/traefik/yaegi/interp", "namespace/value links github.com/traefik/yaegi/interp"},
	} {
		got := violations(map[string]imports{c.pkg: {code: map[string]string{c.imp: "x.go"}}})
		if len(got) == 0 || !strings.Contains(strings.Join(got, "\n"), c.want) {
			t.Errorf("%s importing %s: got %q, want %q", c.pkg, c.imp, got, c.want)
		}
	}
}

// An indirect import of an engine is a violation too.
func TestEngineIsSeenFromAfar(t *testing.T) {
	got := violations(map[string]imports{
		"namespace":    {code: map[string]string{"farm/engine/yaegi": "a.go"}},
		"engine/yaegi": {code: map[string]string{"github.com/traefik/yaegi/interp": "b.go"}},
	})
	want := "namespace links github.com/traefik/yaegi/interp: namespace → engine/yaegi"
	if !slices.Equal(got, []string{want}) {
		t.Fatalf("got %q, want only %q", got, want)
	}
}
