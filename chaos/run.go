package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/released"
	"farm/tasks"
)

// RunOptions configure a run.
type RunOptions struct {
	Binary   string // path of the farm command
	Dir      string // parent of the run's folder; empty means the system's temporary folder
	Seed     uint64
	Nodes    int           // number of nodes; 0 means the scenario's default
	LogStore string        // wal or boltdb; empty means wal
	Engine   string        // engine for all cells, yaegi or ssa; empty means the farm's default
	Duration time.Duration // minimum time in which faults are injected; each is injected at least once
	Keep     bool          // keep the run's folder even without violations
	// OldBinary is the path of the farm command of the last release, for the scenario "versions".
	// If it is empty, Run builds the command from the Git history.
	OldBinary string
	// Logf, if not nil, receives progress messages.
	Logf func(format string, args ...any)
}

// run is the state of a running scenario.
type run struct {
	scenario       Scenario
	options        RunOptions
	dir            string
	cluster        *cluster
	history        *history
	load           *load
	report         *Report
	lastNumber     atomic.Int64 // last number used in the name of a namespace or job
	damagesFound   atomic.Int64 // number of times that farm found damage
	childrenKilled atomic.Int64 // number of child processes that the harness killed

	ownBefore    Usage          // before the first fault, without child processes
	mostRefused  uint64         // greatest number of late reports that one node has refused
	lateCounters []*lateCounter // counters of pauseWorker, for checkLateCounters
	largeJobs    []*largeJob    // jobs that the farm must still have, the oldest first
	gaps         *gapMeter      // nil if the scenario does not measure gaps
	service      service        // empty unless the scenario deploys
	currentFault string         // name of the present fault

	mu sync.Mutex // protects report
}

// Limits of a run.
const (
	maxViolations = 50 // for each promise, so that the report has space for the others
	maxTold       = 10 // violations of a promise that are printed during the run
	pauseBetween  = 400 * time.Millisecond
)

// Run executes the scenario. An error means that the harness failed. The report contains the
// violations of farm's promises.
func (s Scenario) Run(ctx context.Context, o RunOptions) (*Report, error) {
	if o.Logf == nil {
		o.Logf = func(string, ...any) {}
	}
	if o.Nodes == 0 || s.fixture != "" {
		o.Nodes = max(s.Nodes, 1)
		if s.Nodes == 0 {
			o.Nodes = 3
		}
	}
	if o.LogStore == "" {
		o.LogStore = "wal"
	}
	if s.fromRelease && o.OldBinary == "" {
		var err error
		if o.OldBinary, err = released.Last.Binary(ctx); err != nil {
			return nil, fmt.Errorf("scenario %s: %w", s.Name, err)
		}
	}
	if s.deploys || s.builds {
		if err := checkPrograms(); err != nil {
			return nil, fmt.Errorf("scenario %s: %w", s.Name, err)
		}
	}
	dir, err := os.MkdirTemp(o.Dir, "farm-chaos-"+s.Name+"-")
	if err != nil {
		return nil, err
	}
	x := &run{scenario: s, options: o, dir: dir, report: &Report{Scenario: s.Name, Seed: o.Seed, Nodes: o.Nodes, LogStore: o.LogStore, Engine: o.Engine, Outages: map[string][]time.Duration{}, Gaps: map[string][]time.Duration{}}}
	x.logf("seed %d, %d nodes, log store %s, engine %s, in %s", o.Seed, o.Nodes, o.LogStore, cmp.Or(o.Engine, "default"), dir)
	if err := x.setUp(ctx); err != nil {
		return x.report, errors.Join(err, x.tearDown(err))
	}
	err = x.testCluster(ctx)
	if e := x.tearDown(err); err == nil {
		err = e
	}
	if err != nil {
		err = fmt.Errorf("scenario %s, seed %d, in %s: %w", s.Name, o.Seed, dir, err)
	}
	return x.report, err
}

func (x *run) logf(format string, args ...any) {
	x.options.Logf("%s: "+format, append([]any{x.scenario.Name}, args...)...)
}

