package bench

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"farm/localfarm"
	"farm/tasks"
)

// BenchmarkStragglers runs commands that sleep on three nodes with two slots each, which stand for
// three machines. It reports the median time of a job with --speculate while n3 has a twentieth of
// the speed, and while it hangs. Both are also given as a multiple of the time without n3.
func BenchmarkStragglers(b *testing.B) {
	dir, binary, _ := startThreeMachines(b)
	nap := func(onThird string, flags ...string) []string {
		script := fmt.Sprintf("if [ $FARM_WORKER = n3 ]; then sleep %s; else sleep {}; fi", onThird)
		return append(append([]string{binary, "run", "--shell"}, flags...), "--", script)
	}
	lines := [][]string{nap("0", "--label", "healthy=yes"), nap("40"), nap("40", "--speculate"), nap("3600", "--speculate")}
	timeLine(b, dir, strings.Repeat("0\n", 12), nap("0")) // the workers start their supervisors
	seconds := medianSeconds(b, dir, strings.Repeat("2\n", 24), lines)
	b.ReportMetric(seconds[0], "without-s")
	for i, name := range []string{"slow-plain", "slow", "hung"} {
		b.ReportMetric(seconds[i+1], name+"-s")
		b.ReportMetric(seconds[i+1]/seconds[0], name+"/without")
	}
}

// BenchmarkUnevenInputs runs inputs of 0.25 to 8 seconds on the same machines while all are
// healthy. It reports the median time without and with --speculate, and the extra work of the last
// job as a share of the time of all inputs.
func BenchmarkUnevenInputs(b *testing.B) {
	dir, binary, client := startThreeMachines(b)
	var inputs strings.Builder
	total := 0.0
	for i := range 24 {
		nap := []float64{0.25, 1, 0.5, 4, 0.25, 0.5, 8, 2}[i%8]
		total += nap
		fmt.Fprintln(&inputs, nap)
	}
	plain := []string{binary, "run", "--", "sleep", "{}"}
	timeLine(b, dir, strings.Repeat("0\n", 12), plain) // the workers start their supervisors
	seconds := medianSeconds(b, dir, inputs.String(), [][]string{plain, {binary, "run", "--speculate", "--", "sleep", "{}"}})
	jobs, err := client.Jobs(b.Context(), tasks.JobFilter{Limit: 1})
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(seconds[0], "plain-s")
	b.ReportMetric(seconds[1], "speculate-s")
	b.ReportMetric(float64(jobs[0].SecondAttempts), "second-attempts")
	b.ReportMetric(jobs[0].ExtraTime.Seconds()/total, "extra/work")
}

// startThreeMachines builds farm, and starts three nodes in a new folder. The first two have the
// label healthy=yes.
func startThreeMachines(b *testing.B) (dir, binary string, client *tasks.Client) {
	binary, err := localfarm.Build(b.TempDir())
	if err != nil {
		b.Fatal(err)
	}
	dir = b.TempDir()
	label := func(i int) []string { return []string{"--label", "healthy=" + []string{"yes", "yes", "no"}[i]} }
	cluster, err := localfarm.Start(b.Context(), localfarm.ClusterOptions{Dir: filepath.Join(dir, ".farm"), Binary: binary, Args: []string{"--slots", "2"}, NodeArgs: label})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := cluster.Stop(); err != nil {
			b.Error(err)
		}
	})
	client, err = tasks.Options{Token: cluster.Token()}.Dial(b.Context(), cluster.Addrs()...)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { client.Close() })
	return dir, binary, client
}
