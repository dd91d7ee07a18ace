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

const module = "farm"

// place lists the farm packages that a package can import. Patterns are paths in this
// module: "x/..." means x and all packages below it, and "leaf" means any small package
// below internal (see isLeaf).
type place struct {
	pkg   string
	uses  []string
	tests []string // additional packages that its tests can import
}

// places is the layout of farm. The first entry whose pattern matches a package applies.
//
//	scheduler ← fsm ← replica ← cmd
//	engine ← namespace ← worker ← replica
//	api ← tasks ← localfarm ← bench, chaos, cmd
var places = []place{
	{pkg: "api/..."},
	{pkg: "scheduler/internal/...", uses: []string{"scheduler/internal/heap", "internal/work/kinds", "internal/resources"}},
	{pkg: "scheduler", uses: []string{"scheduler/internal/...", "internal/wire", "internal/chunk", "internal/work/kinds", "internal/work/names", "internal/resources", "internal/text/unicode15"}},
	{pkg: "fsm", uses: []string{"scheduler", "leaf"}},
	{pkg: "replica/consensus", uses: []string{"leaf"}, tests: []string{"fsm", "scheduler"}},
	{pkg: "replica/internal/security", uses: nodePart("store", "peers")},
	{pkg: "replica/internal/membership", uses: nodePart("store", "peers", "security", "folder")},
	{pkg: "replica/internal/dispatch", uses: nodePart("store", "security", "values", "watch")},
	{pkg: "replica/internal/route", uses: append(nodePart("store", "peers", "security", "values"), "worker")},
	{pkg: "replica/internal/service", uses: append(nodePart("store", "peers", "security", "folder", "values", "watch", "dispatch", "route"), "namespace")},
	{pkg: "replica/...", uses: []string{"replica/...", "fsm", "scheduler", "worker", "namespace", "api", "leaf"}, tests: []string{"tasks"}},
	{pkg: "engine/internal/gosrc"},
	{pkg: "engine/internal/lower", uses: []string{"engine/internal/gosrc", "engine/typeinfo"}},
	{pkg: "engine/...", uses: []string{"engine/...", "coord", "internal/nsimport", "internal/text/celljson", "internal/text/unicode15", "internal/sys/watchdog"}, tests: []string{"namespace", "namespace/live", "internal/sys/gcpace"}},
	{pkg: "namespace/...", uses: []string{"namespace/...", "engine/...", "internal/wire", "internal/taskopts", "internal/nsimport", "internal/text/celljson", "internal/text/unicode15", "internal/work/argv", "internal/text/plainjson", "internal/program/userpackage", "internal/work/checkpoint", "internal/sys/watchdog"}, tests: []string{"internal/dev/testcells"}},
	{pkg: "worker/...", uses: []string{"worker/...", "namespace/...", "engine/cell", "api", "leaf"}},
	{pkg: "tasks/taskstest", uses: []string{"tasks", "replica/apiconv", "replica/leases", "replica/taskindex", "scheduler", "api", "leaf"}, tests: []string{"tasks/..."}},
	{pkg: "tasks/...", uses: []string{"tasks/...", "namespace/value", "api", "leaf"}},
	{pkg: "localfarm", uses: []string{"tasks", "api", "leaf"}},
	{pkg: "bench", uses: []string{"localfarm", "tasks", "api", "leaf"}},
	{pkg: "bench/internal/budget", tests: []string{"replica", "worker", "tasks", "fsm", "scheduler", "leaf"}},
	{pkg: "internal/chunk/transfer", uses: []string{"api", "leaf"}},
	{pkg: "internal/leaderstream", uses: []string{"api", "internal/net/pace"}},
	{pkg: "internal/agent", uses: []string{"api", "internal/agent/attempts", "internal/leaderstream", "internal/work/kinds", "internal/chunk/...", "internal/text", "internal/resources/offer", "internal/resources"}},
	{pkg: "worker/internal/outcome", uses: []string{"api", "leaf"}},
	{pkg: "worker/internal/subprocess", uses: []string{"api", "leaf"}},
	{pkg: "worker/internal/program", uses: []string{"api", "leaf"}, tests: []string{"embedded", "tasks", "worker"}},
	{pkg: "internal/program/...", uses: []string{"namespace/value", "leaf"}, tests: []string{"engine/cell", "namespace"}},
	{pkg: "internal/leaderstream/uplink", uses: []string{"api", "leaf"}},
	{pkg: "internal/work/checkpoint", uses: []string{"namespace/value"}},
	{pkg: "internal/sandbox/confine", uses: []string{"internal/sandbox/threadstack"}},
	{pkg: "internal/work/kinds/kindtest", tests: []string{"embedded", "tasks", "api", "leaf"}},
	{pkg: "internal/agent/attempts", uses: []string{"api", "leaf"}},
	{pkg: "internal/taskopts/batches", uses: []string{"api"}},
	{pkg: "internal/work/validate", uses: []string{"scheduler", "replica/leases", "api", "leaf"}},
	{pkg: "internal/work/trouble", uses: []string{"api"}},
	{pkg: "internal/text", uses: []string{"api"}},
	{pkg: "internal/taskopts", uses: []string{"api", "leaf"}},
	{pkg: "internal/chunk/bundle"},
	{pkg: "internal/text/present"},
	{pkg: "worker/internal/workdir", uses: []string{"api", "internal/agent/attempts", "internal/chunk/bundle", "internal/chunk/transfer", "internal/sys/openfiles"}},
	{pkg: "worker/internal/command", uses: []string{"api", "leaf"}, tests: []string{"embedded", "tasks", "worker"}},
	{pkg: "internal/...", uses: []string{"leaf"}},
	{pkg: "chaos/sim/...", uses: []string{"chaos/sim/...", "replica/apiconv", "replica/leases", "replica/logtime", "fsm", "scheduler", "api", "leaf"}},
	{pkg: "chaos/...", uses: []string{"chaos/...", "tasks", "localfarm", "api", "leaf"}, tests: []string{"namespace", "namespace/live"}},
	{pkg: "compat", tests: []string{"localfarm", "tasks", "tasks/taskstest/conform", "scheduler", "api", "leaf"}},
	{pkg: "coord"},
	{pkg: "backup", uses: []string{"replica", "fsm", "scheduler", "tasks", "leaf"}, tests: []string{"worker", "localfarm"}},
	{pkg: "dashboard", uses: []string{"tasks", "internal/work/argv", "internal/text/present", "internal/taskopts"}, tests: []string{"localfarm"}},
	{pkg: "packaging/monitoring", tests: []string{"localfarm", "tasks", "leaf"}},
	{pkg: "packaging/slurm", tests: []string{"localfarm", "tasks"}},
	{pkg: "embedded", uses: []string{"replica", "worker", "tasks", "leaf"}},
	{pkg: "examples/...", uses: []string{"examples/...", "tasks", "embedded", "coord"}, tests: []string{"localfarm", "tasks/taskstest"}},
	{pkg: "cmd/farm/internal/assist", uses: []string{"engine/cell", "engine/typeinfo/...", "namespace", "tasks", "leaf"}, tests: []string{"embedded"}},
	{pkg: "cmd/...", uses: []string{"cmd/...", "backup", "dashboard", "examples", "chaos", "bench", "localfarm", "leaf", "replica", "replica/monitor", "worker", "namespace", "tasks", "api"}, tests: []string{"tasks/taskstest/conform"}},
}

