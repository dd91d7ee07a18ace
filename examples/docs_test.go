package examples

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/base/net/ports"
	"farm/internal/testutil/compiled"
	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// block is a fenced block of a page. Its info string determines its meaning:
//
//	sh            runs
//	sh terminal   runs in the background
//	sh checkout   runs in the folder of this module
//	sh shown      is only for reading
//	go FILE       is saved to a file
//	python FILE   is saved too
//	text          is the expected output of the commands before it
//
// Other blocks are only for reading: "python" and "go" without a file, "dockerfile", and blocks without info.
type block struct {
	info, text string
	line       int
}

var fence = regexp.MustCompile("(?ms)^```([^\n]*)\n(.*?)^```$")

func blocks(t *testing.T, page string) []block {
	t.Helper()
	b, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	var out []block
	for _, m := range fence.FindAllSubmatchIndex(b, -1) {
		out = append(out, block{string(b[m[2]:m[3]]), string(b[m[4]:m[5]]), 1 + strings.Count(string(b[:m[0]]), "\n")})
	}
	return out
}

// checkout returns the folder of this module.
func checkout(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// runPage runs the commands of a page like a reader: in order, in one shell, in a new
// folder. bin is a folder with the farm command; then a local farm runs from the start. If
// bin is empty, the page installs the command and starts a farm itself.
func runPage(t *testing.T, page, bin string) {
	t.Helper()
	runBlocks(t, page, blocks(t, page), bin)
}

// runBlocks is like runPage, for some blocks of the page.
func runBlocks(t *testing.T, page string, chosen []block, bin string) {
	t.Helper()
	dir := t.TempDir()
	var script strings.Builder
	// At the end, the shell stops the processes that are still running, so that no node
	// outlives the test.
	script.WriteString("set -e\ntrap 'kill $(jobs -p) 2>/dev/null || :; wait' EXIT\n")
	if bin != "" {
		script.WriteString("farm dev >dev.log 2>&1 &\n" + ready + "export FARM_ADDR=$(farm node list -o '{{.api}}' | paste -s -d, -)\n")
	} else {
		bin = t.TempDir()
	}
	if err := os.WriteFile(filepath.Join(bin, "ssh"), []byte(standInSSH), 0o700); err != nil {
		t.Fatal(err)
	}
	if check := needsOfPages[filepath.Base(page)]; check != "" && os.Getenv("FARM_TEST_TOOLS") != "required" {
		fmt.Fprintf(&script, "{ %s; } >/dev/null || exit %d\n", check, exitSkipped)
	}
	want := map[string]string{} // expected output, by the name of the file with the real output
	last := ""
	for _, b := range chosen {
		kind, name, _ := strings.Cut(b.info, " ")
		switch {
		case (kind == "go" || kind == "python") && name != "":
			fmt.Fprintf(&script, "mkdir -p %s\ncat >%s <<'END_OF_FILE'\n%sEND_OF_FILE\n", filepath.Dir(filepath.Join(dir, name)), filepath.Join(dir, name), b.text)
		case kind == "text":
			if last == "" {
				t.Fatalf("%s:%d: nothing was run before", page, b.line)
			}
			want[last] = b.text
		case kind == "sh" && name == "shown":
		case kind == "sh" && name == "terminal":
			fmt.Fprintf(&script, "%s >dev.log 2>&1 &\n%s", strings.TrimSpace(b.text), ready)
		case kind == "sh":
			last = fmt.Sprintf("line %d", b.line)
			fmt.Fprintf(&script, "echo 'at %s:%d' >&2\nexec >'%s'\n", filepath.Base(page), b.line, filepath.Join(dir, last))
			if name == "checkout" {
				fmt.Fprintf(&script, "cd %s\n%scd %s\n", checkout(t), b.text, dir)
				break
			}
			script.WriteString(b.text)
		case kind == "python", kind == "go", kind == "dockerfile", kind == "":
		default:
			t.Fatalf("%s:%d: what is a block of %q?", page, b.line, b.info)
		}
	}
	cmd := exec.CommandContext(t.Context(), "bash", "-c", withFreePorts(t, script.String()))
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOBIN="+bin, "PATH="+bin+":"+os.Getenv("PATH"), "FARM_ADDR=", "FARM_CONFIG_DIR="+t.TempDir(), "FARM_SRC="+checkout(t))
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = time.Minute
	var told strings.Builder
	cmd.Stderr = &told
	if err := cmd.Run(); cmd.ProcessState.ExitCode() == exitSkipped {
		t.Skip("this machine lacks a sandbox or a tool:", needsOfPages[filepath.Base(page)])
	} else if err != nil {
		t.Fatalf("%s: %v\n%s", page, err, told.String())
	}
	for file, text := range want {
		got, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil || string(got) != text {
			t.Errorf("%s, %s: %v, it prints\n%snot\n%s", page, file, err, got, text)
		}
	}
	if len(want) == 0 {
		t.Error("nothing was compared")
	}
}

// standInSSH takes the place of ssh. It runs the command on this machine, whichever host a page names.
const standInSSH = `#!/bin/sh
while [ "$1" != -- ]; do shift; done
export XDG_CACHE_HOME="${0%/*}/cache"
exec sh -c "$3"
`

// withFreePorts replaces the fixed addresses of the pages: the HTTP port of farm dev, and that of the
// reader's own service.
func withFreePorts(t *testing.T, script string) string {
	t.Helper()
	var claim ports.Claim
	t.Cleanup(claim.Release)
	service, err := claim.ReserveAny(1)
	if err != nil {
		t.Fatal(err)
	}
	return strings.NewReplacer("127.0.0.1:7501", "$(jq -r '.http[0]' .farm/cluster.json)", "127.0.0.1:8080", service[0]).Replace(script)
}

// needsOfPages has a shell command for each page that not every machine can run. If it fails, the shell
// of the page ends with exitSkipped.
var needsOfPages = map[string]string{
	"methods.md":         allows + "program",
	"objects.md":         allows + "program && command -v curl && command -v jq",
	"incidents.md":       allows + "program",
	"messages.md":        allows + "program",
	"types.md":           allows + "program",
	"programs.md":        allows + "program",
	"run.md":             runsCommands,
	"reuse.md":           runsCommands,
	"pipelines.md":       runsCommands,
	"workflows.md":       runsCommands,
	"troubleshooting.md": runsCommands,
	"parallel.md":        runsCommands,
	"ssh.md":             runsCommands + " && command -v python3",
	"handlers.md":        "command -v curl",
}

const (
	allows       = "farm worker list -o '{{.allows}}' | grep "
	runsCommands = allows + "command && command -v gzip && command -v expr"
	exitSkipped  = 77
)

// ready waits for the file that farm dev writes when its nodes are ready.
const ready = `for i in $(seq 300); do [ -s .farm/cluster.json ] && break; sleep 0.1; done
[ -s .farm/cluster.json ]
`

func TestStart(t *testing.T) {
	tier.Gate(t)
	runPage(t, "../docs/tutorial.md", "")
}

const readme = "../README.md"

// TestReadme runs the first commands of the README, which kill a node.
func TestReadme(t *testing.T) {
	bin := t.TempDir()
	binary, err := localfarm.Build(bin)
	if err != nil {
		t.Fatal(err)
	}
	t.Run("first command", func(t *testing.T) { runFirstCommand(t, binary) })
	t.Run("on a running farm", func(t *testing.T) {
		before, _ := splitReadme(t)
		runBlocks(t, readme, before, bin)
	})
}

// TestReadmeDeploys runs the remaining commands of the README. They are not in "make test", because
// the first program compiles the standard library again.
func TestReadmeDeploys(t *testing.T) {
	tier.Gate(t)
	bin := t.TempDir()
	if _, err := localfarm.Build(bin); err != nil {
		t.Fatal(err)
	}
	_, after := splitReadme(t)
	runBlocks(t, readme, after, bin)
}

// splitReadme divides the blocks of the README before its first deployment.
func splitReadme(t *testing.T) (before, after []block) {
	t.Helper()
	all := blocks(t, readme)
	i := slices.IndexFunc(all, func(b block) bool { return strings.HasPrefix(b.text, "farm deploy") })
	if i < 0 {
		t.Fatal("the README deploys nothing")
	}
	return all[:i], all[i:]
}

// runFirstCommand runs the recipe of the README's first command, in a copy of the files that it
// reads. The second block has the beginning of its output. It returns the folder of that copy.
func runFirstCommand(t *testing.T, binary string) (dir string) {
	page := blocks(t, readme)
	line, _, _ := strings.Cut(page[0].text, "\n")
	dryRun := exec.CommandContext(t.Context(), "make", "-n", "--no-print-directory", "GO=go", strings.TrimPrefix(line, "make "))
	dryRun.Dir = checkout(t)
	recipe, err := dryRun.Output()
	args, ok := strings.CutPrefix(string(recipe), "go run ./cmd/farm ")
	if err != nil || !ok {
		t.Fatalf("the first command is %q, and runs %q: %v", line, recipe, err)
	}
	dir = t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "examples", "wordcount"), os.DirFS("wordcount")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), binary, strings.Fields(args)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "FARM_ADDR=", "FARM_CONFIG_DIR="+t.TempDir())
	printed, err := cmd.CombinedOutput()
	got := string(recipe) + string(printed)
	if want := strings.TrimSuffix(page[1].text, "…\n"); err != nil || !strings.HasPrefix(got, want) {
		t.Errorf("%v, it prints\n%snot\n%s", err, got, want)
	}
	return dir
}

