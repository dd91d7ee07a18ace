package send

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/api"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
)

// A map begins with small batches and few tasks. Both grow with what the ended tasks tell about the
// inputs, whether or not the consumer has taken their results.
//
// The window is the number of tasks whose results the map awaits at once. A trial is a batch of
// more than describe.MaxChunk inputs, which farm divides if its inputs turn out to be slow.

const (
	// A map awaits the results of windowPerSlot tasks for each slot of the farm at once, but at
	// least minWindow and at most maxWindow.
	minWindow, maxWindow, windowPerSlot = 16, 128, 4
	// maxAhead limits the unfinished tasks of a map, unless the slots of the farm need more.
	maxAhead = 16_384
	// MaxUnread limits the tasks that a map submits ahead of the results that its consumer has
	// taken.
	MaxUnread = 100_000
	// MaxUnreadBytes limits the bytes of the inputs of these tasks.
	MaxUnreadBytes = 64 << 20
	// MaxUnreadResults limits the expected bytes of their results, because the farm must store
	// them.
	MaxUnreadResults = 1 << 30
	// steadyRounds is how often in a row the batch size must have been right before a map submits
	// further ahead than its window.
	steadyRounds = 3
	// targetTaskTime is the intended duration of a task: long enough to make the cost of a task
	// negligible, and short enough to spread the work evenly.
	targetTaskTime = 100 * time.Millisecond
	// targetResultBytes is the greatest intended size of a task's results. A node writes smaller
	// results several times, because they pass through the log, while results beyond 480 KiB become
	// files.
	targetResultBytes = 2 << 20
	// adaptInterval is the interval at which a map adjusts its batch size.
	adaptInterval = 50 * time.Millisecond
	// roundWindows is the number of windows of tasks after which a map doubles its batch size
	// before adaptInterval has passed. Each batch remains a small part of the inputs that have been
	// fast.
	roundWindows = 4
)

// pacer decides how many inputs a batch gets, and how far the map submits ahead. It is safe for
// concurrent use.
type pacer struct {
	farm     record.Farm
	plan     *check.Plan
	progress *Progress

	fixedSize int          // fixed number of inputs in a batch, or 0
	batchSize atomic.Int64 // intended number of inputs in a batch
	slots     atomic.Int64 // of the farm, see countSlots
	flow      *flow        // nil if the map reads no results
	growth    growth
}

func newPacer(farm record.Farm, plan *check.Plan, progress *Progress) *pacer {
	p := &pacer{farm: farm, plan: plan, progress: progress, fixedSize: plan.Chunk}
	if plan.SingleInputs() {
		p.fixedSize = 1
	}
	p.batchSize.Store(int64(max(p.fixedSize, 1)))
	return p
}

// choosesSize reports whether the map adapts the size of its batches.
func (p *pacer) choosesSize() bool { return p.fixedSize == 0 }

// startFlow prepares the pace of a map that reads its results.
func (p *pacer) startFlow() {
	p.flow = newFlow(min(max(windowPerSlot*int(p.slots.Load()), minWindow), maxWindow))
	p.growth.allowsTrials = p.suitsTrials()
	p.growth.round.begun = time.Now()
}

// growEvery is the number of tasks for each slot after which a map that reads no results doubles
// its batch size.
const growEvery = 4

// growWithoutResults lets the batches of a map that reads no results grow with the number of its
// tasks.
func (p *pacer) growWithoutResults(tasks int) {
	slots := int(cmp.Or(p.slots.Load(), assumedSlots))
	if p.choosesSize() && tasks%(growEvery*slots) == 0 {
		p.batchSize.Store(min(2*p.batchSize.Load(), int64(p.largestBatch())))
	}
}

// learnFromExisting lets new batches begin with the size of one that the continued job has.
func (p *pacer) learnFromExisting(inputs int) {
	if p.choosesSize() {
		p.batchSize.Store(max(p.batchSize.Load(), int64(min(inputs, describe.MaxChunk))))
	}
}

// growth is what a map knows about its ended tasks.
type growth struct {
	mu           sync.Mutex
	hasFiles     bool  // a task has kept created files
	allowsTrials bool  // the map may choose batches of more than describe.MaxChunk inputs
	arrived      int   // number of tasks whose results have arrived
	results      int64 // number of their results
	resultBytes  int64
	rightRounds  int // how often in a row the batch size was right
	round        round
}

// round is the time since a map has adjusted its batch size.
type round struct {
	begun      time.Time
	doneBefore int64 // number of inputs that were done at that time
	tasks      int
	took       time.Duration // time that workers have reported for tasks
	inputs     int           // number of inputs that took covers
}