// nodePart returns what a part of a node can import: the named other parts, and the packages that all
// parts share.
func nodePart(parts ...string) []string {
	uses := []string{"replica/apiconv", "replica/consensus", "replica/leases", "replica/logtime", "replica/monitor", "replica/taskindex", "fsm", "scheduler", "api", "leaf"}
	for _, name := range append(parts, "background", "errs", "streams") {
		uses = append(uses, "replica/internal/"+name)
	}
	return uses
}

func isLeaf(pkg string) bool {
	return strings.HasPrefix(pkg, "internal/")
}

// outside lists the packages that can import each external module. Every module in the
// source code must have an entry. docs/develop/why/dependencies.md explains why farm uses the module.
var outside = map[string][]string{
	"github.com/hashicorp/raft":           {"fsm", "replica/...", "chaos/sim", "bench/internal/budget"},
	"github.com/hashicorp/go-hclog":       {"fsm", "replica/consensus"},
	"go.etcd.io/bbolt":                    {"fsm", "replica/consensus", "internal/sys/boltfile"},
	"github.com/hashicorp/raft-boltdb":    {"replica/consensus"},
	"github.com/hashicorp/raft-wal":       {"replica/consensus"},
	"github.com/traefik/yaegi":            {"engine/yaegi", "engine/typeinfo/gen/blob", "namespace/value"},
	"golang.org/x/tools":                  {"engine/...", "namespace/gotest", "compat"},
	"gonum.org/v1/gonum":                  {"engine/vm/gonum", "namespace/live"},
	"github.com/bufbuild/protocompile":    {"api/generate"},
	"google.golang.org/protobuf":          {"api/...", "replica", "replica/internal/...", "replica/apiconv", "replica/leases", "replica/taskindex", "worker", "tasks", "tasks/taskstest", "internal/...", "chaos/sim", "cmd/..."},
	"google.golang.org/grpc":              {"api", "replica", "replica/internal/...", "tasks", "tasks/taskstest", "worker", "internal/...", "localfarm", "chaos/...", "cmd/..."},
	"github.com/urfave/cli":               {"cmd/..."},
	"golang.org/x/net":                    {"replica"},
	"golang.org/x/term":                   {"cmd/...", "cmd/farm/internal/lineedit"},
	"golang.org/x/text":                   {"cmd/farm/internal/data/records", "internal/text/unicode15", "internal/text/present", "cmd/..."},
	"github.com/klauspost/compress":       {"cmd/farm/internal/data/records", "internal/sys/atomicfile", "cmd/farm/internal/data/tablefile", "backup", "cmd/..."},
	"github.com/xuri/excelize":            {"cmd/farm/internal/data/tablefile"},
	"github.com/go-zeromq/zmq4":           {"cmd/farm/internal/jupyter/..."},
	"github.com/parquet-go/parquet-go":    {"cmd/farm/internal/data/tablefile"},
	"github.com/andybalholm/brotli":       {"cmd/farm/internal/data/tablefile"},
	"github.com/pierrec/lz4":              {"cmd/farm/internal/data/tablefile"},
	"github.com/bmatcuk/doublestar":       {"cmd/farm/internal/data/glob"},
	"github.com/BurntSushi/toml":          {"cmd/..."},
	"github.com/coreos/go-systemd":        {"cmd/..."},
	"filippo.io/age":                      {"backup"},
	"github.com/prometheus/client_golang": {"replica/monitor"},
	"github.com/prometheus/client_model":  {"replica/monitor"},
	"go.opentelemetry.io/otel":            {"replica/monitor", "internal/net/traceparent"},
	"golang.org/x/sys":                    {"..."},
	"golang.org/x/sync":                   {"..."},
}