// TestPagesOnAFarm runs the commands of each page on a farm of its own.
func TestPagesOnAFarm(t *testing.T) {
	tier.Gate(t)
	bin := t.TempDir()
	if _, err := localfarm.Build(bin); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"cells", "namespaces", "tasks", "jobs", "reuse", "sharing", "programs", "methods", "objects", "run", "transactions", "backup", "security",
		"ssh", "handlers", "incidents", "loops", "troubleshooting",
		"messages", "types", "pipelines", "coming-from/workflows", "coming-from/parallel", "coming-from/ipyparallel", "coming-from/dask", "coming-from/queues"} {
		t.Run(name, func(t *testing.T) { runPage(t, "../docs/"+name+".md", bin) })
	}
	t.Run("http", func(t *testing.T) {
		for _, tool := range []string{"curl", "jq", "python3"} {
			if _, err := exec.LookPath(tool); err != nil && os.Getenv("FARM_TEST_TOOLS") != "required" {
				t.Skip("needs " + tool)
			}
		}
		runPage(t, "../docs/http.md", bin)
	})
}

// The guide on arrays compares its simulation with the same one in NumPy.
func TestGuideOnArrays(t *testing.T) {
	tier.Nightly(t)
	tier.Need(t, "NumPy and matplotlib", exec.Command("python3", "-c", "import numpy, matplotlib").Run())
	bin := t.TempDir()
	if _, err := localfarm.Build(bin); err != nil {
		t.Fatal(err)
	}
	runPage(t, "../docs/numpy.md", bin)
}

