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

// Settings configure a measurement.
type Settings struct {
	Dir      string        // parent of the temporary folder; empty: the system's default
	Binary   string        // path of the farm command; empty: this program
	Nodes    int           // 0: 3
	Open     bool          // measure a farm without security
	NodeArgs []string      // additional arguments of "farm node"
	Run      time.Duration // length of one run; 0: one second
	Runs     int           // number of runs, of which the report contains the median; 0: 3
	InFlight []int         // numbers of simultaneous calls; 0: 1, 16, 256, 4096
	Only     []string      // names of the cases to measure; empty: those of Cases
	Workers  []int         // numbers of workers in the case "workers"; 0: 1000, 5000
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

// drainTime is the maximum time to wait for unfinished calls at the end of a run.
const drainTime = time.Minute

func (o *Settings) defaults() error {
	if o.Nodes == 0 {
		o.Nodes = 3
	}
	if o.Run == 0 {
		o.Run = time.Second
	}
	if o.Runs == 0 {
		o.Runs = 3
	}
	if len(o.InFlight) == 0 {
		o.InFlight = []int{1, 16, 256, 4096}
	}
	if len(o.Workers) == 0 {
		o.Workers = []int{1000, 5000}
	}
	if slices.Min(o.Workers) < 1 {
		return fmt.Errorf("the number of workers is %d, but must be positive", slices.Min(o.Workers))
	}
	if o.Logf == nil {
		o.Logf = func(string, ...any) {}
	}
	for _, name := range o.Only {
		if !HasCase(name) {
			return fmt.Errorf("unknown case %q: use %s or %s", name, strings.Join(Cases(), ", "), workersCase)
		}
	}
	return nil
}

// Run measures a new local farm. If ctx ends first, Run returns the error and the results
// so far.
func Run(ctx context.Context, o Settings) (*Measurement, error) {
	if err := o.defaults(); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(o.Dir, "farm-bench-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	r := &Measurement{CPUs: runtime.NumCPU(), Go: runtime.Version(), Nodes: o.Nodes}
	if r.Fsync, err = measureFsync(ctx, dir, o.Run); err != nil {
		return r, err
	}
	if len(o.Only) == 0 || slices.ContainsFunc(o.Only, func(name string) bool { return name != workersCase }) {
		farm, err := o.startFarm(ctx, dir)
		if err != nil {
			return r, err
		}
		if err := errors.Join(r.measure(ctx, &o, farm), farm.Stop()); err != nil {
			return r, err
		}
	}
	if !slices.Contains(o.Only, workersCase) {
		return r, nil
	}
	for _, n := range o.Workers {
		res, err := measureWorkers(ctx, &o, dir, n)
		if err != nil {
			return r, fmt.Errorf("%d workers: %w", n, err)
		}
		r.Workers = append(r.Workers, res)
	}
	return r, nil
}

func (o *Settings) startFarm(ctx context.Context, dir string) (*localfarm.Cluster, error) {
	return localfarm.Start(ctx, localfarm.ClusterOptions{Dir: dir, Binary: o.Binary, Nodes: o.Nodes, Args: o.NodeArgs, Open: o.Open})
}

func (r *Measurement) measure(ctx context.Context, o *Settings, farm *localfarm.Cluster) error {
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
	metrics := nodeMetrics{farm.HTTPAddrs(), farm.Token()}
	for _, c := range cases {
		if len(o.Only) > 0 && !slices.Contains(o.Only, c.name) {
			continue
		}
		load, check, err := c.prepare(ctx, client)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		for _, n := range o.InFlight {
			res, err := measureCase(ctx, o, procs, metrics, load, n)
			if err != nil {
				return fmt.Errorf("%s with %d in flight: %w", c.name, n, err)
			}
			res.Case = c.name
			r.Results = append(r.Results, res)
			o.Logf("%-11s %5d in flight  %8.0f/s  p50 %.2f ms  p99 %.2f ms", c.name, n, res.PerSecond, res.P50, res.P99)
		}
		if err := check(ctx); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	r.Memory = procs.peaks()
	return nil
}

// asyncCall starts one call. When the call ends, done is called once with its error.
type asyncCall func(ctx context.Context, done func(error)) error

// measurement contains the results of one run.
type measurement struct {
	perSecond, p50, p99, cpu float64
	calls, errors            int64
	firstError               error
}

func measureCase(ctx context.Context, o *Settings, procs *processes, metrics nodeMetrics, load asyncCall, inFlight int) (CaseResult, error) {
	if _, err := measureRun(ctx, procs, load, inFlight, o.Run/2); err != nil { // warm up
		return CaseResult{}, err
	}
	var runs []measurement
	res := CaseResult{InFlight: inFlight}
	allocated := metrics.start(ctx)
	for range o.Runs {
		x, err := measureRun(ctx, procs, load, inFlight, o.Run)
		if err != nil {
			return res, err
		}
		runs = append(runs, x)
		res.Calls += x.calls
		res.Errors += x.errors
	}
	used, err := allocated()
	if err != nil {
		o.Logf("allocations are not counted: %v", err)
	}
	res.Allocations, res.AllocatedBytes = used.objects/float64(res.Calls), used.bytes/float64(res.Calls)
	of := func(f func(measurement) float64) []float64 {
		out := make([]float64, len(runs))
		for i, x := range runs {
			out[i] = f(x)
		}
		slices.Sort(out)
		return out
	}
	rates := of(func(x measurement) float64 { return x.perSecond })
	res.PerSecond, res.Slowest, res.Fastest = median(rates), rates[0], rates[len(rates)-1]
	res.P50 = median(of(func(x measurement) float64 { return x.p50 }))
	res.P99 = median(of(func(x measurement) float64 { return x.p99 }))
	res.CPU = median(of(func(x measurement) float64 { return x.cpu }))
	return res, nil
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

// measureRun keeps inFlight calls in flight for the duration d, and waits until the last
// one ends.
func measureRun(ctx context.Context, procs *processes, load asyncCall, inFlight int, d time.Duration) (measurement, error) {
	before := procs.cpu()
	begun := time.Now()
	g := &generator{ctx: ctx, call: load, until: begun.Add(d)}
	g.inFlight.Add(inFlight)
	for range inFlight {
		g.callNext()
	}
	idle := make(chan struct{})
	go func() { g.inFlight.Wait(); close(idle) }()
	limit := time.NewTimer(d + drainTime)
	defer limit.Stop()
	select {
	case <-idle:
	case <-ctx.Done():
		return measurement{}, context.Cause(ctx)
	case <-limit.C:
		return measurement{}, fmt.Errorf("some calls have no answer %v after the end of the run", drainTime)
	}
	passed := time.Since(begun)
	calls := int64(len(g.latencies))
	if calls == 0 {
		return measurement{}, fmt.Errorf("no call succeeded: %w", g.firstError)
	}
	slices.Sort(g.latencies)
	return measurement{
		perSecond: float64(calls) / passed.Seconds(),
		p50:       milliseconds(g.latencies[calls/2]), p99: milliseconds(g.latencies[calls*99/100]),
		cpu:   (procs.cpu() - before).Seconds() * 10_000 / float64(calls),
		calls: calls, errors: g.errors.Load(), firstError: g.firstError,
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
