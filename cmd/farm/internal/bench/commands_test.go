package bench

import (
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

// BenchmarkCommands runs /bin/true 2,000 times with "farm run" on three nodes, with GNU parallel
// and with xargs, in turn. It reports the median number of runs per second of each.
func BenchmarkCommands(b *testing.B) {
	const runs = 2000
	binary, dir := startCommandFarm(b)
	lines := [][]string{{binary, "run", "--", "/bin/true", "{}"}, {"parallel", "--will-cite", "-j2", "/bin/true", "{}"}, {"xargs", "-P2", "-n1", "/bin/true"}}
	timeLine(b, dir, strings.Repeat("1\n", 100), lines[0]) // the workers start their supervisors
	for i, seconds := range medianSeconds(b, dir, strings.Repeat("1\n", runs), lines) {
		b.ReportMetric(runs/seconds, filepath.Base(lines[i][0])+"/s")
	}
}

// BenchmarkHere copies 1,000 small files with "farm run --here" on three nodes and with GNU
// parallel, in turn. Both use all processors. It reports the median time of each, and their ratio.
func BenchmarkHere(b *testing.B) {
	const files = 1000
	binary, dir := startCommandFarm(b)
	if err := errors.Join(os.Mkdir(dir+"/in", 0o700), os.Mkdir(dir+"/out", 0o700)); err != nil {
		b.Fatal(err)
	}
	parallel := []string{"parallel", "--will-cite", "cp", "{}", "out/{/}", ":::"}
	for i := range files {
		name := fmt.Sprintf("in/%d.txt", i)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.Repeat(name, 100)), 0o600); err != nil {
			b.Fatal(err)
		}
		parallel = append(parallel, name)
	}
	farm := []string{binary, "run", "--here", "--files", "in/*.txt", "--", "cp", "{}", "out/{/}"}
	timeLine(b, dir, "", farm) // the workers start their supervisors
	if copies, _ := os.ReadDir(dir + "/out"); len(copies) != files {
		b.Fatalf("farm has made %d copies", len(copies))
	}
	seconds := medianSeconds(b, dir, "", [][]string{farm, parallel})
	b.ReportMetric(seconds[0], "farm-s")
	b.ReportMetric(seconds[1], "parallel-s")
	b.ReportMetric(seconds[0]/seconds[1], "farm/parallel")
}

// startCommandFarm builds farm, and starts three nodes in a new folder. It skips the benchmark
// without GNU parallel.
func startCommandFarm(b *testing.B) (binary, dir string) {
	if _, err := exec.LookPath("parallel"); err != nil {
		b.Skip("GNU parallel is not installed")
	}
	binary, err := localfarm.Build(b.TempDir())
	if err != nil {
		b.Fatal(err)
	}
	dir = b.TempDir()
	cluster, err := localfarm.Start(b.Context(), localfarm.ClusterOptions{Dir: filepath.Join(dir, ".farm"), Binary: binary})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := cluster.Stop(); err != nil {
			b.Error(err)
		}
	})
	return binary, dir
}

// medianSeconds runs the command lines in turn in each iteration, and returns the median time of
// each.
func medianSeconds(b *testing.B, dir, stdin string, lines [][]string) (medians []float64) {
	times := make([][]float64, len(lines))
	for b.Loop() {
		for i, line := range lines {
			times[i] = append(times[i], timeLine(b, dir, stdin, line))
		}
	}
	for _, list := range times {
		slices.Sort(list)
		medians = append(medians, list[len(list)/2])
	}
	return medians
}

// timeLine runs a command line in a folder, and returns its seconds.
func timeLine(b *testing.B, dir, stdin string, line []string) float64 {
	cmd := exec.CommandContext(b.Context(), line[0], line[1:]...)
	cmd.Dir, cmd.Stdin = dir, strings.NewReader(stdin)
	cmd.Env = append(os.Environ(), "FARM_ADDR=", "PARALLEL_HOME="+dir)
	begun := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		b.Fatalf("%s: %v: %s", line[0], err, out)
	}
	return time.Since(begun).Seconds()
}
