package bench

import (
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"farm/localfarm"
	"farm/tasks"
)

var mostElements = flag.Int("elements", 1_000_000, "greatest `number` of elements in BenchmarkShapes, BenchmarkSweep and BenchmarkMoves")

var shapeMemory = flag.Int64("memory", 0, "`MiB` of memory for each task of BenchmarkShapes and BenchmarkSweep, instead of the default")

// shapes has the types of testdata/shapes, with their sizes in BenchmarkShapes.
var shapes = []struct {
	name  string
	sizes []int
}{
	{"List", []int{1_000_000}},
	{"Matrix", []int{1_000_000}},
	{"Map", []int{1_000_000}},
	{"Table", []int{1_000_000}},
	{"Tree", []int{100_000}},
	{"Index", []int{10_000, 100_000}},
	{"Log", []int{1_000_000}},
}

// BenchmarkShapes reads and changes large data of the common shapes, with methods and with cells. A
// name such as Table/method/1000000 has the shape, the kind of task and the number of elements:
//
//	go test ./cmd/farm/internal/bench -run XXX -bench 'Shapes/(Map|Table)/method' -benchtime 9x
//
// The times are medians. The other metrics are means for one change: the processor time of its
// task, the bytes that all three nodes write to their disks, and the variables that are loaded or
// encoded as a whole.
func BenchmarkShapes(b *testing.B) {
	f := startShapes(b, localfarm.ClusterOptions{})
	for _, shape := range shapes {
		f.runShape(b, shape.name, shape.sizes)
	}
}

// BenchmarkSweep is BenchmarkShapes for 1,000 elements, 2,000, 4,000 and so on. No time should jump
// between two sizes.
//
//	go test ./cmd/farm/internal/bench -run XXX -bench Sweep/Matrix/cell -benchtime 5x -elements 5000000
func BenchmarkSweep(b *testing.B) {
	var sizes []int
	for n := 1000; n < 2**mostElements; n *= 2 {
		sizes = append(sizes, n)
	}
	f := startShapes(b, localfarm.ClusterOptions{})
	for _, shape := range shapes {
		f.runShape(b, shape.name, sizes)
	}
}

// BenchmarkMoves runs rounds of a PageRank in four namespaces on three workers with one slot each.
// It reports how many namespaces change their worker in a round.
//
//	go test ./cmd/farm/internal/bench -run XXX -bench Moves -benchtime 12x
func BenchmarkMoves(b *testing.B) {
	f := startShapes(b, localfarm.ClusterOptions{NodeSlots: func(int, int) int { return 1 }})
	for _, pages := range []int{20_000, 200_000} { // less than 1 MiB, and more
		pages = min(pages, *mostElements)
		b.Run(strconv.Itoa(pages), func(b *testing.B) { f.measureMoves(b, pages) })
	}
}

