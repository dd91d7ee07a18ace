package bench

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/localfarm"
)

// spinSource is a program whose main computes Spin for the inputs on all cores, without farm.
const spinSource = `package main

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
)

func Spin(seed, steps uint64) uint64 {
	for range steps {
		seed ^= seed << 13
		seed ^= seed >> 7
		seed ^= seed << 17
	}
	return seed
}

func Square(n int) int { return n * n }

func main() {
	inputs, _ := strconv.ParseUint(os.Args[1], 10, 64)
	steps, _ := strconv.ParseUint(os.Args[2], 10, 64)
	results := make([]uint64, inputs)
	var next atomic.Uint64
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for seed := next.Add(1); seed <= inputs; seed = next.Add(1) {
				results[seed-1] = Spin(seed, steps)
			}
		})
	}
	wg.Wait()
	for _, r := range results {
		fmt.Println(r)
	}
}
`

// BenchmarkPrograms measures whole commands on a farm of three nodes. Each iteration runs both
// sides of a comparison in turn, and the metrics are medians:
//
//	go test ./cmd/farm/internal/bench -run XXX -bench Programs -benchtime 5x
func BenchmarkPrograms(b *testing.B) {
	dir := b.TempDir()
	binary, err := localfarm.Build(b.TempDir())
	if err := errors.Join(err, os.WriteFile(filepath.Join(dir, "main.go"), []byte(spinSource), 0o644),
		os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module spin\n\ngo 1.26\n"), 0o644),
		os.WriteFile(filepath.Join(dir, "square.cell"), []byte("func Square(n int) int { return n * n }"), 0o644)); err != nil {
		b.Fatal(err)
	}
	cluster, err := localfarm.Start(b.Context(), localfarm.ClusterOptions{Dir: b.TempDir(), Binary: binary})
	if err != nil {
		b.Fatal(err)
	}
	defer func() {
		if err := cluster.Stop(); err != nil {
			b.Error(err)
		}
	}()
	command := func(name, format string, args ...any) timedCommand {
		return timedCommand{dir: dir, name: name, args: strings.Fields(fmt.Sprintf(format, args...)),
			env: []string{"FARM_ADDR=" + strings.Join(cluster.Addrs(), ","), "FARM_TOKEN=" + cluster.Token()}}
	}
	command("go", "build -buildvcs=false -o plain .").run(b)
	command(binary, "map --call Square --grid n=1..1000 .").run(b) // builds and sends the program

	b.Run("compute", func(b *testing.B) {
		const inputs, sample, length = 200, 2_000_000, 10 * time.Second
		_, took := command("./plain", "%d %d", inputs, sample).run(b)
		steps := int(sample * length.Seconds() / took.Seconds())
		compare(b, "plain", command("./plain", "%d %d", inputs, steps), command(binary, "map --call Spin --grid seed=1..%d --grid steps=%d .", inputs, steps))
	})
	for name, flags := range map[string]string{"short calls": "--grid n=1..300000", "a task for each call": "--chunk 1 --grid n=1..5000", "start": "--grid n=1"} {
		b.Run(name, func(b *testing.B) {
			compare(b, "cell", command(binary, "map --call Square %s square.cell", flags), command(binary, "map --call Square %s .", flags))
		})
	}
}

type timedCommand struct {
	dir, name string
	args, env []string
}

func (c timedCommand) run(b *testing.B) (stdout []byte, took time.Duration) {
	b.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(b.Context(), c.name, c.args...)
	cmd.Dir, cmd.Stderr = c.dir, &stderr
	cmd.Env = append(cmd.Environ(), c.env...)
	begun := time.Now()
	stdout, err := cmd.Output()
	if err != nil {
		b.Fatalf("%v: %v: %s", cmd, err, &stderr)
	}
	return stdout, time.Since(begun)
}

// compare runs another command and a program in turn, and reports their times and the ratio.
func compare(b *testing.B, name string, other, program timedCommand) {
	var others, programs []float64
	for b.Loop() {
		want, first := other.run(b)
		got, second := program.run(b)
		if !bytes.Equal(got, want) {
			b.Fatalf("the program prints %.100q, not %.100q", got, want)
		}
		others, programs = append(others, first.Seconds()), append(programs, second.Seconds())
	}
	slices.Sort(others)
	slices.Sort(programs)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(others), name+"-s")
	b.ReportMetric(median(programs), "program-s")
	b.ReportMetric(median(programs)/median(others), "program/"+name)
}