// violate records a broken promise.
func (x *run) violate(promise, format string, args ...any) {
	x.mu.Lock()
	defer x.mu.Unlock()
	v := Violation{Promise: promise, What: fmt.Sprintf(format, args...), At: x.history.now()}
	switch promise {
	case promiseDurable:
		x.report.Lost++
	case promiseOnce:
		x.report.Duplicated++
	case promiseReads:
		x.report.Stale++
	}
	n := 0
	for _, other := range x.report.Violations {
		if other.Promise == promise {
			n++
		}
	}
	if n < maxViolations {
		x.report.Violations = append(x.report.Violations, v)
	}
	if n < maxTold {
		x.logf("BROKEN %q: %s", v.Promise, v.What)
	}
}

func (x *run) recordOutage(d time.Duration) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.report.Outages[x.currentFault] = append(x.report.Outages[x.currentFault], d)
}

// checked records what a check has shown.
func (x *run) checked(format string, args ...any) {
	x.mu.Lock()
	defer x.mu.Unlock()
	what := fmt.Sprintf(format, args...)
	if len(x.report.Violations) > 0 {
		what += " (apart from the broken promises)"
	}
	x.report.Checks = append(x.report.Checks, what)
	x.logf("checked: %s", what)
}

func (x *run) setUp(ctx context.Context) error {
	var err error
	if x.history, err = newHistory(filepath.Join(x.dir, "history.jsonl")); err != nil {
		return err
	}
	o := clusterOptions{workers: x.scenario.workers, machines: x.scenario.machines, files: x.scenario.files, dir: x.dir, binary: x.options.Binary, logStore: x.options.LogStore, nodes: x.options.Nodes, args: x.scenario.args, smallDisk: x.scenario.smallDisk}
	o.drainTimeout = x.scenario.drainTimeout
	if x.scenario.fixture != "" {
		o.fixture = x.scenario.fixture + "-" + x.options.LogStore
	}
	if x.scenario.fromRelease {
		o.oldBinary = x.options.OldBinary
	}
	x.cluster, err = startCluster(ctx, o)
	if err != nil {
		return err
	}
	x.load = &load{Traffic: x.scenario.Traffic, history: x.history, violate: x.violate, seed: x.options.Seed, engine: x.options.Engine,
		requests: requests{tasks: map[string]tasks.Task{}, firstTimes: map[string]time.Time{}}}
	for range 4 {
		cl, err := x.cluster.dial(ctx, patience)
		if err != nil {
			return err
		}
		x.load.clients = append(x.load.clients, cl)
	}
	if x.scenario.fixture != "" {
		if err := x.checkFixture(ctx); err != nil {
			return err
		}
	}
	if x.scenario.deploys {
		if err := x.startService(ctx); err != nil {
			return err
		}
	}
	return x.load.openQueues(ctx)
}

// testCluster runs the traffic, the faults and the checks.
func (x *run) testCluster(ctx context.Context) error {
	begun := time.Now()
	x.history.restartGap()
	x.load.start(ctx)
	if x.scenario.measuresGaps {
		x.gaps = startGapMeter(ctx, x.load)
	}
	err := x.injectFaults(ctx)
	if x.gaps != nil {
		x.gaps.stop()
	}
	x.load.finish()
	x.report.Took = time.Since(begun)
	if err == nil {
		err = x.check(ctx)
	}
	return err
}

// injectFaults injects all faults once and then random ones until RunOptions.Duration is over.
func (x *run) injectFaults(ctx context.Context) error {
	r := rand.New(rand.NewPCG(x.options.Seed, 0))
	first := slices.Clone(x.scenario.Faults)
	r.Shuffle(len(first), func(a, b int) { first[a], first[b] = first[b], first[a] })
	if err := x.awaitTraffic(ctx); err != nil {
		return err
	}
	begun := time.Now()
	for i := 0; i < len(first) || time.Since(begun) < x.options.Duration || x.lacksEvidence() && i < maxRounds*len(first); i++ {
		name := first[i%len(first)]
		if i >= len(first) {
			name = first[r.IntN(len(first))]
		}
		// Each fault has its own random generator. Otherwise the number of values that one
		// fault uses would change all later faults.
		if err := x.injectFault(ctx, name, rand.New(rand.NewPCG(x.options.Seed, r.Uint64()))); err != nil {
			return err
		}
		x.lateReports(ctx) // updates x.mostRefused before a later fault restarts the node
	}
	if last := x.scenario.lastFault; last != "" {
		return x.injectFault(ctx, last, r)
	}
	return nil
}

