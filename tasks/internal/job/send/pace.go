package send

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
)

// One rule sizes the batches of all maps. The first inputs go singly, one for each slot of the farm.
// As soon as one of them has ended within mapjob.YieldTime, the inputs count as quick, and a batch gets
// a large share of the inputs that the map knows of. If later inputs are slow, their worker yields them
// back. Until then a batch gets a tiny share of the submitted inputs, so that slow inputs stay single,
// also for workers that have yet to join.

const (
	// A batch gets one of so many shares for each slot, of quick and of other inputs.
	quickShares, slowShares = 2, 64
	// assumedSlots is the number of slots for which a map divides its inputs if the farm has no worker
	// yet. Slow inputs then keep slowShares times as many slots busy.
	assumedSlots = 64
	// statedTaskTime is the duration of a batch if the user has stated that of an input. The batch must
	// end before its worker does.
	statedTaskTime = 100 * time.Millisecond

	// A map awaits the results of windowPerSlot tasks for each slot of the farm at once, but at least
	// minWindow and at most maxWindow.
	minWindow, maxWindow, windowPerSlot = 16, 128, 4
	// tasksPerSlot is the number of tasks for each slot that a map submits before it has results.
	tasksPerSlot = 2
	// maxAhead limits the unfinished tasks of a map, unless the slots of the farm need more.
	maxAhead = 16_384
	// MaxUnread limits the tasks that a map submits ahead of the results that its consumer has taken.
	MaxUnread = 100_000
	// MaxUnreadBytes limits the bytes of the inputs of these tasks.
	MaxUnreadBytes = 64 << 20
	// MaxUnreadResults limits the expected bytes of their results, because the farm must store them.
	MaxUnreadResults = 1 << 30
)

// pacer decides how many inputs a batch gets, and how far the map submits ahead. It is safe for
// concurrent use.
type pacer struct {
	farm     record.Farm
	plan     *check.Plan
	progress *Progress
	flow     *flow // nil if the map reads no results

	fixedSize  int          // fixed number of inputs in a batch, or 0
	largest    int          // greatest number of inputs in a batch whose size the map chooses
	usesBlocks bool         // all nodes and workers know blocks
	slots      atomic.Int64 // of the farm

	quick     chan struct{} // closed once the inputs count as quick
	markQuick func()

	mu          sync.Mutex
	hasFiles    bool // a task has kept created files
	lastSize    int  // of the newest batch
	arrived     int  // number of tasks whose results have arrived
	results     int64
	resultBytes int64
}

func newPacer(farm record.Farm, plan *check.Plan, progress *Progress) *pacer {
	p := &pacer{farm: farm, plan: plan, progress: progress, fixedSize: plan.Chunk, quick: make(chan struct{})}
	p.markQuick = sync.OnceFunc(func() { close(p.quick) })
	if plan.SingleInputs() {
		p.fixedSize = 1
	}
	return p
}

// choosesSize reports whether the map chooses the size of its batches.
func (p *pacer) choosesSize() bool { return p.fixedSize == 0 }

// begin looks at the farm before the first batch.
func (p *pacer) begin(ctx context.Context) error {
	status, err := p.countSlots(ctx)
	if err != nil {
		return err
	}
	knowsNoBlocks := func(w *api.WorkerInfo) bool { return !slices.Contains(w.Has, kinds.LevelCapability(kinds.BlocksLevel)) }
	p.usesBlocks = status.GetLevel() >= kinds.BlocksLevel && !p.plan.SingleInputs() && len(status.Workers) > 0 && !slices.ContainsFunc(status.Workers, knowsNoBlocks)
	limitsRate := func(q *api.Queue) bool {
		return q.Name == cmp.Or(p.plan.Options.Queue, "default") && (q.Rate.GetCount() > 0 || (q.KeyRate.GetCount() > 0 && p.plan.Options.Key != ""))
	}
	switch d := p.plan.Options.Duration; {
	case slices.ContainsFunc(status.GetQueues(), limitsRate): // the rate counts tasks, and is meant for inputs
		p.largest = 1
	case d > 0:
		p.largest = int(min(max(statedTaskTime/d, 1), describe.MaxChunk))
	case len(p.plan.Grants) > 0: // farm may repeat the calls of a larger batch, and these have effects
		p.largest = describe.MaxChunk
	case p.usesBlocks:
		p.largest = mapjob.BlockBatch
	default:
		p.largest = mapjob.LargeBatch
	}
	return nil
}

// countSlots updates the number of slots in the farm, and returns its status.
func (p *pacer) countSlots(ctx context.Context) (*api.Status, error) {
	r, err := p.farm.Conn.Do(ctx, &api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{}}}, conn.ShortCall)
	if err != nil {
		return nil, err
	}
	var slots int64
	for _, w := range r.GetStatus().GetWorkers() {
		slots += int64(w.Slots)
	}
	p.slots.Store(slots)
	return r.GetStatus(), nil
}

// firstWave returns the number of inputs that go singly in any case.
func (p *pacer) firstWave() int { return int(cmp.Or(p.slots.Load(), assumedSlots)) }

// isQuick reports whether the inputs count as quick.
func (p *pacer) isQuick() bool {
	select {
	case <-p.quick:
		return true
	default:
		return false
	}
}

