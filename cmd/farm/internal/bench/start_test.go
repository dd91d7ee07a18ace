package bench

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// Budgets for the initialization of packages, which each command, node and child process repeats.
// Build large tables and regular expressions at their first use, with sync.OnceValue.
const (
	initObjects        = 13_000
	initBytes          = 2_200_000
	initPackageObjects = 1_600
)

// launcherPosition is the greatest number of initializers before the launcher, which each process
// of a program runs. The order depends on the import paths, so a module path after "golang.org" can
// exceed it.
const launcherPosition = 60

func TestInitializationIsCheap(t *testing.T) {
	tier.Gate(t)
	cmd := exec.CommandContext(t.Context(), buildFarm(t), "version")
	cmd.Env = append(cmd.Environ(), "GODEBUG=inittrace=1")
	trace, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, trace)
	}
	allObjects, allBytes := 0, 0
	var order []string
	for line := range strings.Lines(string(trace)) {
		var name, at, took string
		var bytes, objects int
		if _, err := fmt.Sscanf(line, "init %s %s ms, %s ms clock, %d bytes, %d allocs", &name, &at, &took, &bytes, &objects); err != nil {
			continue
		}
		order = append(order, name)
		allObjects, allBytes = allObjects+objects, allBytes+bytes
		if objects > initPackageObjects {
			t.Errorf("package %s allocates %d objects at its start; the budget is %d", name, objects, initPackageObjects)
		}
	}
	position := slices.IndexFunc(order, func(name string) bool { return strings.HasSuffix(name, "/sandbox/launcher") })
	if runtime.GOOS == "linux" && (position < 0 || position > launcherPosition) {
		t.Errorf("the launcher takes over after %d initializers; the budget is %d", position, launcherPosition)
	}
	t.Logf("all packages allocate %d objects and %d bytes at their start", allObjects, allBytes)
	if allObjects == 0 || allObjects > initObjects || allBytes > initBytes {
		t.Errorf("the budget is %d objects and %d bytes; GODEBUG=inittrace=1 farm version lists the packages", initObjects, initBytes)
	}
}

// BenchmarkSubmit measures the whole command "farm submit -c 1":
//
//	go test ./cmd/farm/internal/bench -run XXX -bench Submit -benchtime 21x
func BenchmarkSubmit(b *testing.B) {
	submit := timedCommand{name: buildFarm(b), args: []string{"submit", "-c", "1"}}
	b.Run("new farm", func(b *testing.B) {
		reportMedian(b, func() timedCommand { submit.dir = b.TempDir(); return submit })
	})
	b.Run("stopped farm", func(b *testing.B) {
		submit.dir = b.TempDir()
		submit.run(b)
		reportMedian(b, func() timedCommand { return submit })
	})
	b.Run("running farm", func(b *testing.B) {
		submit.dir = b.TempDir()
		runFarmIn(b, submit.dir, submit.name)
		reportMedian(b, func() timedCommand { return submit })
	})
}

// BenchmarkRestart measures the start of three nodes that store a million finished tasks, and the
// memory of one:
//
//	go test ./cmd/farm/internal/bench -run XXX -bench Restart -benchtime 3x
func BenchmarkRestart(b *testing.B) {
	dir, binary := b.TempDir(), buildFarm(b)
	writeFile(b, dir, "ones", []byte(strings.Repeat("1\n", 1_000_000)))
	writeFile(b, dir, "f.go", []byte("func F(n int) int { return n }"))
	timedCommand{dir: dir, name: binary, args: strings.Fields("map --call F --chunk 1 --in ones f.go")}.run(b)
	var seconds, memory []float64
	for b.Loop() {
		begun := time.Now()
		cluster, err := localfarm.Start(b.Context(), localfarm.ClusterOptions{Dir: filepath.Join(dir, ".farm"), Binary: binary})
		if err != nil {
			b.Fatal(err)
		}
		seconds = append(seconds, time.Since(begun).Seconds())
		memory = append(memory, float64(readStats()[cluster.PID(0)].rss>>20))
		if err := cluster.Stop(); err != nil {
			b.Fatal(err)
		}
	}
	slices.Sort(seconds)
	slices.Sort(memory)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(seconds), "s")
	b.ReportMetric(median(memory), "MiB")
}

var givenFarm = flag.String("farm", "", "absolute `path` of the farm command; the default is this version")

// buildFarm builds the command unless -farm names one, and keeps it away from the user's own farms.
func buildFarm(t testing.TB) (binary string) {
	t.Helper()
	t.Setenv("FARM_CONFIG_DIR", t.TempDir())
	for _, name := range []string{"FARM_ADDR", "FARM_TOKEN", "FARM_TOKEN_FILE"} {
		t.Setenv(name, "") // restores the variable at the end
		if err := os.Unsetenv(name); err != nil {
			t.Fatal(err)
		}
	}
	if *givenFarm != "" {
		return *givenFarm
	}
	binary, err := localfarm.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return binary
}

// runFarmIn starts the local farm of a folder, and stops it at the end of the benchmark.
func runFarmIn(b *testing.B, dir, binary string) {
	b.Helper()
	cluster, err := localfarm.Start(b.Context(), localfarm.ClusterOptions{Dir: filepath.Join(dir, ".farm"), Binary: binary})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := cluster.Stop(); err != nil {
			b.Error(err)
		}
	})
}

// reportMedian runs a command in each iteration, and reports the median of its times.
func reportMedian(b *testing.B, next func() timedCommand) {
	var times []float64
	for b.Loop() {
		_, took := next().run(b)
		times = append(times, float64(took)/float64(time.Millisecond))
	}
	slices.Sort(times)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(times), "ms")
}

func writeFile(b *testing.B, dir, name string, content []byte) {
	b.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), content, 0o644); err != nil {
		b.Fatal(err)
	}
}