// maxRounds is how often a run repeats its faults at most, if they have not had the effect that it
// needs.
const maxRounds = 3

// lacksEvidence reports whether the scenario needs an effect that its random faults have not had
// yet.
func (x *run) lacksEvidence() bool {
	return x.scenario.needsRefusals && x.mostRefused == 0 || x.scenario.needsDamage && x.damagesFound.Load() == 0
}

// awaitTraffic waits until there is traffic, and then records the resource usage before the first
// fault.
func (x *run) awaitTraffic(ctx context.Context) error {
	err := x.waitUntil(ctx, "clients have enough acknowledged calls", func() bool { return x.history.acks.Load() > 200 })
	x.report.Before, x.ownBefore = x.usage(ctx)
	return err
}

func (x *run) injectFault(ctx context.Context, name string, r *rand.Rand) error {
	f, ok := faults[name]
	if !ok {
		return fmt.Errorf("there is no fault %q", name)
	}
	if err := x.cluster.awaitHealthy(ctx); err != nil {
		return x.reportUnhealthy(ctx, "before "+name, err)
	}
	x.currentFault = name
	at := x.history.now()
	if x.gaps != nil {
		if err := x.gaps.begin(ctx); err != nil {
			return err
		}
	}
	evidence, err := f.inject(ctx, x, r)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if name == "kill-context" {
		x.childrenKilled.Add(1)
	}
	if err := x.cluster.awaitHealthy(ctx); err != nil {
		return x.reportUnhealthy(ctx, fmt.Sprintf("after %s (%s)", name, evidence), err)
	}
	// A healthy cluster does not mean that clients already reach it.
	if err := x.awaitAcknowledgement(ctx, x.history.nextAck()); err != nil {
		return fmt.Errorf("after %s (%s): %w", name, evidence, err)
	}
	if x.gaps != nil {
		x.report.Gaps[name] = append(x.report.Gaps[name], x.gaps.longest())
	}
	took := x.history.now() - at
	x.report.Faults = append(x.report.Faults, InjectedFault{Fault: name, At: at, Took: took, Evidence: evidence})
	x.logf("%s: %s (healthy after %v; %d calls acknowledged)", name, evidence, took.Round(10*time.Millisecond), x.history.acks.Load())
	return sleep(ctx, pauseBetween)
}

// reportUnhealthy records that the cluster did not become healthy.
func (x *run) reportUnhealthy(ctx context.Context, when string, err error) error {
	if ctx.Err() != nil {
		return err
	}
	promise := promiseLive
	for _, n := range x.cluster.members() {
		if n.proc == nil || !n.proc.hasExited() {
			continue
		}
		if code, _ := n.proc.exitStatus(); code == exitDiverged {
			promise = promiseOne
		}
	}
	x.violate(promise, "%s: %v", when, err)
	return err
}

// tearDown stops all processes. It deletes the run's folder, unless the run has ended with a
// failure or found a violation, or RunOptions.Keep is set.
func (x *run) tearDown(failure error) error {
	for _, cl := range x.load.clientsOrNone() {
		_ = cl.Close()
	}
	var err error
	if x.cluster != nil {
		err = x.cluster.stop()
		if err == nil && len(x.report.Checks) > 0 { // the run has come as far as its checks
			x.checkFolders()
		}
		x.cluster.unmount()
	}
	x.report.sortViolations()
	if x.history != nil {
		err = errors.Join(err, x.history.close())
	}
	passed := failure == nil && err == nil && len(x.report.Violations) == 0 && len(x.report.Checks) > 0
	if passed && !x.options.Keep {
		return os.RemoveAll(x.dir)
	}
	x.report.Folder = x.dir
	return errors.Join(err, x.report.save(x.dir))
}

// waitUntil waits until happened returns true. It returns an error after healthLimit.
func (x *run) waitUntil(ctx context.Context, what string, happened func() bool) error {
	limited, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	err := poll(limited, func() (bool, error) { return happened(), nil })
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("timed out after %v, waiting until %s", healthLimit, what)
	}
	return err
}

// awaitLeader waits until the cluster has a leader, and returns it.
func (x *run) awaitLeader(ctx context.Context) (n *node, err error) {
	err = x.waitUntil(ctx, "a node leads", func() bool {
		n = x.cluster.leader(ctx)
		return n != nil
	})
	return n, err
}
