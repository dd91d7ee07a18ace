package bench

import (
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

// BenchmarkReuse counts the words of 1,000 new files with "farm run --reuse" on three nodes, and
// then does so again. It reports the median time of both runs, and the median share of the second
// in the first.
func BenchmarkReuse(b *testing.B) {
	const files = 1000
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
	measure := func(want string) float64 {
		cmd := exec.CommandContext(b.Context(), binary, "run", "--reuse", "--files", "*.txt", "--", "wc", "-w", "{}")
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "FARM_ADDR=")
		begun := time.Now()
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			b.Fatalf("%v: %s", err, out[max(len(out)-500, 0):])
		}
		return time.Since(begun).Seconds()
	}
	figures := map[string][]float64{}
	for round := 0; b.Loop(); round++ {
		for i := range files {
			if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".txt")), fmt.Appendln(nil, round, i), 0o666); err != nil {
				b.Fatal(err)
			}
		}
		first, again := measure("reused 0 inputs"), measure("computed 0")
		for unit, figure := range map[string]float64{"first-s": first, "again-s": again, "again/first": again / first} {
			figures[unit] = append(figures[unit], figure)
		}
	}
	for unit, list := range figures {
		slices.Sort(list)
		b.ReportMetric(list[len(list)/2], unit)
	}
}
