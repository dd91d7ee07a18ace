package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"farm/cmd/farm/internal/remote/slurm"
	"farm/internal/work/kinds"
	"farm/tasks"
)

const (
	// planEvery is the time between two looks at the waiting work. Each leads to one submission at
	// most.
	planEvery = time.Second
	// The time between two questions for the reason of a pending allocation grows with its age,
	// between these limits.
	firstReasonPause   = 3 * time.Second
	longestReasonPause = 2 * time.Minute
	// repeatAfter is the time after which the user hears the same notice again.
	repeatAfter = time.Hour
)

// The labels of the workers in allocations.
const (
	ViaLabel = "via"
	ViaSlurm = "slurm"
	// OptionsLabel keeps a job out of the allocations of other jobs. The scheduler knows this name.
	OptionsLabel = kinds.AllocationLabel
	// OwnLabel has the value OwnValue with SlurmConfig.OneAttempt. It keeps such a job from the
	// workers of "farm worker --slurm", and from the reuse of results that come from shared
	// allocations. The scheduler knows this label too.
	OwnLabel = "slurm-allocation"
	OwnValue = "own"
)

// SlurmConfig describes the allocations of a Fleet.
type SlurmConfig struct {
	Options slurm.Options
	Max     int               // of the pending and running allocations together
	Labels  map[string]string // that Config.Flags gives the workers
	Job     string            // only this job causes allocations; empty: all work does
	Inputs  int64             // of the job; 0 if their number is unknown

	OneAttempt   bool // each allocation runs only one attempt of Job
	OnlyCommands bool // the workers allow commands, and no programs
}

// submitted returns the options for salloc. A worker passes the warning of --signal on only to
// commands.
func (c *SlurmConfig) submitted() slurm.Options {
	if warning, relayed := c.Options.Warning(); c.OnlyCommands || warning.ToScript {
		return relayed
	}
	return c.Options
}

// allocator keeps as many allocations as the waiting work needs. Only the goroutine of run uses it.
type allocator struct {
	*Fleet
	farm    *tasks.Client
	policy  slurm.Policy
	shape   slurm.Shape      // the labels and resources of the fleet's workers
	lengths slurm.Lengths    // finds tasks that outlast every allocation
	live    []*allocation    // the oldest first
	over    chan *allocation // gets each allocation that has ended

	needed   int                  // further workers for the waiting work
	forLoops int                  // further workers for loops that run without tasks
	askedAt  time.Time            // for the reason of a pending allocation
	told     map[string]time.Time // the time of each recent notice

	broken   []string               // machines on which a job only fails
	failing  map[string]*failingJob // by ID
	machines slurm.Machines         // with OneAttempt
}

// startAllocations begins to submit allocations.
func (f *Fleet) startAllocations() {
	cfg := f.cfg.Slurm
	x := &allocator{Fleet: f, farm: f.nodes.client, policy: slurm.Policy{Max: cfg.Max}, over: make(chan *allocation), told: map[string]time.Time{},
		shape:   slurm.Shape{Options: cfg.Options, Labels: cfg.Labels, Slots: cfg.Options.LeastCPUs()},
		lengths: slurm.Lengths{Options: cfg.Options}, failing: map[string]*failingJob{}}
	if cfg.OneAttempt {
		x.shape.Slots = 1
	}
	if text := slurm.IgnoredCluster(); text != "" {
		x.tell(slog.LevelWarn, "%s", text)
	}
	go func() {
		defer close(f.ended)
		if err := x.run(); err != nil {
			f.err = fmt.Errorf("--slurm: %w", err)
		}
	}()
}

// run returns when no allocation is left and none will follow.
func (x *allocator) run() error {
	ticks := time.NewTicker(planEvery)
	defer ticks.Stop()
	x.plan()
	for x.draining.Err() == nil && (len(x.live) > 0 || x.policy.Stopped() == nil) {
		select {
		case <-x.draining.Done():
		case <-ticks.C:
			x.plan()
		case a := <-x.over:
			if x.cfg.Slurm.OneAttempt && !a.counted { // it can end between two plans
				x.judgeMachines()
			}
			x.live = slices.DeleteFunc(x.live, func(o *allocation) bool { return o == a })
			x.judge(a)
		}
	}
	for range x.live {
		<-x.over
	}
	return x.policy.Stopped()
}

// tell gives the user a notice, unless it is a recent one.
func (x *allocator) tell(level slog.Level, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	maps.DeleteFunc(x.told, func(_ string, at time.Time) bool { return time.Since(at) > repeatAfter })
	if x.told[text].IsZero() {
		x.told[text] = time.Now()
		x.notify(Notice{Level: level, Text: text})
	}
}