func (f *shapeFarm) measureMoves(b *testing.B, pages int) {
	name := "r" + tasks.NewID()
	view := f.client.View(name+"a", name+"b", name+"c", name+"d")
	run := func(source string) []*tasks.Info {
		infos, err := view.Run(b.Context(), tasks.Task{Source: source})
		if err != nil {
			b.Fatal(err)
		}
		return infos
	}
	last := run(fmt.Sprintf("%s\nvar s Ranks\ns.Fill(%d)", f.source, pages))
	var times []float64
	moves := 0
	for b.Loop() {
		begun := time.Now()
		round := run("s.Spread(2)")
		times = append(times, milliseconds(time.Since(begun)))
		for i := range round {
			if round[i].Worker != last[i].Worker {
				moves++
			}
		}
		last = round
	}
	reportTimes(b, times, "ms")
	b.ReportMetric(float64(moves)/float64(b.N), "moves")
	for _, info := range last {
		if err := f.client.Namespace(info.Namespace).Drop(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
}

// shapeFarm is a farm with the code of testdata/shapes.
type shapeFarm struct {
	cluster *localfarm.Cluster
	client  *tasks.Client
	source  string
	program *tasks.Program // nil until a method needs it
}

func startShapes(b *testing.B, options localfarm.ClusterOptions) *shapeFarm {
	file, err := os.ReadFile("testdata/shapes/shapes.go")
	if err != nil {
		b.Fatal(err)
	}
	_, source, _ := strings.Cut(string(file), "\npackage shapes\n")
	cluster, client := startContexts(b, options)
	return &shapeFarm{cluster: cluster, client: client, source: source}
}

// shapeTasks has the tasks that call the three methods of a shape.
type shapeTasks struct{ fill, read, change tasks.Task }

func (f *shapeFarm) cells(shape string, elements int) shapeTasks {
	fill := fmt.Sprintf("%s\nvar s %s\ns.Fill(%d)", f.source, shape, elements)
	return shapeTasks{tasks.Task{Source: fill}, tasks.Task{Source: "s.Read()"}, tasks.Task{Source: "s.Change()"}}
}

func (f *shapeFarm) methods(b *testing.B, shape string, elements int) shapeTasks {
	if f.program == nil {
		var err error
		if f.program, err = f.client.Build(b.Context(), "testdata/shapes", tasks.BuildOptions{}); err != nil {
			b.Fatal(err)
		}
	}
	return shapeTasks{f.program.Method(shape+".Fill", elements), f.program.Method(shape + ".Read"), f.program.Method(shape + ".Change")}
}

func (f *shapeFarm) runShape(b *testing.B, shape string, sizes []int) {
	for _, n := range sizes {
		n = min(n, *mostElements)
		b.Run(fmt.Sprintf("%s/method/%d", shape, n), func(b *testing.B) { f.measure(b, f.methods(b, shape, n)) })
		b.Run(fmt.Sprintf("%s/cell/%d", shape, n), func(b *testing.B) { f.measure(b, f.cells(shape, n)) })
	}
}

// measure fills a new namespace, and then changes and reads it in turn.
func (f *shapeFarm) measure(b *testing.B, steps shapeTasks) {
	namespace := f.client.Namespace("n" + tasks.NewID())
	run := func(t tasks.Task) (*tasks.Info, float64) {
		t.Namespace, t.Memory = namespace.Name(), *shapeMemory<<20
		return timeTask(b, f.client, t)
	}
	_, fillTime := run(steps.fill)
	run(steps.change) // the first step of each kind compiles its code
	// The process now collects the garbage of its first encoding, which makes steps several times
	// slower.
	time.Sleep(time.Duration(fillTime/2) * time.Millisecond)
	first, _ := run(steps.read)
	want, err := strconv.Atoi(string(first.Value))
	if err != nil {
		b.Fatal(err)
	}
	var reads, changes []float64
	var cpu time.Duration
	whole, writtenBefore := 0, f.writtenBytes(b)
	for b.Loop() {
		change, changeTime := run(steps.change)
		read, readTime := run(steps.read)
		want++
		if string(read.Value) != strconv.Itoa(want) {
			b.Fatalf("Read returns %s, want %d", read.Value, want)
		}
		reads, changes = append(reads, readTime), append(changes, changeTime)
		cpu += change.Usage.CPU
		whole += len(change.Slow) + len(read.Slow)
	}
	b.ReportMetric(fillTime/1000, "fill-s")
	reportTimes(b, reads, "read-ms")
	reportTimes(b, changes, "change-ms")
	b.ReportMetric(milliseconds(cpu)/float64(b.N), "cpu-ms")
	b.ReportMetric(float64(f.writtenBytes(b)-writtenBefore)/1000/float64(b.N), "written-KB")
	b.ReportMetric(float64(whole)/float64(b.N), "whole")
	if err := namespace.Drop(b.Context()); err != nil {
		b.Fatal(err)
	}
}

// writtenBytes returns the bytes that all nodes have written to their disks. It is 0 for a folder
// in memory.
func (f *shapeFarm) writtenBytes(b *testing.B) (total int64) {
	for i := range f.cluster.Nodes() {
		counters, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", f.cluster.PID(i)))
		if err != nil {
			b.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(counters), "\nwrite_bytes: ")
		var n int64
		if _, err := fmt.Sscan(rest, &n); err != nil {
			b.Fatal(err)
		}
		total += n
	}
	return total
}
