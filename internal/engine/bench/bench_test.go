package bench

import (
	"bufio"
	"context"
	_ "embed"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/base/memory/gcpace"
	"farm/internal/engine/bench/programs"
	ns "farm/internal/namespace"
	"farm/internal/namespace/live"
)

// program is a benchmark that exists for all runners.
type program struct {
	name     string
	compiled func(int) int
	size     int // argument in the benchmark
	small    int // argument in tests
}

var allPrograms = []program{
	{"Loop", programs.Loop, 10_000_000, 1000},
	{"Fib", programs.Fib, 30, 12},
	{"Matmul", programs.Matmul, 200, 10},
	{"Mandelbrot", programs.Mandelbrot, 200, 8},
	{"Sieve", programs.Sieve, 2_000_000, 1000},
	{"Build", programs.Build, 300_000, 1000},
	{"Append", programs.Append, 2_000_000, 1000},
	{"Count", programs.Count, 1_000_000, 5000},
	{"Words", programs.Words, 1_000_000, 1000},
	{"Sort", programs.Sort, 100_000, 500},
	{"Methods", programs.Methods, 1_000_000, 1000},
	{"Channel", programs.Channel, 200_000, 100},
	{"Particles", programs.Particles, 500, 10},
	{"Random", programs.Random, 300_000, 100},
	{"Heat", programs.Heat, 200, 8},
	{"Records", programs.Records, 300_000, 100},
	{"Heap", programs.Heap, 20_000, 100},
	{"Iterate", programs.Iterate, 1_000_000, 100},
	{"Mirrors", programs.Mirrors, 2_000, 10},
	{"Rotate", programs.Rotate, 50_000, 20},
}

// runner runs programs and measures their CPU time.
type runner interface {
	run(p program, size int) (result string, busy time.Duration, err error)
}

// compiled runs the programs that are compiled into this test.
type compiled struct{}

// minCPUTime is the time for which a compiled program is repeated, because short times cannot be
// measured well.
const minCPUTime = 60 * time.Millisecond

func (compiled) run(p program, size int) (result string, busy time.Duration, err error) {
	before := cpuTime()
	for n := 1; ; n++ {
		r := p.compiled(size)
		busy = cpuTime() - before
		if busy >= minCPUTime || size == p.small {
			return strconv.Itoa(r), busy / time.Duration(n), nil
		}
	}
}

// cpuTime returns the CPU time of this process.
func cpuTime() time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// engine is a live namespace that has loaded the programs.
type engine struct {
	c   *live.Loaded
	ctx context.Context
}

//go:embed programs/programs.go
var source string

func newEngine(tb testing.TB, name string) engine {
	tb.Helper()
	c := live.New(live.LoadOptions{})
	_, cell, _ := strings.Cut(source, "\npackage programs\n")
	if _, err := c.Run(tb.Context(), ns.Run{Source: cell, Engine: name}); err != nil {
		tb.Fatalf("%s: %v", name, err)
	}
	return engine{c, tb.Context()}
}

func (e engine) run(p program, size int) (result string, busy time.Duration, err error) {
	before := cpuTime()
	r, err := e.c.Run(e.ctx, ns.Run{Source: fmt.Sprintf("%s(%d)", p.name, size)})
	return string(r.JSON), cpuTime() - before, err
}

// python is a process of the system's Python interpreter.
type python struct {
	in  io.Writer
	out *bufio.Reader
}

// newPython starts the Python interpreter. It returns nil if there is none.
func newPython(tb testing.TB) runner {
	tb.Helper()
	path, err := exec.LookPath("python3")
	if err != nil {
		return nil
	}
	cmd := exec.CommandContext(tb.Context(), path, "testdata/programs.py")
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		tb.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		tb.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		in.Close()
		if err := cmd.Wait(); err != nil && tb.Context().Err() == nil {
			tb.Error("python3:", err)
		}
	})
	return &python{in, bufio.NewReader(out)}
}

func (y *python) run(p program, size int) (result string, busy time.Duration, err error) {
	if _, err = fmt.Fprintln(y.in, p.name, size); err != nil {
		return "", 0, err
	}
	var seconds float64
	_, err = fmt.Fscanln(y.out, &result, &seconds)
	return result, time.Duration(seconds * float64(time.Second)), err
}

var runnersFlag = flag.String("sides", "ssa,yaegi,python", "what is compared with compiled Go")

// startRunners starts all available runners. Compiled Go is the first one.
func startRunners(tb testing.TB) (names []string, all []runner) {
	tb.Helper()
	names, all = []string{"compiled"}, []runner{compiled{}}
	for name := range strings.SplitSeq(*runnersFlag, ",") {
		var s runner
		if name == "python" {
			s = newPython(tb)
			if s == nil {
				continue
			}
		} else {
			s = newEngine(tb, name)
		}
		names, all = append(names, name), append(all, s)
	}
	return names, all
}

