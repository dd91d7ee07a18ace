package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"farm/localfarm"
	"farm/tasks"
)

// Settings configure a measurement. Each case (see cases.go) is measured with each number in
// InFlight, in several runs. The value after "0:" or "empty:" is the default.
type Settings struct {
	Dir      string        // parent of the temporary folder; empty: the system's default
	Binary   string        // path of the farm command; empty: this program
	Nodes    int           // 0: 3
	Open     bool          // measure a farm without security
	NodeArgs []string      // additional arguments of "farm node"
	Run      time.Duration // length of one run; 0: one second
	Runs     int           // number of runs, of which the report contains the median; 0: 3
	InFlight []int         // numbers of simultaneous calls; empty: 1, 16, 256, 4096
	Only     []string      // names of the cases to measure; empty: those of Cases
	Workers  []int         // numbers of workers in the case "workers"; empty: 1000, 5000
	Logf     func(format string, args ...any)
}

// Measurement contains the results of a measurement.
type Measurement struct {
	CPUs    int             `json:"cpus"`
	Go      string          `json:"go"`
	Nodes   int             `json:"nodes"`
	Fsync   Fsync           `json:"fsync"`
	Results []CaseResult    `json:"results"`
	Memory  Memory          `json:"memory"`
	Workers []WorkersResult `json:"workers,omitempty"`
}

// Fsync is the speed at which the disk makes single writes of 4 KiB durable. It is measured
// before the farm starts.
type Fsync struct {
	PerSecond float64 `json:"per_second"`
	P50       float64 `json:"p50_ms"`
	P99       float64 `json:"p99_ms"`
}

// CaseResult is the result of one case with one number of simultaneous calls. Rates, times
// and CPU are medians over the runs.
type CaseResult struct {
	Case      string  `json:"case"`
	InFlight  int     `json:"in_flight"`
	PerSecond float64 `json:"per_second"`
	P50       float64 `json:"p50_ms"`
	P99       float64 `json:"p99_ms"`
	// CPU is the CPU time in seconds that nodes and their children use for 10,000 calls.
	CPU    float64 `json:"cpu_seconds_per_10000"`
	Calls  int64   `json:"calls"`
	Errors int64   `json:"errors"`
	// Slowest and Fastest are the rates of the slowest and the fastest run. They show how
	// stable the result is.
	Slowest float64 `json:"slowest_per_second"`
	Fastest float64 `json:"fastest_per_second"`
	// Allocations and AllocatedBytes are the number and size of the objects that all nodes together
	// allocate on their Go heaps during the runs, divided by Calls. They include background work,
	// but not child processes, the client or its handlers. They are 0 if a node serves no metrics.
	Allocations    float64 `json:"allocations_per_call"`
	AllocatedBytes float64 `json:"allocated_bytes_per_call"`
}

// Memory contains the peak resident memory in bytes: of the largest node process, and of
// all child processes together.
type Memory struct {
	Node     int64 `json:"node_peak_bytes"`
	Children int64 `json:"children_peak_bytes"`
}

// ErrWrong is returned if the farm gave wrong answers during the measurement.
var ErrWrong = errors.New("the farm gave wrong answers")

// MaxInFlight is the maximum number of simultaneous calls. A client has capacity for no more.
const MaxInFlight = 8000

// drainTimeout is the maximum time to wait for unfinished calls at the end of a run.
const drainTimeout = time.Minute

func (s *Settings) applyDefaults() error {
	if s.Nodes == 0 {
		s.Nodes = 3
	}
	if s.Run == 0 {
		s.Run = time.Second
	}
	if s.Runs == 0 {
		s.Runs = 3
	}
	if len(s.InFlight) == 0 {
		s.InFlight = []int{1, 16, 256, 4096}
	}
	if len(s.Workers) == 0 {
		s.Workers = []int{1000, 5000}
	}
	if slices.Min(s.Workers) < 1 {
		return fmt.Errorf("the number of workers is %d, but must be positive", slices.Min(s.Workers))
	}
	if s.Logf == nil {
		s.Logf = func(string, ...any) {}
	}
	for _, name := range s.Only {
		if !HasCase(name) {
			return fmt.Errorf("unknown case %q: use %s or %s", name, strings.Join(Cases(), ", "), workersCase)
		}
	}
	return nil
}