// batchSize returns the number of inputs for the batch that begins at a position. known is the number
// of inputs that the map knows of, including the submitted ones.
func (p *pacer) batchSize(first, known uint64) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	slots := uint64(p.firstWave())
	size := min(first/(slowShares*slots), describe.MaxChunk)
	switch {
	case !p.choosesSize():
		p.lastSize = p.fixedSize
		return p.fixedSize
	case p.hasFiles, first < slots: // farm would divide each batch with files, and repeat one of its calls
		size = 1
	case p.isQuick():
		size = known / (quickShares * slots)
		if p.resultBytes > 0 { // a yield would log the inputs again
			size = min(size, uint64(mapjob.YieldBytes/2*p.results/p.resultBytes))
		}
	}
	p.lastSize = int(max(min(size, uint64(p.largest)), 1))
	return p.lastSize
}

// judge marks the inputs as quick if a task shows that. The task can be nil.
func (p *pacer) judge(t *api.Task) {
	// A task that has failed or was skipped lacks its duration, and one with a large result too on a
	// node of release 0.12.
	took := cmp.Or(t.GetTook(), t.GetFinished()-t.GetStarted())
	if t.GetAttempt() > 0 && record.HasEnded(t) && took < int64(mapjob.YieldTime)*int64(max(t.InputCount, 1)) {
		p.markQuick()
	}
}

// awaitFirstWave gives the first inputs the time to show that they are quick.
func (p *pacer) awaitFirstWave(ctx context.Context) {
	select {
	case <-p.quick:
	case <-time.After(mapjob.YieldTime):
	case <-ctx.Done():
	}
}

// startFlow prepares the pace of a map that reads its results.
func (p *pacer) startFlow() {
	p.flow = newFlow(min(max(windowPerSlot*int(p.slots.Load()), minWindow), maxWindow))
}

// learnFromResult learns from the result of a task, which was submitted with the given number of
// inputs.
func (p *pacer) learnFromResult(t *api.Task, inputs int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.arrived++
	p.flow.recordEnded(p.arrived)
	p.flow.raiseUnfinishedLimit(maxAhead)
	p.hasFiles = p.hasFiles || t.GetFiles() != nil
	p.results += int64(cmp.Or(inputsOf(t), inputs))
	p.resultBytes += int64(len(t.GetValue())) + int64(t.GetLargeResult().GetSize())
	for _, result := range t.GetResults() {
		p.resultBytes += int64(len(result))
	}
	perTask := p.resultBytes * int64(p.lastSize) / p.results
	p.flow.limitUnread(int(MaxUnreadResults / max(perTask, 1)))
	p.judge(t)
}

// inputsOf returns the number of inputs that an ended task has kept, or 0 if it does not tell.
func inputsOf(t *api.Task) int { return cmp.Or(int(t.GetInputCount()), len(t.GetResults())) }

const (
	// The pause between two reads of the job's record doubles from minPollInterval to maxPollInterval.
	minPollInterval, maxPollInterval = 25 * time.Millisecond, time.Second
	// slowAfter is the time after which a map submits its inputs without
	// waiting for their results, so that the job soon needs no client.
	slowAfter = 2 * time.Second
	// recountEvery is the time between two counts of the slots in a farm with few workers.
	recountEvery = 2 * time.Second
)

// followJob reads the job's record again and again, until ctx ends. A map awaits only its oldest
// tasks. The record tells it about the others, so that neither a slow input nor a slow consumer leaves
// workers idle.
func (p *pacer) followJob(ctx context.Context) {
	begun := time.Now()
	for pause := minPollInterval; ; pause = min(2*pause, maxPollInterval) {
		p.farm.Conn.Pause(ctx, pause)
		r, err := p.farm.Conn.Do(ctx, &api.Call{Stale: true, Op: &api.Call_GetJob{GetJob: &api.GetJob{Id: p.plan.ID}}}, conn.ShortCall)
		if ctx.Err() != nil || errors.Is(err, conn.ErrClosed) {
			return
		}
		job := r.GetJob() // nil after an error, which other calls of the map report
		p.flow.recordEnded(int(job.GetSucceeded() + job.GetFailed()))
		p.progress.doneInFarm.Store(max(p.progress.doneInFarm.Load(), int64(job.GetDone())))
		switch {
		case time.Since(begun) < slowAfter:
		case p.choosesSize(): // the inputs may be quick and only wait for a worker
			p.flow.raiseUnfinishedLimit(min(2*p.flow.unfinishedLimit(), maxAhead))
		default:
			p.flow.raiseUnfinishedLimit(maxAhead)
		}
	}
}

// followSlots lets the map submit enough tasks for all slots, until ctx ends. Its first results can
// take hours, and workers can join meanwhile.
func (p *pacer) followSlots(ctx context.Context) {
	workers := 0
	for ctx.Err() == nil {
		p.flow.raiseUnfinishedLimit(tasksPerSlot * int(p.slots.Load()))
		// A count costs more in a farm with many workers, so Pace stretches the pause.
		p.farm.Conn.Pause(ctx, recountEvery*time.Duration(leaderstream.Pace(workers)))
		if ctx.Err() != nil {
			return
		}
		switch status, err := p.countSlots(ctx); {
		case err == nil:
			workers = len(status.GetWorkers())
		// After any other error, keep the old count. Other calls of the map report the errors.
		case errors.Is(err, conn.ErrClosed):
			return
		}
	}
}