// plan measures the waiting work, and then submits or withdraws allocations as the policy decides.
func (x *allocator) plan() {
	x.forgetPardoned()
	// No notice here: the renewal of the token reports a farm that stays away.
	if err := x.measure(); err != nil {
		x.needed, x.forLoops = 0, 0
	}
	count := slurm.Count{Needed: x.needed, ForLoops: x.forLoops, Live: len(x.live)}
	var pending []*allocation
	for _, a := range x.live {
		x.recordAccepted(a)
		if !a.joined {
			count.Coming++
		}
		if a.Node() == "" { // Slurm has not granted it yet
			pending = append(pending, a)
		}
	}
	switch x.policy.Decide(count, time.Now()) {
	case slurm.SubmitOne:
		x.submit()
	case slurm.WithdrawPending:
		for _, a := range pending {
			a.withdraw()
		}
	}
	if err := x.policy.Stopped(); err != nil && len(x.live) > len(pending) && x.draining.Err() == nil {
		x.tell(slog.LevelWarn, "farm asks Slurm for no further allocation: %v", err)
	}
	x.explain(pending)
}

func (x *allocator) recordAccepted(a *allocation) {
	if a.ID() != "" { // Slurm has queued it
		x.policy.Accepted()
		x.recordReady()
	}
}

// measure sets the number of further workers that the work needs.
func (x *allocator) measure() error {
	ctx, cancel := context.WithTimeout(x.draining, callTimeout)
	defer cancel()
	if err := x.learnWorkers(ctx); err != nil {
		return err
	}
	if x.cfg.Slurm.Job != "" {
		return x.measureJob(ctx)
	}
	x.followFailingJobs(ctx)
	demand, err := slurm.Measure(ctx, x.farm, &x.shape)
	x.recordDemand(demand)
	// Misfit is a need of waiting tasks that no worker of this fleet can meet.
	if demand.Misfit != "" {
		x.tell(slog.LevelWarn, "some tasks get no allocation, because they need a worker with %s", demand.Misfit)
	}
	return err
}

func (x *allocator) measureJob(ctx context.Context) error {
	j, err := x.farm.InspectJob(ctx, x.cfg.Slurm.Job)
	if err != nil {
		return err
	}
	if x.cfg.Slurm.OneAttempt {
		x.judgeMachines()
	} else {
		x.leaveBroken(ctx, j)
	}
	demand, err := slurm.MeasureJob(ctx, x.farm, &x.shape, j, x.cfg.Slurm.Inputs)
	x.recordDemand(demand)
	if demand.Misfit != "" && j.Running == 0 {
		x.policy.Stop(fmt.Errorf("the job does not fit its allocations: it needs a worker with %s", demand.Misfit))
		x.drain()
	}
	return err
}

func (x *allocator) recordDemand(d slurm.Demand) {
	x.needed, x.forLoops = d.Workers, d.ForLoops
	if d.Unasked != "" {
		x.tell(slog.LevelWarn, "the options of --slurm ask for too little, unless the cluster gives more: the work needs %s", d.Unasked)
	}
}

// learnWorkers looks at the workers that have just connected.
func (x *allocator) learnWorkers(ctx context.Context) error {
	isNew := func(a *allocation) bool { return a.ready.Load() && !a.joined }
	if !slices.ContainsFunc(x.live, isNew) {
		return nil
	}
	status, err := x.farm.PeekStatus(ctx, false)
	if err != nil {
		return err
	}
	for _, w := range status.Workers {
		if a := x.allocationOf(w.ID); a != nil && isNew(a) && w.Offers.CPUs > 0 {
			a.joined, a.ends = true, w.Ends
			x.lengths.Learn(a.length)
			x.shape.Learn(w, time.Now())
		}
	}
	return nil
}

// allocationOf returns the live allocation of a worker, or nil.
func (x *allocator) allocationOf(worker string) *allocation {
	if i := slices.IndexFunc(x.live, func(a *allocation) bool { return a.worker() == worker }); i >= 0 {
		return x.live[i]
	}
	return nil
}

func (x *allocator) submit() {
	now := time.Now()
	avoided := x.policy.Avoided(now)
	job, err := slurm.Submit(x.cfg.Slurm.submitted(), avoided)
	if err != nil {
		x.recordRefusal(err)
		return
	}
	ctx, withdraw := context.WithCancel(x.draining)
	a := &allocation{Allocation: job, submitted: now, excludes: len(avoided) > 0, withdraw: withdraw}
	x.live = append(x.live, a)
	go func() {
		defer withdraw()
		x.serve(ctx, a)
		x.over <- a
	}()
}

