package fuzzgen_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/internal/engine/fuzzgen"
	"farm/internal/engine/fuzzgen/internal/random"
	"farm/internal/engine/vm/rtype"
	ns "farm/internal/namespace"
	"farm/internal/namespace/live"
	"farm/internal/testutil/tier"
)

const (
	// The number of programs in a file: of a search, of a normal test, and of go test -fuzz, which
	// allows ten seconds for each input.
	programsPerFile, fewPrograms, quickPrograms = 100, 20, 30
	// runTimeout limits the run time of a file.
	runTimeout = 2 * time.Minute
)

// TestPrograms compares the vm with the Go compiler for a few programs. To test more:
//
//	go test ./internal/engine/fuzzgen -fuzz FuzzPrograms -fuzztime 20m -parallel 1
func TestPrograms(t *testing.T) {
	tier.Nightly(t)
	compareWithGo(t, []byte("a few"), fewPrograms)
}

var (
	search = flag.Duration("search", 30*time.Second, "how long TestSearch looks for programs that differ")
	seed   = flag.Int("seed", 0, "the first file of TestSearch")
)

// TestSearch does the same as the fuzz target, but without its time limit, which is too short on a
// busy machine:
//
//	go test -tags slow ./internal/engine/fuzzgen -run TestSearch -search 20m -timeout 0
func TestSearch(t *testing.T) {
	tier.Nightly(t)
	end := time.Now().Add(*search)
	for i := *seed; time.Now().Before(end) && !t.Failed(); i++ {
		compareWithGo(t, fmt.Appendf(nil, "file %d", i), programsPerFile)
		t.Logf("%d programs of file %d", programsPerFile, i)
	}
}

// FuzzPrograms generates many programs from each input.
func FuzzPrograms(f *testing.F) {
	tier.Nightly(f)
	n := fewPrograms // for the seed corpus
	for _, name := range []string{"test.fuzz", "test.fuzzworker"} {
		if x := flag.Lookup(name); x != nil && x.Value.String() != "" && x.Value.String() != "false" {
			n = quickPrograms
		}
	}
	f.Add([]byte("\x00\x00\x00\x00\x00\x00\x00\x00"))
	f.Fuzz(func(t *testing.T, data []byte) { compareWithGo(t, data, n) })
}

// compareWithGo runs the programs of data as compiled Go and on the vm.
func compareWithGo(t *testing.T, data []byte, n int) {
	if err := rtype.Supported(); err != nil {
		t.Skip(err)
	}
	programs := random.Programs(data, n)
	src := random.File(programs...)
	want, got := random.Split(runCompiled(t, src)), random.Split(runOnVM(t, src))
	if len(want) != n || len(got) != n {
		t.Fatalf("%d compiled programs and %d on the vm have started, want %d", len(want), len(got), n)
	}
	for i, p := range programs {
		if want[i] != got[i] {
			t.Errorf("program %d of %q: %s\n%s", i, data, firstDifference(want[i], got[i]), p)
		}
	}
}

// runCompiled compiles a file with the Go compiler, runs it and returns the output.
func runCompiled(t *testing.T, src string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"main.go": src, "go.mod": "module programs\n\ngo 1.27\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-o", "programs", ".")
	build.Dir = dir
	build.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -mod=mod", "GOWORK=off")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("the programs are not valid: %v\n%.3000s", err, out)
	}
	ctx, cancel := context.WithTimeout(t.Context(), runTimeout)
	defer cancel()
	run := exec.CommandContext(ctx, filepath.Join(dir, "programs"))
	out, err := run.Output()
	if err != nil {
		t.Fatalf("compiled: %v\n%.2000s", err, out[max(0, len(out)-1000):])
	}
	return string(out)
}

// output collects the output of a cell.
type output struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

// take returns the output and forgets it.
func (o *output) take() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer o.b.Reset()
	return o.b.String()
}

// runOnVM runs a file as a cell on the vm and returns the output.
func runOnVM(t *testing.T, src string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), runTimeout)
	defer cancel()
	var out output
	c := live.New(live.LoadOptions{Stdout: &out, Stderr: &out, Limits: ns.Limits{Source: 64 << 20}})
	defer c.Close()
	if _, err := c.Run(ctx, ns.Run{Source: src, Engine: ns.EngineVM, Discard: true}); err != nil {
		var p *ns.PanicError
		if errors.As(err, &p) {
			t.Errorf("stack: %v", p.Stack)
		}
		t.Errorf("on the machine: %.3000s", err)
	}
	return out.take()
}

// firstDifference describes the first line that differs.
func firstDifference(want, got string) string {
	w, g := bytes.Split([]byte(want), []byte("\n")), bytes.Split([]byte(got), []byte("\n"))
	for i := range max(len(w), len(g)) {
		var a, b []byte
		if i < len(w) {
			a = w[i]
		}
		if i < len(g) {
			b = g[i]
		}
		if !bytes.Equal(a, b) {
			return fmt.Sprintf("line %d is %q, not %q", i+1, b, a)
		}
	}
	return "same"
}

func TestInputDeterminesPrograms(t *testing.T) {
	a := random.Programs([]byte("x"), fewPrograms)
	if !slices.Equal(a, random.Programs([]byte("x"), fewPrograms)) {
		t.Error("the programs of one input differ")
	}
	if slices.Equal(a, random.Programs([]byte("y"), fewPrograms)) {
		t.Error("two inputs have the same programs")
	}
}

func TestOneProgramOfAFile(t *testing.T) {
	if err := rtype.Supported(); err != nil {
		t.Skip(err)
	}
	data, header := []byte("x"), fuzzgen.Header(2)
	all, one := fuzzgen.Split(runOnVM(t, fuzzgen.File(data, 3))), fuzzgen.Split(runOnVM(t, fuzzgen.One(data, 2)))
	if len(all) != 3 || len(one) != 1 || one[header] == "" || one[header] != all[header] {
		t.Errorf("the program alone prints %q, and the file %q", one, all)
	}
}

func TestShrinkKeepsTheCause(t *testing.T) {
	const p = "type T int\nfunc p0() {\n\tsay(1)\n\tif fuel > 0 {\n\t\tsay(2, id(3+cause))\n\t}\n}\n"
	got := random.Shrink(p, func(p random.Program) bool { return strings.Contains(string(p), "cause") })
	if want := "func p0() { cause }"; strings.Join(strings.Fields(string(got)), " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
