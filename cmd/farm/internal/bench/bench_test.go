package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestParseStat(t *testing.T) {
	line := []byte("4242 (a) (b c) S 17 4242 4242 0 -1 4194560 100 0 0 0 150 50 30 20 20 0 9 0 12345 1000000 256 18446744073709551615 1 1 0")
	st, err := parseStat(line)
	if err != nil {
		t.Fatal(err)
	}
	if st.parent != 17 || st.cpu != 2500*time.Millisecond || st.rss != 256*int64(os.Getpagesize()) {
		t.Errorf("%+v", st)
	}
	if _, err := parseStat([]byte("1 (x) S 1")); err == nil {
		t.Error("a short line is accepted")
	}
}

func TestDescendants(t *testing.T) {
	all := map[int]procStat{1: {parent: 0}, 10: {parent: 1}, 11: {parent: 10}, 12: {parent: 11}, 20: {parent: 1}, 21: {parent: 20}, 30: {parent: 99}}
	got := descendants(all, []int{10})
	slices.Sort(got)
	if !slices.Equal(got, []int{11, 12}) {
		t.Errorf("%v", got)
	}
}

func TestProcessesAreCounted(t *testing.T) {
	// The child holds 6.9 MB until its input ends. Before it prints its line, it may have no memory
	// at all.
	child := exec.Command("sh", "-c", "numbers=$(seq 1000000); echo; read -r end")
	in, errIn := child.StdinPipe()
	out, errOut := child.StdoutPipe()
	if err := errors.Join(errIn, errOut, child.Start()); err != nil {
		t.Fatal(err)
	}
	defer child.Wait()
	defer in.Close()
	if _, err := out.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	p := watchProcesses([]int{os.Getpid()})
	p.sample()
	for own := (syscall.Rusage{}); time.Duration(own.Utime.Nano()+own.Stime.Nano()) < 60*time.Millisecond; {
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &own); err != nil {
			t.Fatal(err)
		}
	}
	p.stop()
	if m := p.peaks(); m.Node < 1<<20 || m.Children < 4<<20 {
		t.Errorf("%+v", m)
	}
	if p.cpu() < 30*time.Millisecond {
		t.Errorf("%v of CPU", p.cpu())
	}
}

func TestMeasureRunKeepsCallsInFlight(t *testing.T) { synctest.Test(t, keepsCallsInFlight) }

func keepsCallsInFlight(t *testing.T) {
	const inFlight = 8
	var mu sync.Mutex
	var waiting []func(error)
	rounds := 0
	load := func(_ context.Context, done func(error)) error {
		mu.Lock()
		defer mu.Unlock()
		waiting = append(waiting, done)
		if len(waiting) < inFlight {
			return nil // answers only when all calls have arrived
		}
		rounds++
		all := waiting
		waiting = nil
		go func() {
			time.Sleep(time.Millisecond) // the clock moves only here, so the run ends between two rounds
			for _, done := range all {
				done(nil)
			}
		}()
		return nil
	}
	r, err := measureRun(t.Context(), watch(t), load, inFlight, 20*time.Millisecond)
	if err != nil || rounds < 2 || r.calls < 2*inFlight || r.errors != 0 {
		t.Errorf("%d rounds, %+v, %v", rounds, r, err)
	}
}

func watch(t *testing.T) *processMonitor {
	p := watchProcesses([]int{os.Getpid()})
	t.Cleanup(p.stop)
	return p
}

func TestMeasureRunCountsErrors(t *testing.T) { synctest.Test(t, countsErrors) }

func countsErrors(t *testing.T) {
	n := 0
	load := func(_ context.Context, done func(error)) error {
		n++
		if n%2 == 0 {
			time.AfterFunc(time.Millisecond, func() { done(nil) })
			return nil
		}
		time.AfterFunc(time.Millisecond, func() { done(errors.New("no")) })
		return nil
	}
	r, err := measureRun(t.Context(), watch(t), load, 1, 5*time.Millisecond)
	if err != nil || r.errors == 0 || r.calls == 0 || r.firstError == nil {
		t.Errorf("%+v, %v", r, err)
	}
	never := func(context.Context, func(error)) error { return errors.New("not sent") }
	if _, err := measureRun(t.Context(), watch(t), never, 3, time.Millisecond); err == nil {
		t.Error("a run without calls is a figure")
	}
}

func TestMedian(t *testing.T) {
	if median([]float64{1, 2, 9}) != 2 || median([]float64{1, 2, 4, 9}) != 3 {
		t.Error("median")
	}
}

func TestFsync(t *testing.T) {
	f, err := measureFsync(t.Context(), t.TempDir(), 20*time.Millisecond)
	if err != nil || f.PerSecond <= 0 || f.P99 < f.P50 {
		t.Errorf("%+v, %v", f, err)
	}
}

func TestUnknownCase(t *testing.T) {
	if _, err := Run(t.Context(), Settings{Only: []string{"nonsense"}}); err == nil {
		t.Error("accepted")
	}
}

// countingNode serves metrics with the counters of the Go runtime. Each answer costs 1,000 objects.
// An object has 100,000 bytes, so that the size is written with an exponent.
func countingNode(t *testing.T, objects *atomic.Int64) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/metrics" || r.Header.Get("Authorization") != "Bearer secret" {
			http.Error(w, "no", http.StatusUnauthorized)
			return
		}
		n := float64(objects.Add(1000))
		fmt.Fprintf(w, "# TYPE go_memstats_alloc_bytes_total counter\ngo_memstats_alloc_bytes 5\ngo_memstats_alloc_bytes_total %g\ngo_memstats_mallocs_total %g\n", n*1e5, n)
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func TestAllocationsAreCountedForEachCall(t *testing.T) {
	var leader, follower atomic.Int64
	load := func(_ context.Context, done func(error)) error {
		leader.Add(5)
		follower.Add(2)
		go done(nil)
		return nil
	}
	metrics := nodeMetrics{[]string{countingNode(t, &leader), countingNode(t, &follower)}, "secret"}
	var logged string
	o := &Settings{Run: 200 * time.Millisecond, Runs: 2, Logf: func(format string, args ...any) { logged = fmt.Sprintf(format, args...) }}
	r, err := measureCase(t.Context(), o, watch(t), metrics, load, 1)
	if err != nil || r.Allocations != 7 || r.AllocatedBytes != 7e5 || logged != "" {
		t.Errorf("%+v, %v, %q", r, err, logged)
	}

	metrics.token = ""
	r, err = measureCase(t.Context(), o, watch(t), metrics, load, 1)
	if err != nil || r.Calls == 0 || r.Allocations != 0 || r.AllocatedBytes != 0 || !strings.Contains(logged, "401 Unauthorized") {
		t.Errorf("without metrics: %+v, %v, %q", r, err, logged)
	}
}

func TestIncompleteMetricsAreRefused(t *testing.T) {
	for _, text := range []string{"", "go_memstats_mallocs_total 1\n", "go_memstats_mallocs_total 1\ngo_memstats_alloc_bytes_total many\n"} {
		if a, err := parseAllocations(strings.NewReader(text)); err == nil {
			t.Errorf("%q gives %+v", text, a)
		}
	}
}
