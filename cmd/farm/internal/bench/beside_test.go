package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"farm/localfarm"
	"farm/tasks"
)

var besideFiles = flag.Int("files", 16, "`number` of files of 64 MiB in BenchmarkTasksBesideTransfer")

// besideInterval is the time between two short tasks. They do not wait for each other, so a pause
// of the farm counts for all tasks in it.
const besideInterval = 5 * time.Millisecond

// BenchmarkTasksBesideTransfer runs 200 handlers in each second on three nodes: first alone, and
// then while "farm run" sends files and receives as many. It reports their times, and the number of
// elections.
func BenchmarkTasksBesideTransfer(b *testing.B) {
	binary, dir := buildFarm(b), b.TempDir()
	cluster, err := localfarm.Start(b.Context(), localfarm.ClusterOptions{Dir: filepath.Join(dir, ".farm"), Binary: binary})
	noError(b, err)
	defer func() { noError(b, cluster.Stop()) }()
	client, err := tasks.Options{Token: cluster.Token()}.Dial(b.Context(), cluster.Addrs()...)
	noError(b, err)
	defer client.Close()
	call, stop, err := prepareHandler(b.Context(), client)
	noError(b, err)
	defer func() { noError(b, stop(context.Background())) }()

	alone := timesDuring(b, call, func() { time.Sleep(3 * time.Second) })
	before, err := client.Status(b.Context())
	noError(b, err)
	var beside []time.Duration
	for b.Loop() {
		b.StopTimer()
		writeRandomFiles(b, filepath.Join(dir, "in"), *besideFiles)
		b.StartTimer()
		beside = append(beside, timesDuring(b, call, func() {
			timeLine(b, dir, "", []string{binary, "run", "--files", "in/*", "--out-dir", "out", "--", "dd", "status=none", "bs=1M", "conv=swab", "if={}", "of={/}"})
		})...)
	}
	after, err := client.Status(b.Context())
	noError(b, err)
	slices.Sort(alone)
	slices.Sort(beside)
	b.ReportMetric(milliseconds(alone[len(alone)*99/100]), "alone-p99-ms")
	b.ReportMetric(milliseconds(beside[len(beside)/2]), "p50-ms")
	b.ReportMetric(milliseconds(beside[len(beside)*99/100]), "p99-ms")
	b.ReportMetric(milliseconds(beside[len(beside)-1]), "max-ms")
	b.ReportMetric(float64(after.Term-before.Term), "elections")
}

// timesDuring makes calls until work returns, and returns the time that each has taken.
func timesDuring(b *testing.B, call asyncCall, work func()) []time.Duration {
	g := &generator{}
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	g.inFlight.Go(func() {
		for due := time.Now(); ctx.Err() == nil; due = due.Add(besideInterval) {
			time.Sleep(time.Until(due))
			g.inFlight.Add(1)
			done := func(err error) {
				g.record(due, err)
				g.inFlight.Done()
			}
			if err := call(b.Context(), done); err != nil {
				done(err)
			}
		}
	})
	work()
	cancel()
	g.inFlight.Wait()
	noError(b, g.firstError)
	return g.latencies
}

// writeRandomFiles fills a folder with files of 64 MiB, and syncs them.
func writeRandomFiles(b *testing.B, dir string, count int) {
	noError(b, os.MkdirAll(dir, 0o700))
	for i := range count {
		f, err := os.Create(filepath.Join(dir, fmt.Sprint(i)))
		noError(b, err)
		_, err = io.CopyN(f, rand.Reader, 64<<20)
		noError(b, errors.Join(err, f.Sync(), f.Close()))
	}
}

func noError(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
