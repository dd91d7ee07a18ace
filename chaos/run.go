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

// This file has the course of a run: setUp starts a cluster, testCluster injects the faults under
// traffic and checks the outcome, and tearDown stops everything.

// RunOptions configure a run.
type RunOptions struct {
	Binary   string // path of the farm command
	Dir      string // parent of the run's folder; empty means the system's temporary folder
	Seed     uint64
	Nodes    int           // number of nodes; 0 means the scenario's default
	LogStore string        // wal or boltdb; empty means wal
	Engine   string        // for all cells: yaegi, or ssa for the vm; empty means the farm's default
	Duration time.Duration // minimum time in which faults are injected; each is injected at least once
	Keep     bool          // keep the run's folder even without violations
	// OldBinary is the path of the farm command of the last release, for the scenario "versions".
	// If it is empty, Run builds the command from the Git history.
	OldBinary string
	// Logf, if not nil, receives progress messages.
	Logf func(format string, args ...any)
}

// harness is the state of one run of a scenario.
type harness struct {
	scenario       Scenario
	options        RunOptions
	dir            string
	cluster        *cluster
	history        *history
	load           *loadGenerator
	report         *Report
	lastNumber     atomic.Int64 // last number used in the name of a namespace or job
	damagesFound   atomic.Int64 // number of times that farm found damage
	childrenKilled atomic.Int64 // number of child processes that the harness killed

	usageBeforeWithoutPool Usage          // without the pools of child processes; see withoutPool
	mostRefused            uint64         // greatest number of late reports that one node has refused
	lateCounters           []*lateCounter // counters of pauseWorker, for checkLateCounters
	largeJobs              []*largeJob    // jobs that the farm must still have, the oldest first
	gaps                   *gapMeter      // nil if the scenario does not measure gaps
	service                service        // empty unless the scenario deploys
	currentFault           string         // name of the present fault

	mu sync.Mutex // protects report
}

const (
	defaultNodes        = 3
	clientConnections   = 4                      // connections that the clients of the traffic share
	warmUpCalls         = 200                    // acknowledged calls before the first fault
	maxViolations       = 50                     // for each promise, so that the report has space for the others
	maxLoggedViolations = 10                     // violations of a promise that are printed during the run
	shortPause          = 400 * time.Millisecond // after a fault, and before a call is repeated
)

// Run executes the scenario. An error means that the harness failed. The report contains the
// violations of farm's promises.
func (s Scenario) Run(ctx context.Context, options RunOptions) (*Report, error) {
	if options.Logf == nil {
		options.Logf = func(string, ...any) {}
	}
	if options.Nodes == 0 || s.fixture != "" { // a fixture fixes the number of nodes
		options.Nodes = max(cmp.Or(s.Nodes, defaultNodes), 1)
	}
	if options.LogStore == "" {
		options.LogStore = "wal"
	}
	if s.fromRelease && options.OldBinary == "" {
		var err error
		if options.OldBinary, err = released.Last.Binary(ctx); err != nil {
			return nil, fmt.Errorf("scenario %s: %w", s.Name, err)
		}
	}
	if s.deploys || s.builds {
		if err := checkPrograms(); err != nil {
			return nil, fmt.Errorf("scenario %s: %w", s.Name, err)
		}
	}
	dir, err := os.MkdirTemp(options.Dir, "farm-chaos-"+s.Name+"-")
	if err != nil {
		return nil, err
	}
	report := &Report{
		Scenario: s.Name, Seed: options.Seed, Nodes: options.Nodes, LogStore: options.LogStore, Engine: options.Engine,
		Outages: map[string][]time.Duration{}, Gaps: map[string][]time.Duration{},
	}
	h := &harness{scenario: s, options: options, dir: dir, report: report}
	h.logf("seed %d, %d nodes, log store %s, engine %s, in %s", options.Seed, options.Nodes, options.LogStore, cmp.Or(options.Engine, "default"), dir)
	if err := h.setUp(ctx); err != nil {
		return h.report, errors.Join(err, h.tearDown(err))
	}
	err = h.testCluster(ctx)
	if tearDownErr := h.tearDown(err); err == nil {
		err = tearDownErr
	}
	if err != nil {
		err = fmt.Errorf("scenario %s, seed %d, in %s: %w", s.Name, options.Seed, dir, err)
	}
	return h.report, err
}

// client returns the client through which faults and checks call the farm.
func (h *harness) client() *tasks.Client { return h.load.clients[0] }

func (h *harness) logf(format string, args ...any) {
	h.options.Logf("%s: "+format, append([]any{h.scenario.Name}, args...)...)
}

