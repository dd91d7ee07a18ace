package bench

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/localfarm"
)

// BenchmarkCommands runs /bin/true 2,000 times with "farm run" on three nodes, with GNU parallel and with
// xargs, in turn. It reports the median number of runs per second of each.
func BenchmarkCommands(b *testing.B) {
	const runs = 2000
	if _, err := exec.LookPath("parallel"); err != nil {
		b.Skip("GNU parallel is not installed")
	}
	binary, err := localfarm.Build(b.TempDir())
	if err != nil {
		b.Fatal(err)
	}
	dir := b.TempDir()
	cluster, err := localfarm.Start(b.Context(), localfarm.ClusterOptions{Dir: filepath.Join(dir, ".farm"), Binary: binary})
	if err != nil {
		b.Fatal(err)
	}
	defer func() {
		if err := cluster.Stop(); err != nil {
			b.Error(err)
		}
	}()
	measure := func(line []string, n int) float64 {
		cmd := exec.CommandContext(b.Context(), line[0], line[1:]...)
		cmd.Dir, cmd.Stdin = dir, strings.NewReader(strings.Repeat("1\n", n))
		cmd.Env = append(os.Environ(), "FARM_ADDR=", "PARALLEL_HOME="+dir)
		begun := time.Now()
		if out, err := cmd.CombinedOutput(); err != nil {
			b.Fatalf("%s: %v: %s", line[0], err, out)
		}
		return float64(n) / time.Since(begun).Seconds()
	}
	lines := [][]string{{binary, "run", "--", "/bin/true", "{}"}, {"parallel", "--will-cite", "-j2", "/bin/true", "{}"}, {"xargs", "-P2", "-n1", "/bin/true"}}
	rates := make([][]float64, len(lines))
	measure(lines[0], 100) // the workers start their supervisors
	for b.Loop() {
		for i, line := range lines {
			rates[i] = append(rates[i], measure(line, runs))
		}
	}
	for i, line := range lines {
		slices.Sort(rates[i])
		b.ReportMetric(rates[i][len(rates[i])/2], filepath.Base(line[0])+"/s")
	}
}