// TestSameResults checks that each program has the same result on all runners.
func TestSameResults(t *testing.T) {
	names, all := startRunners(t)
	for _, p := range allPrograms {
		var want string
		for i, s := range all {
			got, _, err := s.run(p, p.small)
			if err != nil {
				t.Fatalf("%s on %s: %v", p.name, names[i], err)
			}
			if i == 0 {
				want = got
			} else if got != want {
				t.Errorf("%s on %s is %s, want %s", p.name, names[i], got, want)
			}
		}
	}
}

// TestEveryProgramIsMeasured checks that allPrograms contains every program in the source.
func TestEveryProgramIsMeasured(t *testing.T) {
	for line := range strings.Lines(source) {
		name, _, ok := strings.Cut(strings.TrimPrefix(line, "func "), "(n int) int {")
		if ok && !slices.ContainsFunc(allPrograms, func(p program) bool { return p.name == name }) {
			t.Errorf("%s is not in the list", name)
		}
	}
}

var tableFlag = flag.String("table", "", "file to which the benchmark writes its table, besides the standard output")

// BenchmarkEngines runs the programs alternately on all runners and prints medians. "-benchtime 5x"
// runs five rounds. The garbage collector uses the settings of a worker's child process, for
// compiled Go too.
func BenchmarkEngines(b *testing.B) {
	gcpace.AdjustEachCycle(gcpace.ChildGarbage)
	names, all := startRunners(b)
	rows := map[string][]time.Duration{}
	for _, p := range allPrograms {
		b.Run(p.name, func(b *testing.B) {
			for _, s := range all { // engines compile a function when it is first called
				if _, _, err := s.run(p, p.small); err != nil {
					b.Fatal(err)
				}
			}
			rows[p.name] = medianTimes(b, p, all)
			for i, t := range rows[p.name][1:] {
				b.ReportMetric(float64(t)/float64(rows[p.name][0]), names[i+1]+"/compiled")
			}
			b.ReportMetric(rows[p.name][0].Seconds()*1000, "compiled-ms")
			b.ReportMetric(0, "ns/op")
		})
	}
	w := io.Writer(os.Stdout)
	if *tableFlag != "" {
		f, err := os.Create(*tableFlag)
		if err != nil {
			b.Fatal(err)
		}
		defer f.Close()
		w = io.MultiWriter(w, f)
	}
	printTable(w, names, rows)
}

// medianTimes returns the median CPU time on each runner.
func medianTimes(b *testing.B, p program, all []runner) []time.Duration {
	took := make([][]time.Duration, len(all))
	for b.Loop() {
		for i, s := range all {
			runtime.GC() // collect the garbage of the previous runner
			_, busy, err := s.run(p, p.size)
			if err != nil {
				b.Fatal(err)
			}
			took[i] = append(took[i], busy)
		}
	}
	out := make([]time.Duration, len(all))
	for i, t := range took {
		slices.Sort(t)
		out[i] = t[len(t)/2]
	}
	return out
}

// printTable prints the medians in milliseconds and their ratios as a Markdown table.
func printTable(w io.Writer, names []string, rows map[string][]time.Duration) {
	t := tabwriter.NewWriter(w, 0, 0, 1, ' ', 0)
	fmt.Fprintf(t, "\n| program\t| %s\t|", strings.Join(names, " ms\t| ")+" ms")
	for _, n := range names[1:] {
		fmt.Fprintf(t, " %s / compiled\t|", n)
	}
	columns := 2 * len(names)
	if slices.Contains(names, "python") {
		columns++
		fmt.Fprintf(t, " python / %s\t|", names[1])
	}
	fmt.Fprintln(t, "\n"+strings.Repeat("|---\t", columns)+"|")
	for _, p := range allPrograms {
		row := rows[p.name]
		if row == nil {
			continue
		}
		fmt.Fprintf(t, "| %s(%d)\t|", p.name, p.size)
		for _, d := range row {
			fmt.Fprintf(t, " %s\t|", formatFigure(d.Seconds()*1000))
		}
		for _, d := range row[1:] {
			fmt.Fprintf(t, " %s\t|", formatFigure(float64(d)/float64(row[0])))
		}
		if py := slices.Index(names, "python"); py > 0 {
			fmt.Fprintf(t, " %s\t|", formatFigure(float64(row[py])/float64(row[1])))
		}
		fmt.Fprintln(t)
	}
	_ = t.Flush()
}

// formatFigure formats a number with its significant digits.
func formatFigure(x float64) string {
	if x < 10 {
		return strconv.FormatFloat(x, 'f', 1, 64)
	}
	return strconv.FormatFloat(x, 'f', 0, 64)
}