// violate records a broken promise.
func (h *harness) violate(promise, format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	v := Violation{Promise: promise, What: fmt.Sprintf(format, args...), At: h.history.now()}
	switch promise {
	case promiseDurable:
		h.report.Lost++
	case promiseOnce:
		h.report.Duplicated++
	case promiseReads:
		h.report.Stale++
	}
	earlier := 0
	for _, other := range h.report.Violations {
		if other.Promise == promise {
			earlier++
		}
	}
	if earlier < maxViolations {
		h.report.Violations = append(h.report.Violations, v)
	}
	if earlier < maxLoggedViolations {
		h.logf("BROKEN %q: %s", v.Promise, v.What)
	}
}

// recordOutage records how long the farm acknowledged no new call during the present fault.
func (h *harness) recordOutage(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.report.Outages[h.currentFault] = append(h.report.Outages[h.currentFault], d)
}

// recordCheck adds what a check has shown to the report.
func (h *harness) recordCheck(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	what := fmt.Sprintf(format, args...)
	if len(h.report.Violations) > 0 {
		what += " (apart from the broken promises)"
	}
	h.report.Checks = append(h.report.Checks, what)
	h.logf("checked: %s", what)
}

// setUp starts the cluster, connects the clients, and creates what the traffic needs.
func (h *harness) setUp(ctx context.Context) error {
	var err error
	if h.history, err = newHistory(filepath.Join(h.dir, "history.jsonl")); err != nil {
		return err
	}
	options := clusterOptions{
		dir:            h.dir,
		binary:         h.options.Binary,
		logStore:       h.options.LogStore,
		nodes:          h.options.Nodes,
		handlerWorkers: h.scenario.handlerWorkers,
		machines:       h.scenario.machines,
		drainTimeout:   h.scenario.drainTimeout,
		runsPrograms:   h.scenario.runsPrograms,
		args:           h.scenario.args,
		smallDisk:      h.scenario.smallDisk,
	}
	if h.scenario.fixture != "" {
		options.fixture = h.scenario.fixture + "-" + h.options.LogStore
	}
	if h.scenario.fromRelease {
		options.oldBinary = h.options.OldBinary
	}
	h.cluster, err = startCluster(ctx, options)
	if err != nil {
		return err
	}
	h.load = &loadGenerator{Traffic: h.scenario.Traffic, history: h.history, violate: h.violate, seed: h.options.Seed, engine: h.options.Engine,
		requests: requests{tasks: map[string]tasks.Task{}, firstTimes: map[string]time.Time{}}}
	for range clientConnections {
		client, err := h.cluster.dial(ctx, callTimeout)
		if err != nil {
			return err
		}
		h.load.clients = append(h.load.clients, client)
	}
	if h.scenario.fixture != "" {
		if err := h.checkFixture(ctx); err != nil {
			return err
		}
	}
	if h.scenario.deploys {
		if err := h.startService(ctx); err != nil {
			return err
		}
	}
	return h.load.createQueues(ctx)
}

// testCluster runs the traffic, the faults and the checks.
func (h *harness) testCluster(ctx context.Context) error {
	begun := time.Now()
	h.history.restartGap()
	h.load.start(ctx)
	if h.scenario.measuresGaps {
		h.gaps = startGapMeter(ctx, h.load)
	}
	err := h.injectFaults(ctx)
	if h.gaps != nil {
		h.gaps.stop()
	}
	h.load.finish()
	h.report.Took = time.Since(begun)
	if err == nil {
		err = h.check(ctx)
	}
	return err
}

// injectFaults injects all faults once, in a random order. Random ones follow until
// RunOptions.Duration is over, and the faults have had the effects that the scenario needs.
func (h *harness) injectFaults(ctx context.Context) error {
	r := rand.New(rand.NewPCG(h.options.Seed, 0))
	names := slices.Clone(h.scenario.Faults)
	shuffle(r, names)
	if err := h.awaitTraffic(ctx); err != nil {
		return err
	}
	begun := time.Now()
	needsMore := func(injected int) bool {
		if injected < len(names) || time.Since(begun) < h.options.Duration {
			return true
		}
		return h.lacksEvidence() && injected < maxFaultPasses*len(names)
	}
	for i := 0; needsMore(i); i++ {
		name := names[i%len(names)]
		if i >= len(names) {
			name = names[r.IntN(len(names))]
		}
		// Each fault has its own random generator. Otherwise the number of values that one
		// fault uses would change all later faults.
		if err := h.injectFault(ctx, name, rand.New(rand.NewPCG(h.options.Seed, r.Uint64()))); err != nil {
			return err
		}
		h.countLateReports(ctx) // updates h.mostRefused before a later fault restarts the node
	}
	if last := h.scenario.lastFault; last != "" {
		return h.injectFault(ctx, last, r)
	}
	return nil
}