// Run measures a new local farm. If ctx ends first, Run returns the error and the results
// so far.
func Run(ctx context.Context, settings Settings) (*Measurement, error) {
	if err := settings.applyDefaults(); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(settings.Dir, "farm-bench-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	report := &Measurement{CPUs: runtime.NumCPU(), Go: runtime.Version(), Nodes: settings.Nodes}
	if report.Fsync, err = measureFsync(ctx, dir, settings.Run); err != nil {
		return report, err
	}
	// The case "workers" starts farms of its own. All other cases share one farm.
	isUsualCase := func(name string) bool { return name != workersCase }
	if len(settings.Only) == 0 || slices.ContainsFunc(settings.Only, isUsualCase) {
		farm, err := settings.startFarm(ctx, dir)
		if err != nil {
			return report, err
		}
		if err := errors.Join(report.measure(ctx, &settings, farm), farm.Stop()); err != nil {
			return report, err
		}
	}
	if !slices.Contains(settings.Only, workersCase) {
		return report, nil
	}
	for _, workers := range settings.Workers {
		result, err := measureWorkers(ctx, &settings, dir, workers)
		if err != nil {
			return report, fmt.Errorf("%d workers: %w", workers, err)
		}
		report.Workers = append(report.Workers, result)
	}
	return report, nil
}

func (s *Settings) startFarm(ctx context.Context, dir string) (*localfarm.Cluster, error) {
	return localfarm.Start(ctx, localfarm.ClusterOptions{Dir: dir, Binary: s.Binary, Nodes: s.Nodes, Args: s.NodeArgs, Open: s.Open})
}

// measure runs the selected cases on a farm, and adds their results to m.
func (m *Measurement) measure(ctx context.Context, settings *Settings, farm *localfarm.Cluster) error {
	client, err := tasks.Options{Token: farm.Token()}.Dial(ctx, farm.Addrs()...)
	if err != nil {
		return err
	}
	defer client.Close()
	var pids []int
	for i := range farm.Nodes() {
		pids = append(pids, farm.PID(i))
	}
	procs := watchProcesses(pids)
	defer procs.stop()
	metrics := nodeMetrics{addrs: farm.HTTPAddrs(), token: farm.Token()}
	for _, c := range cases {
		if len(settings.Only) > 0 && !slices.Contains(settings.Only, c.name) {
			continue
		}
		load, check, err := c.prepare(ctx, client)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		for _, inFlight := range settings.InFlight {
			result, err := measureCase(ctx, settings, procs, metrics, load, inFlight)
			if err != nil {
				return fmt.Errorf("%s with %d in flight: %w", c.name, inFlight, err)
			}
			result.Case = c.name
			m.Results = append(m.Results, result)
			settings.Logf("%-11s %5d in flight  %8.0f/s  p50 %.2f ms  p99 %.2f ms", c.name, inFlight, result.PerSecond, result.P50, result.P99)
		}
		if err := check(ctx); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	m.Memory = procs.peaks()
	return nil
}

// asyncCall starts one call. When the call ends, done is called once with its error. If the
// call cannot be sent, asyncCall returns an error instead.
type asyncCall func(ctx context.Context, done func(error)) error

// runResult contains the results of one run.
type runResult struct {
	perSecond, p50, p99, cpu float64
	calls, errors            int64
	firstError               error
}

// measureCase measures several runs with the same number of calls in flight, and combines them.
func measureCase(ctx context.Context, settings *Settings, procs *processMonitor, metrics nodeMetrics, load asyncCall, inFlight int) (CaseResult, error) {
	if _, err := measureRun(ctx, procs, load, inFlight, settings.Run/2); err != nil { // warm up
		return CaseResult{}, err
	}
	var runs []runResult
	result := CaseResult{InFlight: inFlight}
	allocatedSinceStart := metrics.start(ctx)
	for range settings.Runs {
		run, err := measureRun(ctx, procs, load, inFlight, settings.Run)
		if err != nil {
			return result, err
		}
		runs = append(runs, run)
		result.Calls += run.calls
		result.Errors += run.errors
	}
	used, err := allocatedSinceStart()
	if err != nil {
		settings.Logf("allocations are not counted: %v", err)
	}
	result.Allocations = used.objects / float64(result.Calls)
	result.AllocatedBytes = used.bytes / float64(result.Calls)
	sortedValues := func(field func(runResult) float64) []float64 {
		values := make([]float64, len(runs))
		for i, run := range runs {
			values[i] = field(run)
		}
		slices.Sort(values)
		return values
	}
	rates := sortedValues(func(run runResult) float64 { return run.perSecond })
	result.PerSecond = median(rates)
	result.Slowest, result.Fastest = rates[0], rates[len(rates)-1]
	result.P50 = median(sortedValues(func(run runResult) float64 { return run.p50 }))
	result.P99 = median(sortedValues(func(run runResult) float64 { return run.p99 }))
	result.CPU = median(sortedValues(func(run runResult) float64 { return run.cpu }))
	return result, nil
}

// generator keeps a fixed number of calls in flight for some time.
type generator struct {
	ctx      context.Context
	call     asyncCall
	until    time.Time
	inFlight sync.WaitGroup
	errors   atomic.Int64

	mu         sync.Mutex
	firstError error
	latencies  []time.Duration
}

// measureRun keeps inFlight calls in flight for a duration, and waits until the last one ends.
func measureRun(ctx context.Context, procs *processMonitor, load asyncCall, inFlight int, duration time.Duration) (runResult, error) {
	before := procs.cpu()
	start := time.Now()
	g := &generator{ctx: ctx, call: load, until: start.Add(duration)}
	g.inFlight.Add(inFlight)
	for range inFlight {
		g.callNext()
	}
	idle := make(chan struct{})
	go func() {
		g.inFlight.Wait()
		close(idle)
	}()
	limit := time.NewTimer(duration + drainTimeout)
	defer limit.Stop()
	select {
	case <-idle:
	case <-ctx.Done():
		return runResult{}, context.Cause(ctx)
	case <-limit.C:
		return runResult{}, fmt.Errorf("some calls have no answer %v after the end of the run", drainTimeout)
	}
	elapsed := time.Since(start)
	calls := int64(len(g.latencies))
	if calls == 0 {
		return runResult{}, fmt.Errorf("no call succeeded: %w", g.firstError)
	}
	slices.Sort(g.latencies)
	return runResult{
		perSecond:  float64(calls) / elapsed.Seconds(),
		p50:        milliseconds(g.latencies[calls/2]),
		p99:        milliseconds(g.latencies[calls*99/100]),
		cpu:        (procs.cpu() - before).Seconds() * 10_000 / float64(calls),
		calls:      calls,
		errors:     g.errors.Load(),
		firstError: g.firstError,
	}, nil
}

// callNext replaces a call that has ended by a new one. It runs in the goroutine that reads
// answers, so the generator uses little CPU time.
func (g *generator) callNext() {
	begun := time.Now()
	if !begun.Before(g.until) {
		g.inFlight.Done()
		return
	}
	err := g.call(g.ctx, func(err error) {
		g.record(begun, err)
		g.callNext()
	})
	if err != nil { // the call was not sent
		g.record(begun, err)
		g.inFlight.Done()
	}
}

func (g *generator) record(begun time.Time, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err != nil {
		g.errors.Add(1)
		if g.firstError == nil {
			g.firstError = err
		}
		return
	}
	g.latencies = append(g.latencies, time.Since(begun))
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// median returns the median of a sorted list.
func median(sorted []float64) float64 {
	n := len(sorted)
	if n%2 == 1 {
		return sorted[n/2]
	}
	return (sorted[n/2-1] + sorted[n/2]) / 2
}