// testOnly lists modules that only tests and chaos can import.
var testOnly = []string{"pgregory.net/rapid", "go.uber.org/goleak", "github.com/anishathalye/porcupine", "github.com/hashicorp/raft-boltdb",
	"go.opentelemetry.io/proto/otlp", "github.com/getkin/kin-openapi", "github.com/chromedp/chromedp", "github.com/chromedp/cdproto", "golang.org/x/exp"}

// pure lists the standard packages that the scheduler and its dependencies can use. None of
// them gives access to clocks, random numbers, files, the network or goroutines.
var pure = []string{
	"bytes", "cmp", "container/heap", "crypto/sha256", "encoding/binary", "errors", "fmt", "hash/crc32", "iter", "maps",
	"math", "math/bits", "slices", "sort", "strconv", "strings", "unicode/utf8",
}

// engineFree lists packages that are part of client programs. They must not depend on an
// engine, not even indirectly. Package tasks must not depend on any code for cells.
var engineFree = []string{"tasks", "api", "namespace", "engine/cell", "namespace/value", "engine/typeinfo", "scheduler", "fsm"}

const engineModule = "github.com/traefik/yaegi"

// fits reports whether a pattern of the tables matches a package.
func fits(pattern, pkg string) bool {
	switch {
	case pattern == "leaf":
		return isLeaf(pkg)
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

// violations returns the violations of the tables in a stable order.
func violations(pkgs map[string]imports) []string {
	var out []string
	for _, pkg := range slices.Sorted(maps.Keys(pkgs)) {
		i := slices.IndexFunc(places, func(p place) bool { return fits(p.pkg, pkg) })
		if i < 0 {
			out = append(out, fmt.Sprintf("package %s has no place in the table", pkg))
			continue
		}
		p := places[i]
		out = append(out, checkFiles(pkg, pkgs[pkg].code, p.uses, false)...)
		out = append(out, checkFiles(pkg, pkgs[pkg].tests, slices.Concat(p.uses, p.tests), true)...)
	}
	return append(out, engineLinks(pkgs)...)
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
	if own, ok := strings.CutPrefix(imp, module+"/"); ok {
		if own == "cmd/farm/internal/data/tablefile" && !fits("cmd/...", pkg) {
			return "only the command may link its large libraries"
		}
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
	if (test || fits("chaos/...", pkg)) && slices.ContainsFunc(testOnly, within) {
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
				if strings.HasPrefix(imp, engineModule) || from == "tasks" && fitsAny([]string{"farm/engine/...", "farm/worker/..."}, imp) {
					out = append(out, fmt.Sprintf("%s links the engine: %s", from, strings.Join(append(way, imp), " → ")))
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
		{"tasks", "farm/cmd/farm/internal/data/tablefile", "only the command may link"},
		{"tasks", "farm/engine/cell", "tasks links the engine"},
		{"engine/cell", "farm/worker", "may import of farm only"},
		{"worker", "farm/replica", "may import of farm only"},
		{"api", "farm/tasks", "may import of farm only"},
		{"chaos", "farm/fsm", "may import of farm only"},
		{"replica", "farm/cmd/farm", "may import of farm only"},
		{"worker", "github.com/traefik/yaegi/interp", "that module is for"},
		{"tasks", "github.com/hashicorp/raft", "that module is for"},
		{"replica", "example.com/new", "has no line in the table"},
		{"fsm", "pgregory.net/rapid", "has no line in the table"},
		{"extra", "fmt", "has no place in the table"},
		{"namespace/value", "github.com/traefik/yaegi/interp", "links the engine: namespace/value → "},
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
	want := "namespace links the engine: namespace → engine/yaegi → github.com/traefik/yaegi/interp"
	if !slices.Equal(got, []string{want}) {
		t.Fatalf("got %q, want only %q", got, want)
	}
}