// learnFromResult learns from the result of a task, which was submitted with the given number of
// inputs.
func (p *pacer) learnFromResult(t *api.Task, inputs int) {
	g := &p.growth
	g.mu.Lock()
	defer g.mu.Unlock()
	g.arrived++
	p.flow.recordEnded(g.arrived)
	if n := len(t.GetResults()); n > 0 && n < inputs { // farm has divided the task
		inputs = n
		g.allowsTrials = false
	}
	if t.GetState() != record.Succeeded {
		g.allowsTrials = false
	}
	// A task with files has one input: farm would divide each batch, and repeat one of its calls.
	if t.GetFiles() != nil && p.choosesSize() {
		g.hasFiles = true
		p.batchSize.Store(1)
	}
	g.results += int64(inputs)
	g.resultBytes += resultBytes(t)
	g.round.tasks++
	// The time that the worker reports is the better measure, because on a busy farm even short
	// inputs finish at a low rate. But a queue may be meant to slow the inputs down.
	if t.GetTook() > 0 && p.plan.Options.Queue == "" && len(p.plan.Grants) == 0 {
		g.round.inputs += inputs
		g.round.took += time.Duration(t.GetTook())
	}
	p.adaptBatchSize()
	// The expected results of the unread tasks must fit into MaxUnreadResults.
	perTask := g.resultBytes * p.batchSize.Load() / g.results
	p.flow.limitUnread(int(MaxUnreadResults / max(perTask, 1)))
}

// resultBytes returns the size of a task's results.
func resultBytes(t *api.Task) int64 {
	n := int64(len(t.GetValue())) + int64(t.GetLargeResult().GetSize())
	for _, result := range t.GetResults() {
		n += int64(len(result))
	}
	return n
}

// learnFromJob learns from the job's record, which also counts the tasks whose results the map does
// not await yet.
func (p *pacer) learnFromJob(job *api.Job) {
	p.growth.mu.Lock()
	defer p.growth.mu.Unlock()
	p.flow.recordEnded(int(job.GetSucceeded() + job.GetFailed()))
	p.progress.doneInFarm.Store(max(p.progress.doneInFarm.Load(), int64(job.GetDone())))
	if job.GetFailed() > 0 {
		p.growth.allowsTrials = false
	}
	p.adaptBatchSize()
}

// adaptBatchSize changes the batch size so that a task takes targetTaskTime on its slot. Beyond
// provenSize it at most doubles the size at a time, because small batches make the farm look slower
// than it is. When the size is right, it lets the map submit further ahead. The caller holds
// growth.mu.
func (p *pacer) adaptBatchSize() {
	g := &p.growth
	done := p.progress.done()
	if done == g.round.doneBefore {
		return
	}
	if p.fixedSize > 0 || g.hasFiles { // the size is fixed
		if g.results > 0 {
			p.flow.raiseUnfinishedLimit(maxAhead)
		}
		return
	}
	elapsed := time.Since(g.round.begun)
	slots := max(p.slots.Load(), 1)
	ideal, proven := p.estimateSizes(done, slots, elapsed)

	// Usually the size at most doubles in each adaptInterval. It changes earlier if many tasks have
	// ended in this round, or if the proven size permits a leap.
	current := int(p.batchSize.Load())
	target := min(max(ideal, 1), 2*current, p.largestBatch())
	manyEnded := g.round.tasks >= roundWindows*max(minWindow, windowPerSlot*int(slots))
	early := target == 2*current && manyEnded
	if leap := min(ideal, proven); leap >= 2*current {
		target = leap
		early = true
	}
	if elapsed < adaptInterval && !early {
		return
	}
	g.round = round{begun: time.Now(), doneBefore: done}
	p.batchSize.Store(int64(target))
	if target > current {
		g.rightRounds = 0
		return
	}
	g.rightRounds++
	if g.rightRounds >= steadyRounds {
		p.flow.raiseUnfinishedLimit(maxAhead)
	}
}

// estimateSizes returns the batch size that the present round suggests, and the size to which
// batches may grow at once. done is the number of all inputs that are done. The caller holds
// growth.mu.
func (p *pacer) estimateSizes(done, slots int64, elapsed time.Duration) (ideal, proven int) {
	g := &p.growth
	// The inputs that one slot finishes in a second.
	rate := float64(done-g.round.doneBefore) / float64(slots) / max(elapsed, time.Microsecond).Seconds()
	ideal = int(rate * targetTaskTime.Seconds())
	if g.round.took > 0 { // the times from the workers can show that the inputs are faster
		ideal = max(ideal, int(targetTaskTime*time.Duration(g.round.inputs)/g.round.took))
	}
	proven = p.provenSize(done, slots)
	if g.resultBytes > 0 {
		// The number of inputs whose results fit into targetResultBytes.
		fitting := int(targetResultBytes * g.results / g.resultBytes)
		ideal = min(ideal, fitting)
		hasLargeResults := fitting <= describe.MaxChunk // each step of a slow growth would cost many writes
		if g.allowsTrials && hasLargeResults && done >= minWindow {
			proven = max(proven, min(fitting, p.largestBatch()))
		}
	}
	return ideal, proven
}

// provenSize returns the size to which batches can grow at once if the map uses trials. It is
// chosen so that a window of tasks has as many inputs as are already done. Once that reaches
// MaxChunk, it is the largest size, because a wrong guess then costs only a trial.
func (p *pacer) provenSize(done, slots int64) int {
	if !p.growth.allowsTrials {
		return 0
	}
	size := done / max(minWindow, windowPerSlot*slots)
	if size >= describe.MaxChunk {
		return p.largestBatch()
	}
	return min(int(size), p.largestBatch())
}
