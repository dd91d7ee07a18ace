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

// This file has the control loop of --slurm. Once a second, plan measures the waiting work, and
// lets slurm.Policy decide whether to submit or withdraw allocations. Each allocation runs in its
// own goroutine, and recordEnd tells the policy whether it was of use.
//
// The allocator also keeps work away from machines that seem broken. To shun a machine is to
// exclude it from submissions and to start no worker on it. broken.go, suspect.go and machines.go
// find such machines.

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

// sallocOptions returns the options for salloc. If the user asks for a signal before the time limit
// (--signal), and that signal is meant for commands or for the batch script, the options make Slurm
// send a carrier signal instead, which the worker passes on to its commands.
func (c *SlurmConfig) sallocOptions() slurm.Options {
	if warning, relayed := c.Options.Warning(); c.OnlyCommands || warning.ToScript {
		return relayed
	}
	return c.Options
}

// allocator keeps as many allocations as the waiting work needs. Only the goroutine of run uses it.
type allocator struct {
	*Fleet
	client   *tasks.Client
	policy   slurm.Policy
	shape    slurm.Shape      // the labels and resources of the fleet's workers
	lengths  slurm.Lengths    // finds tasks that outlast every allocation
	live     []*allocation    // the oldest first
	finished chan *allocation // gets each allocation that has ended

	needed        int                  // further workers for the waiting work
	forLoops      int                  // further workers for loops that run without tasks
	reasonAskedAt time.Time            // when Slurm was last asked why an allocation is pending
	notifiedAt    map[string]time.Time // the time of each recent notice

	broken   []string               // machines on which a job only fails
	failing  map[string]*failingJob // the jobs that may have met a broken machine, by ID
	machines slurm.Machines         // finds broken machines with OneAttempt
}

// startAllocations begins to submit allocations.
func (f *Fleet) startAllocations() {
	cfg := f.cfg.Slurm
	al := &allocator{
		Fleet:      f,
		client:     f.nodes.client,
		policy:     slurm.Policy{Max: cfg.Max},
		shape:      slurm.Shape{Options: cfg.Options, Labels: cfg.Labels, Slots: cfg.Options.LeastCPUs()},
		lengths:    slurm.Lengths{Options: cfg.Options},
		finished:   make(chan *allocation),
		notifiedAt: map[string]time.Time{},
		failing:    map[string]*failingJob{},
	}
	if cfg.OneAttempt {
		al.shape.Slots = 1
	}
	if text := slurm.IgnoredCluster(); text != "" {
		al.notifyOnce(slog.LevelWarn, "%s", text)
	}
	go func() {
		defer close(f.ended)
		if err := al.run(); err != nil {
			f.err = fmt.Errorf("--slurm: %w", err)
		}
	}()
}

// run returns when no allocation is left and none will follow.
func (al *allocator) run() error {
	ticks := time.NewTicker(planEvery)
	defer ticks.Stop()
	al.plan()
	for al.draining.Err() == nil && (len(al.live) > 0 || al.policy.Stopped() == nil) {
		select {
		case <-al.draining.Done():
		case <-ticks.C:
			al.plan()
		case alloc := <-al.finished:
			// An attempt can begin and end between two plans. Count its outcome while its
			// allocation is still live.
			if al.cfg.Slurm.OneAttempt && !alloc.counted {
				al.judgeMachines()
			}
			al.live = slices.DeleteFunc(al.live, func(other *allocation) bool { return other == alloc })
			al.recordEnd(alloc)
		}
	}
	for range al.live {
		<-al.finished
	}
	return al.policy.Stopped()
}

// notifyOnce gives the user a notice, unless it is a recent one.
func (al *allocator) notifyOnce(level slog.Level, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	maps.DeleteFunc(al.notifiedAt, func(_ string, at time.Time) bool { return time.Since(at) > repeatAfter })
	if al.notifiedAt[text].IsZero() {
		al.notifiedAt[text] = time.Now()
		al.notify(Notice{Level: level, Text: text})
	}
}

