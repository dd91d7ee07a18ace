package send

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/internal/work/taskopts"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
	"farm/tasks/internal/payload"
)

// maxBatchWait is how long an incomplete batch waits for more inputs.
const maxBatchWait = 20 * time.Millisecond

// maxAutomaticBytes is the greatest size of a batch whose size the map chooses. A task can hold it
// twice, as the converted inputs and their originals. Each input counts with bytesPerInput more for
// its encoding.
const maxAutomaticBytes, bytesPerInput = 448 << 10, 3

// batcher cuts the inputs into batches, and passes each to an outlet. Only the goroutine that
// submits uses it.
type batcher struct {
	*Job
	pace         *pacer
	progress     *Progress
	folders      outFolders  // has no dir unless the map writes the created files
	timer        *time.Timer // fires maxBatchWait after the batch's first input; can be nil
	size         int         // intended number of inputs in the current batch
	total        uint64      // number of all inputs; 0 if it is not known
	maxBytes     int         // greatest size of a batch that has several inputs
	hasShortcuts bool        // the consumer takes whole batches
	hasProbed    bool        // the batcher has waited for the first wave
	endProbe     func()      // stops waiting for it
	repeats      repeats     // numbers equal inputs, for --reuse

	batch      []json.RawMessage // current batch, not yet submitted
	batchBytes int
	leftOver   json.RawMessage // input that did not fit into the current batch
	first      uint64          // position of the current batch
	tasks      int             // number of earlier batches

	// These fields serve continueJob.
	continuing  bool          // the continued job dictates the size of the current batch
	taskExists  bool          // the job already has the task of the current batch
	foundTasks  uint64        // number of tasks that the job already had
	foundInputs uint64        // number of their inputs
	pages       *record.Pages // finds these tasks if there are many; can be nil
}

// An outlet takes the batches of a map. The types streamOutlet, handOverOutlet and fileSender
// implement it.
type outlet interface {
	// await waits until the outlet would take a new batch. The batch is cut afterwards, so it has
	// the newest size.
	await(context.Context) error
	// add takes the current batch, and calls nextBatch.
	add(context.Context) error
	// probe lets the pacer hear of the end of the first tasks.
	probe(context.Context) error
	// flush is called after the last batch.
	flush(context.Context) error
}

func (j *Job) newBatcher(progress *Progress) *batcher {
	b := &batcher{Job: j, pace: newPacer(j.farm, j.plan, progress), progress: progress, endProbe: func() {}}
	progress.job.Store(j)
	b.folders = outFolders{dir: j.plan.OutDir, program: programOf(j.plan.Command), exists: map[string]bool{}}
	if b.pace.fixedSize == 1 && j.plan.Kind.Has(kinds.Bundles) { // a task for each input
		b.pages = j.farm.Pages(j.plan.ID)
	}
	remaining := check.MaxTaskBytes // the inputs share this limit with the arguments
	for name, value := range j.plan.Args {
		remaining -= len(name) + len(value)
	}
	limit := describe.MaxChunkBytes
	if b.pace.choosesSize() {
		limit = maxAutomaticBytes
	}
	b.maxBytes = max(min(remaining, limit), 1)
	return b
}

// readInputs begins to read the inputs.
func (b *batcher) readInputs(ctx context.Context) (_ *describe.Feed, stop func()) {
	if b.plan.Listed != nil {
		return describe.NewFeed(ctx, b.plan.Listed.All)
	}
	// The check for changed files has read ahead; only commands get here, and their inputs need no
	// conversion.
	if b.peekedInputs != nil {
		return describe.NewFeed(ctx, b.peekedInputs.All)
	}
	return b.plan.ReadInputs(ctx)
}

// sendAll passes all inputs to an outlet: first in the batches that the job already has, and then
// in new ones.
func (b *batcher) sendAll(ctx context.Context, out outlet) error {
	inputs, stop := b.readInputs(ctx)
	defer stop()
	defer func() { b.endProbe() }()
	shortcuts := mapjob.ShortcutsIn(ctx)
	b.total, b.hasShortcuts = cmp.Or(b.plan.InputCount(), uint64(shortcuts.Inputs)), shortcuts.Write != nil
	if err := b.continueJob(ctx, inputs, out.add); err != nil {
		return err
	}
	for !b.stoppedByFarm.Load() {
		if err := out.await(ctx); err != nil {
			return err
		}
		if err := b.chooseSize(ctx, inputs, out); err != nil {
			return err
		}
		if err := b.fillBatch(ctx, inputs); err != nil {
			return err
		}
		if len(b.batch) == 0 {
			break
		}
		if err := out.add(ctx); err != nil {
			return err
		}
	}
	if err := out.flush(ctx); err != nil {
		return err
	}
	if b.stoppedByFarm.Load() {
		return record.ErrStopped
	}
	return nil
}