// maxFaultPasses is how often a run repeats its faults at most, if they have not had the effect
// that it needs.
const maxFaultPasses = 3

// lacksEvidence reports whether the scenario needs an effect that its random faults have not had
// yet.
func (h *harness) lacksEvidence() bool {
	lacksRefusals := h.scenario.needsRefusals && h.mostRefused == 0
	lacksDamage := h.scenario.needsDamage && h.damagesFound.Load() == 0
	return lacksRefusals || lacksDamage
}

// awaitTraffic waits until there is traffic, and then records the resource usage before the first
// fault.
func (h *harness) awaitTraffic(ctx context.Context) error {
	err := h.waitUntil(ctx, "clients have enough acknowledged calls", func() bool { return h.history.acks.Load() > warmUpCalls })
	h.report.Before, h.usageBeforeWithoutPool = h.usage(ctx)
	return err
}

// injectFault injects one fault into a healthy cluster, waits until the cluster has recovered, and
// adds the fault to the report.
func (h *harness) injectFault(ctx context.Context, name string, r *rand.Rand) error {
	f, ok := faults[name]
	if !ok {
		return fmt.Errorf("there is no fault %q", name)
	}
	if err := h.cluster.awaitHealthy(ctx); err != nil {
		return h.reportUnhealthy(ctx, "before "+name, err)
	}
	h.currentFault = name
	at := h.history.now()
	if h.gaps != nil {
		if err := h.gaps.restart(ctx); err != nil {
			return err
		}
	}
	evidence, err := f.inject(ctx, h, r)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if name == "kill-context" {
		h.childrenKilled.Add(1) // checkTasks accepts one crashed task for each such kill
	}
	if err := h.cluster.awaitHealthy(ctx); err != nil {
		return h.reportUnhealthy(ctx, fmt.Sprintf("after %s (%s)", name, evidence), err)
	}
	// A healthy cluster does not mean that clients already reach it.
	if err := h.awaitAcknowledgement(ctx, h.history.nextAck()); err != nil {
		return fmt.Errorf("after %s (%s): %w", name, evidence, err)
	}
	if h.gaps != nil {
		h.report.Gaps[name] = append(h.report.Gaps[name], h.gaps.longest())
	}
	took := h.history.now() - at
	h.report.Faults = append(h.report.Faults, InjectedFault{Fault: name, At: at, Took: took, Evidence: evidence})
	h.logf("%s: %s (healthy after %v; %d calls acknowledged)", name, evidence, took.Round(10*time.Millisecond), h.history.acks.Load())
	return sleep(ctx, shortPause)
}

// reportUnhealthy records that the cluster did not become healthy, unless the run was cancelled. It
// returns err.
func (h *harness) reportUnhealthy(ctx context.Context, when string, err error) error {
	if ctx.Err() != nil {
		return err
	}
	promise := promiseLive
	for _, n := range h.cluster.members() {
		if n.proc == nil || !n.proc.hasExited() {
			continue
		}
		if code, _ := n.proc.exitStatus(); code == exitDiverged {
			promise = promiseOneState
		}
	}
	h.violate(promise, "%s: %v", when, err)
	return err
}

// tearDown stops all processes. It deletes the run's folder, unless the run has ended with a
// failure or found a violation, or RunOptions.Keep is set.
func (h *harness) tearDown(failure error) error {
	for _, client := range h.load.clientsOrNone() {
		_ = client.Close()
	}
	var err error
	if h.cluster != nil {
		err = h.cluster.stop()
		if err == nil && len(h.report.Checks) > 0 { // the run has come as far as its checks
			h.checkFolders()
		}
		h.cluster.unmount()
	}
	h.report.sortViolations()
	if h.history != nil {
		err = errors.Join(err, h.history.close())
	}
	passed := failure == nil && err == nil && len(h.report.Violations) == 0 && len(h.report.Checks) > 0
	if passed && !h.options.Keep {
		return os.RemoveAll(h.dir)
	}
	h.report.Folder = h.dir
	return errors.Join(err, h.report.save(h.dir))
}

// waitUntil waits until happened returns true. It returns an error after healthTimeout.
func (h *harness) waitUntil(ctx context.Context, what string, happened func() bool) error {
	limited, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	err := poll(limited, func() (bool, error) { return happened(), nil })
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("timed out after %v, waiting until %s", healthTimeout, what)
	}
	return err
}

// awaitLeader waits until the cluster has a leader, and returns it.
func (h *harness) awaitLeader(ctx context.Context) (n *node, err error) {
	err = h.waitUntil(ctx, "a node leads", func() bool {
		n = h.cluster.leader(ctx)
		return n != nil
	})
	return n, err
}

func shuffle[T any](r *rand.Rand, list []T) {
	r.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
}