// plan measures the waiting work, and then submits or withdraws allocations as the policy decides.
func (al *allocator) plan() {
	al.forgetPardoned()
	// No notice here: the renewal of the token reports a farm that stays away.
	if err := al.measureDemand(); err != nil {
		al.needed, al.forLoops = 0, 0
	}
	count := slurm.Count{Needed: al.needed, ForLoops: al.forLoops, Live: len(al.live)}
	var pending []*allocation
	for _, alloc := range al.live {
		al.recordAccepted(alloc)
		if !alloc.joined {
			count.Coming++
		}
		if alloc.Node() == "" { // Slurm has not granted it yet
			pending = append(pending, alloc)
		}
	}
	switch al.policy.Decide(count, time.Now()) {
	case slurm.SubmitOne:
		al.submit()
	case slurm.WithdrawPending:
		for _, alloc := range pending {
			alloc.withdraw()
		}
	}
	// Without a granted allocation, run soon returns the reason for the stop.
	hasGranted := len(al.live) > len(pending)
	if err := al.policy.Stopped(); err != nil && hasGranted && al.draining.Err() == nil {
		al.notifyOnce(slog.LevelWarn, "farm asks Slurm for no further allocation: %v", err)
	}
	al.explainPending(pending)
}

// recordAccepted tells the policy and AwaitAccepted if Slurm has queued the allocation.
func (al *allocator) recordAccepted(alloc *allocation) {
	if alloc.ID() != "" {
		al.policy.Accepted()
		al.recordReady()
	}
}

// measureDemand sets the number of further workers that the work needs. On the way, it learns of
// new workers and looks for broken machines.
func (al *allocator) measureDemand() error {
	ctx, cancel := context.WithTimeout(al.draining, callTimeout)
	defer cancel()
	if err := al.learnWorkers(ctx); err != nil {
		return err
	}
	if al.cfg.Slurm.Job != "" {
		return al.measureJobDemand(ctx)
	}
	al.followFailingJobs(ctx)
	demand, err := slurm.Measure(ctx, al.client, &al.shape)
	al.recordDemand(demand)
	// Misfit is a need of waiting tasks that no worker of this fleet can meet.
	if demand.Misfit != "" {
		al.notifyOnce(slog.LevelWarn, "some tasks get no allocation, because they need a worker with %s", demand.Misfit)
	}
	return err
}

// measureJobDemand is measureDemand for a fleet that serves one job. It ends the fleet if that job
// can run neither in the allocations nor elsewhere.
func (al *allocator) measureJobDemand(ctx context.Context) error {
	job, err := al.client.InspectJob(ctx, al.cfg.Slurm.Job)
	if err != nil {
		return err
	}
	if al.cfg.Slurm.OneAttempt {
		al.judgeMachines()
	} else {
		al.avoidBrokenMachines(ctx, job)
	}
	demand, err := slurm.MeasureJob(ctx, al.client, &al.shape, job, al.cfg.Slurm.Inputs)
	al.recordDemand(demand)
	if demand.Misfit != "" && job.Running == 0 {
		al.policy.Stop(fmt.Errorf("the job does not fit its allocations: it needs a worker with %s", demand.Misfit))
		al.drain()
	}
	return err
}

func (al *allocator) recordDemand(d slurm.Demand) {
	al.needed, al.forLoops = d.Workers, d.ForLoops
	if d.Unasked != "" {
		al.notifyOnce(slog.LevelWarn, "the options of --slurm ask for too little, unless the cluster gives more: the work needs %s", d.Unasked)
	}
}

// learnWorkers marks the allocations whose workers have just joined the farm, and learns from these
// workers what an allocation offers.
func (al *allocator) learnWorkers(ctx context.Context) error {
	isNew := func(alloc *allocation) bool { return alloc.ready.Load() && !alloc.joined }
	if !slices.ContainsFunc(al.live, isNew) {
		return nil
	}
	status, err := leaderStatus(ctx, al.client)
	if err != nil {
		return err
	}
	for _, w := range status.Workers {
		hasOffers := w.Offers.CPUs > 0
		if alloc := al.allocationOf(w.ID); alloc != nil && isNew(alloc) && hasOffers {
			alloc.joined, alloc.ends = true, w.Ends
			al.lengths.Learn(alloc.length)
			al.shape.Learn(w, time.Now())
		}
	}
	return nil
}

// allocationOf returns the live allocation of a worker, or nil.
func (al *allocator) allocationOf(worker string) *allocation {
	if i := slices.IndexFunc(al.live, func(alloc *allocation) bool { return alloc.worker() == worker }); i >= 0 {
		return al.live[i]
	}
	return nil
}

func (al *allocator) submit() {
	now := time.Now()
	avoided := al.policy.Avoided(now)
	submission, err := slurm.Submit(al.cfg.Slurm.sallocOptions(), avoided)
	if err != nil {
		al.recordRefusal(err)
		return
	}
	ctx, withdraw := context.WithCancel(al.draining)
	alloc := &allocation{Allocation: submission, submitted: now, excludes: len(avoided) > 0, withdraw: withdraw}
	al.live = append(al.live, alloc)
	go func() {
		defer withdraw()
		al.runAllocation(ctx, alloc)
		al.finished <- alloc
	}()
}