// chooseSize sets the size of the current batch. After the first wave, it waits a moment for the news
// that the inputs are quick, unless the remaining ones would stay single anyway.
func (b *batcher) chooseSize(ctx context.Context, inputs *describe.Feed, out outlet) error {
	wave := uint64(b.pace.firstWave())
	if !b.hasProbed && b.first >= wave && b.pace.choosesSize() && b.pace.largest > 1 && cmp.Or(b.total, inputs.Count()) >= 2*quickShares*wave {
		b.hasProbed = true
		if err := out.probe(ctx); err != nil {
			return err
		}
		b.pace.awaitFirstWave(ctx)
	}
	b.size = b.pace.batchSize(b.first, max(b.total, inputs.Count()))
	return nil
}

// fillBatch adds inputs to the current batch until it is full or the inputs have ended. If the map
// has a timer, it also stops when the first input has waited for maxBatchWait.
func (b *batcher) fillBatch(ctx context.Context, inputs *describe.Feed) error {
	for !b.full() {
		var timeout <-chan time.Time
		if len(b.batch) > 0 && b.pace.choosesSize() && b.timer != nil {
			timeout = b.timer.C
		}
		input, err := inputs.Next(ctx, timeout)
		switch {
		case input == nil || err != nil:
			return err
		case len(b.batch) > 0 && b.batchBytes+len(input) > b.maxBytes:
			b.leftOver = input
		default:
			b.extendBatch(input)
		}
	}
	return nil
}

func (b *batcher) full() bool {
	if len(b.batch) >= b.size || b.batchBytes >= b.maxBytes || b.leftOver != nil {
		return true
	}
	// In a pipeline, a batch ends where the next input waits for another earlier task.
	return b.pace.choosesSize() && len(b.batch) > 0 && b.plan.WaitsApart(b.first+uint64(len(b.batch)))
}

func (b *batcher) extendBatch(input json.RawMessage) {
	if len(b.batch) == 0 && b.timer != nil {
		b.timer.Reset(maxBatchWait)
	}
	b.batch = append(b.batch, input)
	b.batchBytes += len(input) + bytesPerInput
}

// nextBatch starts a new batch after a submission.
func (b *batcher) nextBatch() {
	b.progress.submitted.Add(int64(len(b.batch)))
	b.plan.ForgetInputs(b.first, len(b.batch))
	b.tasks++
	b.first += uint64(len(b.batch))
	clear(b.batch)
	b.batch = b.batch[:0]
	b.batchBytes = 0
	if b.leftOver != nil {
		b.extendBatch(b.leftOver)
		b.leftOver = nil
	}
}

// ackOnly is the argument wait of request with which the farm answers as soon as the task is
// durable.
const ackOnly = false

// request returns the submission of the current batch. With wait, the farm answers with the result.
func (b *batcher) request(ctx context.Context, wait bool) (*api.Submit, error) {
	msg, err := b.plan.Submission(b.first, b.batch, wait)
	if err != nil {
		return nil, err
	}
	msg.Awaited = !b.plan.Detached || taskopts.IsAwaited(ctx) // somebody waits for the result
	// Files with attributes, large files and output folders need a worker that supports them.
	b.plan.Attachments.AskForAttributes(msg)
	payload.AskForSize(msg, b.plan.Attachments.Parcels...)
	if b.folders.dir != "" && b.plan.Template != nil && b.plan.Attributes {
		if err := b.folders.addTo(msg, b.plan.Template, b.batch[0]); err != nil {
			return nil, err
		}
	}
	if len(msg.Work.Folders) > 0 {
		payload.NeedAttributes(msg)
	}
	if b.pace.usesBlocks && !b.taskExists {
		mapjob.Pack(msg.Work)
		msg.Needs = kinds.WithLevel(msg.Needs, kinds.BlocksLevel)
	}
	if b.folderNeed != "" { // only a worker that sees the client's folder may take the task
		msg.Needs = append(msg.Needs, b.folderNeed)
		slices.Sort(msg.Needs)
	}
	return msg, b.describeForReuse(ctx, msg)
}

// newMapTask returns a mapTask for the current batch.
func (b *batcher) newMapTask() *mapTask {
	task := &mapTask{id: record.TaskID(b.plan.ID, b.first), first: b.first, inputCount: len(b.batch), inputBytes: b.batchBytes, done: make(chan mapTaskEnd, 1)}
	// With the shortcuts, only failures show their inputs, and the reader fetches those.
	if b.plan.KeepInputs && (len(b.batch) <= describe.MaxChunk || !b.hasShortcuts) {
		task.inputs = slices.Clone(b.batch) // nextBatch reuses the memory of the list
	}
	return task
}

// seal tells the farm that the job has all its inputs. It fails if the job was cancelled before.
func (b *batcher) seal(ctx context.Context) (record.Job, error) {
	job, err := b.farm.SealJob(ctx, &api.SealJob{Id: b.plan.ID, Total: uint64(b.tasks), Inputs: b.first})
	if err == nil && job.Incomplete != "" {
		return record.Job{}, record.Explain(job.Incomplete, record.ErrCancelled)
	}
	return job, err
}