func (x *allocator) recordRefusal(err error) {
	x.policy.Refused(err, time.Now())
	if x.policy.Stopped() == nil {
		x.tell(slog.LevelWarn, "Slurm has not granted an allocation, and farm will ask again: %v", err)
	}
}

// judge tells the policy how an allocation has ended.
func (x *allocator) judge(a *allocation) {
	x.recordAccepted(a)
	// outlasting is an error if a task needs more time than any allocation has.
	outlasting := x.lengths.Judge(a.yield, slurm.Life{Length: a.length, Ready: a.readyAt, End: cmp.Or(a.ends, a.limits.End), Revoked: a.revoked})
	isOwn := x.cfg.Slurm.OneAttempt
	switch {
	// Farm itself has ended the allocation, which says nothing about its use.
	case x.draining.Err() != nil, errors.Is(a.err, context.Canceled), errors.Is(a.err, errShunned), a.dismissed, a.drained:
	case errors.Is(a.err, slurm.ErrSeveralNodes):
		x.policy.Stop(a.err)
	// Slurm has granted nothing, perhaps because only the excluded machines fit.
	case a.Node() == "" && a.excludes && (len(x.live) == 0 || isOwn):
		// With OneAttempt, the live allocations take no further input.
		x.policy.AvoidNone()
	case a.Node() == "", errors.Is(a.err, slurm.ErrUnclaimed):
		x.recordRefusal(a.err)
	case outlasting != nil:
		x.policy.Stop(outlasting)
	case a.yield.Finished, a.yield.Began && a.err == nil:
		x.policy.Useful()
		if a.err != nil {
			x.tell(slog.LevelWarn, "%s: allocation %s has lost its worker: %v", a.Node(), a.ID(), a.err)
		}
	case a.err != nil:
		x.recordUseless(a, a.err)
	// The worker has stayed idle although tasks wait.
	case x.needed > 0 && !a.revoked:
		x.recordUseless(a, errors.New(`its worker could run none of the waiting tasks; "farm status" shows their needs`))
	case x.forLoops > 0 && !a.revoked:
		// The loops have not used the worker, so pause the allocations for them.
		x.policy.Spare(time.Now())
	}
}

func (x *allocator) recordUseless(a *allocation, reason error) {
	x.tell(slog.LevelWarn, "%s: allocation %s has finished no task: %v", a.Node(), a.ID(), reason)
	x.policy.Useless(fmt.Errorf("on %s: %w", a.Node(), reason), a.submitted, time.Now())
	mayBeKilled := a.yield.Began || a.revoked // by a task or by a preemption
	if !mayBeKilled || a.overdue.Load() {
		x.policy.Avoid(a.Node(), time.Now())
	}
}

// explain finds out why the oldest pending allocation waits.
func (x *allocator) explain(pending []*allocation) {
	if len(pending) == 0 {
		x.reason.Store("")
		return
	}
	a := pending[0]
	age := time.Since(a.submitted)
	if a.ID() == "" || age < firstReasonPause || time.Since(x.askedAt) < min(max(age/2, firstReasonPause), longestReasonPause) {
		return
	}
	reason := slurm.Reason(x.draining, a.ID())
	x.askedAt = time.Now()
	x.reason.Store(reason)
	switch {
	case slurm.IsLasting(reason) && a.excludes: // the exclusions may be why the job can never start
		x.policy.AvoidNone()
		for _, o := range pending {
			if o.excludes {
				o.withdraw()
			}
		}
	case slurm.IsLasting(reason):
		x.tell(slog.LevelWarn, "Slurm may never start allocation %s (%s): compare the options of --slurm with the limits of the cluster", a.ID(), reason)
	case reason != "" && len(pending) == len(x.live):
		x.tell(slog.LevelInfo, "allocation %s waits in the queue of Slurm (%s)", a.ID(), reason)
	}
}

// AwaitAccepted waits until Slurm has queued the first allocation. Otherwise it returns Slurm's
// refusal.
func (f *Fleet) AwaitAccepted(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-f.working:
		return nil
	case <-f.ended:
		return f.err
	}
}

// PendingReason returns Slurm's reason why the oldest pending allocation waits, or "".
func (f *Fleet) PendingReason() string {
	reason, _ := f.reason.Load().(string)
	return reason
}