func (al *allocator) recordRefusal(err error) {
	al.policy.Refused(err, time.Now())
	if al.policy.Stopped() == nil {
		al.notifyOnce(slog.LevelWarn, "Slurm has not granted an allocation, and farm will ask again: %v", err)
	}
}

// recordEnd tells the policy how an allocation has ended.
func (al *allocator) recordEnd(alloc *allocation) {
	al.recordAccepted(alloc)
	life := slurm.Life{Length: alloc.length, Ready: alloc.readyAt, End: cmp.Or(alloc.ends, alloc.limits.End), Revoked: alloc.revoked}
	tooShortErr := al.lengths.Judge(alloc.yield, life) // a task needs more time than any allocation has
	endedByFarm := al.draining.Err() != nil || alloc.dismissed || alloc.drained ||
		errors.Is(alloc.err, context.Canceled) || errors.Is(alloc.err, errShunned)
	if endedByFarm { // that says nothing about the use of the allocation
		return
	}
	neverGranted := alloc.Node() == ""
	// With OneAttempt, the live allocations take no further input.
	noOtherTakesWork := len(al.live) == 0 || al.cfg.Slurm.OneAttempt
	switch {
	case errors.Is(alloc.err, slurm.ErrSeveralNodes):
		al.policy.Stop(alloc.err)
	case neverGranted && alloc.excludes && noOtherTakesWork:
		// Perhaps only the excluded machines fit the options.
		al.policy.AvoidNone()
	case neverGranted, errors.Is(alloc.err, slurm.ErrUnclaimed):
		al.recordRefusal(alloc.err)
	case tooShortErr != nil:
		al.policy.Stop(tooShortErr)
	case alloc.yield.Finished, alloc.yield.Began && alloc.err == nil:
		al.policy.Useful()
		if alloc.err != nil {
			al.notifyOnce(slog.LevelWarn, "%s: allocation %s has lost its worker: %v", alloc.Node(), alloc.ID(), alloc.err)
		}
	case alloc.err != nil:
		al.recordUseless(alloc, alloc.err)
	case al.needed > 0 && !alloc.revoked:
		// The worker has stayed idle although tasks wait.
		al.recordUseless(alloc, errors.New(`its worker could run none of the waiting tasks; "farm status" shows their needs`))
	case al.forLoops > 0 && !alloc.revoked:
		// The loops have not used the worker, so pause the allocations for them.
		al.policy.Spare(time.Now())
	}
}

// recordUseless records an allocation that has finished no task. Later submissions exclude its
// machine, unless something else may have killed the worker.
func (al *allocator) recordUseless(alloc *allocation, reason error) {
	al.notifyOnce(slog.LevelWarn, "%s: allocation %s has finished no task: %v", alloc.Node(), alloc.ID(), reason)
	al.policy.Useless(fmt.Errorf("on %s: %w", alloc.Node(), reason), alloc.submitted, time.Now())
	mayBeKilled := alloc.yield.Began || alloc.revoked // by a task or by a preemption
	if !mayBeKilled || alloc.overdue.Load() {
		al.policy.Avoid(alloc.Node(), time.Now())
	}
}

// explainPending asks Slurm now and then why the oldest pending allocation waits, and tells the
// user. If the exclusions of farm may be the cause, it withdraws the allocations that have them.
func (al *allocator) explainPending(pending []*allocation) {
	if len(pending) == 0 {
		al.pendingReason.Store("")
		return
	}
	alloc := pending[0]
	age := time.Since(alloc.submitted)
	pause := min(max(age/2, firstReasonPause), longestReasonPause)
	if alloc.ID() == "" || age < firstReasonPause || time.Since(al.reasonAskedAt) < pause {
		return
	}
	reason := slurm.Reason(al.draining, alloc.ID())
	al.reasonAskedAt = time.Now()
	al.pendingReason.Store(reason)
	switch {
	case slurm.IsLasting(reason) && alloc.excludes: // the exclusions may be why the job can never start
		al.policy.AvoidNone()
		for _, other := range pending {
			if other.excludes {
				other.withdraw()
			}
		}
	case slurm.IsLasting(reason):
		al.notifyOnce(slog.LevelWarn, "Slurm may never start allocation %s (%s): compare the options of --slurm with the limits of the cluster", alloc.ID(), reason)
	case reason != "" && len(pending) == len(al.live): // no allocation runs
		al.notifyOnce(slog.LevelInfo, "allocation %s waits in the queue of Slurm (%s)", alloc.ID(), reason)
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
	reason, _ := f.pendingReason.Load().(string)
	return reason
}