// pages returns all pages of the project.
func pages(t *testing.T) []string {
	t.Helper()
	var all []string
	for _, pattern := range []string{"../*.md", "../chaos/*.md", "*.md", "*/README.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, found...)
	}
	err := filepath.WalkDir("../docs", func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			all = append(all, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// All links of the pages have a target, including links to headings.
func TestLinksOfPages(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)#:]*)(#[^)]*)?\)`)
	headings := map[string][]string{} // by page
	for _, page := range pages(t) {
		b, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range link.FindAllStringSubmatch(fence.ReplaceAllString(string(b), ""), -1) {
			to := page
			if m[1] != "" {
				to = filepath.Join(filepath.Dir(page), m[1])
			}
			if _, err := os.Stat(to); errors.Is(err, os.ErrNotExist) {
				t.Errorf("%s: there is no %s", page, m[1])
				continue
			}
			if m[2] != "" && headings[to] == nil {
				headings[to] = anchors(t, to)
			}
			if m[2] != "" && !slices.Contains(headings[to], m[2]) {
				t.Errorf("%s: %s has no heading %s", page, to, m[2])
			}
		}
	}
}

// The index leads to each guide and each page of the reference.
func TestIndexHasAllPages(t *testing.T) {
	index, err := os.ReadFile("../docs/README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages(t) {
		name, inManual := strings.CutPrefix(page, "../docs/")
		unlisted := name == "README.md" || strings.HasPrefix(name, "develop/why/")
		if !inManual || unlisted {
			continue
		}
		if !strings.Contains(string(index), "]("+name+")") {
			t.Errorf("docs/README.md has no link to %s", name)
		}
	}
}

// anchors returns the link targets of the headings of a page.
func anchors(t *testing.T, page string) (out []string) {
	t.Helper()
	b, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(fence.ReplaceAllString(string(b), ""), -1) {
		text := regexp.MustCompile(`[^\p{L}\p{N} _-]`).ReplaceAllString(strings.ToLower(m[1]), "")
		out = append(out, "#"+strings.ReplaceAll(text, " ", "-"))
	}
	return out
}

// assumedDeclarations declares the names that incomplete examples on farm's pages use.
const assumedDeclarations = `package p

import (
	"context"
	"testing"
	"time"

	"farm/tasks"
	"farm/tasks/taskstest"
)

type (
	Picture struct{ File string }
	Thumb   struct{ Width, Height int }
)

var (
	_        = time.Hour
	_        = taskstest.New
	ctx      context.Context
	c        *tasks.Client
	mux      *tasks.Mux
	err      error
	Resize   tasks.Handler[Picture, Thumb]
	t        *testing.T
)

func _() {
`

// The incomplete Go examples on these pages compile.
func TestGoOfPages(t *testing.T) {
	tier.Gate(t)
	imported := compiled.Importer(t, "testing", "farm/tasks", "farm/tasks/taskstest")
	for _, page := range []string{"../README.md", "../docs/handlers.md", "../docs/types.md"} {
		parts := 0
		for _, b := range blocks(t, page) {
			if b.info != "go" {
				continue
			}
			parts++
			text := assumedDeclarations + strings.ReplaceAll(b.text, "{ … }", `{ panic("") }`) + "}\n"
			for _, err := range typeErrors(imported, text) {
				t.Errorf("%s:%d: %v", page, b.line, err)
			}
		}
		if parts == 0 {
			t.Errorf("%s has no Go", page)
		}
	}
}

// A wrong type in the use of a declared handler does not compile.
func TestWrongUseOfDeclaration(t *testing.T) {
	tier.Gate(t)
	imported := compiled.Importer(t, "testing", "farm/tasks", "farm/tasks/taskstest")
	for _, line := range []string{
		`Resize.Call(ctx, c, "a.png")`, `Resize.Submit(ctx, c, Thumb{})`, `Resize.Task(1)`, `var p Picture; p, err = Resize.Result(ctx, c, "a")`,
		`Resize.Handle(mux, func(context.Context, Picture) (int, error) { return 0, nil })`,
	} {
		if errs := typeErrors(imported, assumedDeclarations+line+"\n}\n"); len(errs) != 1 {
			t.Errorf("%s: %v", line, errs)
		}
	}
}

// typeErrors returns the compile errors of a file. It ignores unused variables and imports,
// because examples can be incomplete.
func typeErrors(from types.Importer, text string) (errs []error) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "page.go", text, parser.SkipObjectResolution)
	if err != nil {
		return []error{err}
	}
	check := types.Config{Importer: from, Error: func(err error) {
		var e types.Error
		if errors.As(err, &e) && !e.Soft {
			errs = append(errs, err)
		}
	}}
	_, _ = check.Check("p", fset, []*ast.File{file}, nil) // reports all errors to config.Error
	return errs
}
