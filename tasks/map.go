package tasks

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"farm/api"
	"farm/internal/taskopts/batches"
	"farm/internal/text"
	"farm/internal/text/plainjson"
	"farm/internal/work/argv"
	"farm/internal/work/kinds"
)

// Limits of a map. A batch is the inputs of one task.
const (
	// MaxChunk is the greatest value of Map.Chunk. A map chooses larger batches only for very short inputs.
	MaxChunk = 256
	// MaxChunkBytes is the greatest size of a batch in bytes, unless a single input is larger. A
	// map also chooses its batches so that their results have at most half of this size.
	MaxChunkBytes = 256 << 10
	// maxTaskBytes is the size that the inputs and the arguments of a task can have together.
	maxTaskBytes = 1<<20 - 8<<10
	// A map awaits the results of windowPerSlot tasks for each slot of the farm at once, but at
	// least minWindow and at most maxWindow.
	minWindow, maxWindow, windowPerSlot = 16, 128, 4
	// maxAhead and maxAheadBytes limit the tasks, and the bytes of their inputs, that a map submits
	// ahead of the results that its consumer has taken. aheadResults limits the expected bytes of
	// the results of these tasks, because the farm must store them.
	maxAhead, maxAheadBytes, aheadResults = 16_384, 64 << 20, 1 << 30
	// steadyRounds is how often in a row the batch size must have been right before a map submits
	// further ahead than its window.
	steadyRounds = 3
	// taskTimeAim is the intended duration of a task: long enough to make the cost of a task
	// negligible, and short enough to spread the work evenly.
	taskTimeAim = 100 * time.Millisecond
	// adaptInterval is the interval at which a map adjusts its batch size.
	adaptInterval = 50 * time.Millisecond
	// roundWindows is the number of windows of tasks after which a map doubles its batch size before adaptInterval
	// has passed. Each batch remains a small part of the inputs that have been fast.
	roundWindows = 4
	// maxBatchWait is how long an incomplete batch waits for more inputs.
	maxBatchWait = 20 * time.Millisecond
	// cancelTimeout limits the attempt to cancel the job of an abandoned map.
	cancelTimeout = 5 * time.Second
)

// Map describes a function, a handler or a command, and how to call it with each of many inputs. See Client.Map.
type Map struct {
	// ID of the job; empty: NewID. A map with the ID and inputs of an earlier one continues it:
	// results that exist are not computed again, and a cancelled job is resumed. Other inputs are
	// ErrConflict; see MapRun.Check.
	ID string
	// Source is a program, and Call the name of its function to call for each input. If the
	// function has several parameters, each input is a JSON array of arguments.
	Source string
	Call   string
	// Handler, instead of Call, is the name of a handler to call for each input, each time in a task of
	// its own. Source, Files and Strict are then only for the fold. It needs feature level 3.
	Handler string
	// Program is a compiled Go package that has the function Call. See Client.Build. FoldCall is then also
	// a function of that package, unless Source declares it. Programs and commands need feature level 3.
	Program *Program
	// Command, instead of Call, is a command line to run for each input, each time in a task of its own. {} stands
	// for the input, and {NAME} for a member of an input that is an object; docs/commands.md lists all
	// placeholders. With Shell, a shell runs the line, and inputs still stay text. Source and Strict are only
	// for the fold; without Source, FoldNamespace must have the function. Task describes Env and the results.
	Command []string
	Shell   bool
	Env     map[string]string
	// Shared, KeepFiles and Grants are as in Task. The job stores the shared files once for all tasks. See
	// ResultOptions for the kept files.
	Shared    map[string]string
	KeepFiles bool
	Grants    []string
	// InputFiles, if not nil, returns the files that travel with an input of a program or command. Their paths
	// are relative to InputDir, or to the current folder, and they have the same paths in the task's
	// folder. Use InputIsPath if each input is the path of its file. Such a map reads all its inputs at the
	// start, at most MaxFileInputs, to refuse a job that cannot fit.
	//
	// With InputFiles or KeepFiles, each input has a task of its own.
	InputFiles func(input json.RawMessage) ([]string, error) `json:"-"`
	InputDir   string
	// FoldNamespace and FoldCall, if set, name a namespace and a function of Source. farm calls the
	// function in the namespace with each result, exactly once.
	FoldNamespace string
	FoldCall      string
	// FoldAnyOrder folds each result as soon as it is ready. Otherwise farm folds results in the
	// order of their inputs. In both cases, results of failed inputs that are retried come last.
	FoldAnyOrder bool
	// Strict refuses inputs with fields that the type of Call's parameter does not have. Otherwise
	// farm ignores such fields, like encoding/json.
	Strict bool
	// Continue keeps the variables of FoldNamespace, so that the fold continues from them.
	// Otherwise farm first executes Source there, which sets the variables to their initial values.
	Continue bool
	// Engine executes the code. See Task.Engine. An existing FoldNamespace keeps its own engine.
	Engine string
	// Args are named texts that the code can read.
	Args map[string]string
	// Files are the files that the code of each task can read by name, with farm.ReadFile. The
	// limit is MaxFiles bytes together. The job stores them once for all tasks. For a program or
	// command they are like Shared, and the fold cannot read them.
	Files map[string][]byte
	// Chunk is the number of inputs in each task, at most MaxChunk. 0 adjusts it to the time that
	// inputs take. It changes no outcome, unless Call changes package variables: farm divides a task
	// whose inputs cannot succeed together.
	Chunk int
	// Timeout and Retries apply to each input.
	Timeout  time.Duration
	Retries  int
	Priority int
	// Queue and Key of the tasks. See Task.
	Queue, Key string
	// Backoff, BackoffMax and Keep of the tasks. See Task.
	Backoff, BackoffMax time.Duration
	Keep                time.Duration
	// Labels are the labels that a worker must have to execute the tasks.
	Labels map[string]string
	// CPUs, Memory and Resources are what each task needs, which runs its inputs one after the other. Duration
	// is the expected time of one input. See Task. The fold needs none of them.
	CPUs      int
	Memory    int64
	Resources map[string]int
	Duration  time.Duration
}

// Values returns the elements of a slice as the inputs of a map.
func Values[T any](values []T) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		for _, v := range values {
			j, err := plainjson.Marshal(v)
			if !yield(j, err) || err != nil {
				return
			}
		}
	}
}

// MapRun is a map in execution. Use one of Results, ResultsWith and Submit, once.
type MapRun struct {
	ID string // ID of the job

	c         *Client
	spec      Map
	inputs    iter.Seq2[json.RawMessage, error]
	submitted atomic.Int64
	completed atomic.Int64
}

// Map prepares a map over inputs. Range over Results to execute it:
//
//	run := c.Map(tasks.Map{Source: program, Call: "resize"}, tasks.Values(pictures))
//	for result, err := range run.Results(ctx) {
//		…
//	}
//
// Map reads inputs as it needs them, so they can be many more than fit into memory. It reads them
// on its own goroutine, and stops after Results has ended. If reading an input can block for long,
// it should end with the context.
func (c *Client) Map(spec Map, inputs iter.Seq2[json.RawMessage, error]) *MapRun {
	if spec.ID == "" {
		spec.ID = NewID()
	}
	return &MapRun{ID: spec.ID, c: c, spec: spec, inputs: inputs}
}

// Progress returns the number of submitted inputs, and how many of them are done. After Submit,
// done counts the inputs that the farm has accepted. Progress is safe for concurrent use.
func (r *MapRun) Progress() (submitted, done int64) { return r.submitted.Load(), r.completed.Load() }

// Fold waits until farm has folded every result, and returns the last task of the fold. Its value
// is the result of the fold, which skips failed inputs. Call Fold after Results has ended without an
// error. If the job was cancelled, the error matches ErrCancelled. If another map has used the same
// variables meanwhile, it matches ErrConflict.
func (r *MapRun) Fold(ctx context.Context) (*Info, error) {
	job, err := r.c.WaitJob(ctx, r.ID)
	if err != nil {
		return nil, err
	}
	switch {
	case job.State == "cancelled":
		return nil, job.explain(fmt.Errorf("the fold of job %s lacks results: %w", r.ID, ErrCancelled))
	case job.FoldFailed > 0 && job.FirstError != "":
		return r.c.Wait(ctx, job.FirstError)
	case job.FoldFailed > 0:
		return nil, fmt.Errorf("%w: job %s could not fold all of its results", ErrNotFound, r.ID)
	case job.LastFold == "":
		return nil, fmt.Errorf("%w: job %s has folded no results", ErrNotFound, r.ID)
	}
	if err := r.c.checkFoldAlone(ctx, job, false); err != nil {
		return nil, err
	}
	return r.c.Wait(ctx, job.LastFold)
}

// Results executes the map and yields one result for each input, in the order of the inputs. For an
// input that failed, it yields an *InputError and continues. Any other error is a *MapError,
// and the last element.
//
// Results submits inputs ahead of the results that the loop has taken, but keeps few results in
// memory. If the loop ends early, because of an error, the context or a break, Results cancels the
// job. If this program dies, the job continues with the submitted inputs, but does not end. In both
// cases a Map with the same ID and inputs continues it.
func (r *MapRun) Results(ctx context.Context) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		if err := newMapper(r).execute(ctx, func(x inputEnd) bool { return yield(x.Value, x.Err()) }); err != nil {
			yield(nil, &MapError{Job: r.ID, Err: err})
		}
	}
}

// ResultsWith is like Results, but yields each input together with its result or its failure, and can
// write the created files into a folder. An error concerns the whole map, and is the last element.
func (r *MapRun) ResultsWith(ctx context.Context, o ResultOptions) iter.Seq2[InputResult, error] {
	return func(yield func(InputResult, error) bool) {
		m := newMapper(r)
		m.keepInputs = true
		if err := r.c.deliver(ctx, o, r.spec.KeepFiles, yield, m.execute); err != nil {
			yield(InputResult{}, &MapError{Job: r.ID, Err: err})
		}
	}
}

// execute runs the map, and cancels its job if that does not end on its own.
func (m *mapper) execute(ctx context.Context, yield func(inputEnd) bool) error {
	finished, err := m.run(ctx, yield)
	if !finished {
		m.cancel(err)
	}
	return err
}

// mapper is the state of one call of Results or Submit.
type mapper struct {
	*MapRun
	job        *Job         // the job when it was opened, nil before; it has tasks if this map continues an earlier one
	resumed    bool         // the job was cancelled, and this map has resumed it
	slots      atomic.Int64 // of the farm, see countSlots
	chunk      int          // fixed number of inputs in a batch, or 0
	maxAwaited int          // number of tasks whose results may be awaited at once
	keepInputs bool         // each result has its input

	// check and load set these fields.
	source      string         // cell of the job, or of its fold
	template    *argv.Template // of a command
	attachments attachments    // of the job
	files       *inputFiles    // nil without Map.InputFiles

	batchSize atomic.Int64 // intended number of inputs in a batch

	// Only the goroutine that submits uses these fields.
	batch       []json.RawMessage // current batch, not yet submitted
	timer       *time.Timer       // fires maxBatchWait after the batch's first input; can be nil
	batchBytes  int
	maxBytes    int             // size of a batch that has several inputs
	leftOver    json.RawMessage // input that did not fit into the current batch
	first       uint64
	inputsEnded bool // there are no more inputs
	tasks       int
	foundTasks  uint64    // number of these tasks that the job already had
	foundInputs uint64    // number of their inputs
	found       bool      // the job already has the task of the current batch
	pages       *mapPages // finds these tasks if there are many; can be nil

	// Only the goroutine that yields results uses these fields.
	awaited        []*mapTask
	trials         bool // the map can choose large batches, see package batches
	adaptedAt      time.Time
	adaptedCount   int64         // completed inputs at the time adaptedAt
	consumerTime   time.Duration // time that the consumer has used since adaptedAt
	roundTasks     int           // tasks whose results were yielded since adaptedAt
	roundInputs    int           // number of inputs that roundTook covers
	roundTook      time.Duration // time that workers have reported for the tasks since adaptedAt
	rightRounds    int           // how often in a row the batch size was right
	yieldedResults int64         // number of yielded results, and in yieldedBytes their size
	yieldedBytes   int64

	flow     *flow
	sent     chan *mapTask // submitted tasks in the order of their inputs
	allTaken chan struct{} // closed when all results have been taken
}

func newMapper(r *MapRun) *mapper {
	m := &mapper{MapRun: r, source: r.spec.Source, sent: make(chan *mapTask, maxAhead), allTaken: make(chan struct{})}
	m.chunk = r.spec.Chunk
	if r.spec.singleInputs() {
		m.chunk = 1
	}
	if m.chunk == 1 && r.spec.kind().Has(kinds.Bundles) {
		m.pages = &mapPages{c: r.c, job: r.ID}
	}
	m.batchSize.Store(int64(max(m.chunk, 1)))
	m.maxBytes = maxTaskBytes
	for name, value := range r.spec.Args {
		m.maxBytes -= len(name) + len(value)
	}
	m.maxBytes = max(min(m.maxBytes, MaxChunkBytes), 1)
	return m
}

// mapTask is one submitted task of a map, with one batch of inputs.
type mapTask struct {
	id      string
	first   uint64
	n       int
	size    int
	inputs  []json.RawMessage // only with keepInputs
	counted bool              // its inputs count as done: they are the rest of a divided task
	acked   chan error        // receives the answer to a submission that did not ask for the result; nil otherwise
	done    chan mapTaskEnd
	call    *pendingCall // call that waits for the result; nil before it is made
}

type mapTaskEnd struct {
	task *api.Task // the finished task, with any outcome
	err  error
}

type mapInput struct {
	json json.RawMessage
	err  error
}

// initFold executes the program in the fold's namespace, so that its variables have their initial
// values. If the map continues an earlier one with the same ID, initFold changes nothing.
func (m *mapper) initFold(ctx context.Context) error {
	if m.spec.FoldNamespace == "" || m.spec.Continue || m.source == "" && m.template != nil {
		return nil
	}
	switch job, err := m.c.Job(ctx, m.ID); {
	case err == nil && job.Total > 0: // the ID of the task below protects the variables only as long as farm keeps that task
		return m.c.checkFoldAlone(ctx, job, job.Incomplete != "" || job.resumable())
	case err != nil && !errors.Is(err, ErrNotFound):
		return err
	}
	engine := m.spec.Engine
	if engine != "" { // a namespace with content keeps its own engine
		info, err := m.c.Namespace(m.spec.FoldNamespace).Show(ctx)
		if err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
		if err == nil && info.Items > 0 {
			engine = ""
		}
	}
	begin := beginID(m.ID)
	_, err := m.c.Run(ctx, Task{ID: begin, Namespace: m.spec.FoldNamespace, Source: m.source, Engine: engine, Args: m.spec.Args, Files: m.spec.cellFiles(), Timeout: m.spec.Timeout})
	if failed := (*TaskError)(nil); errors.As(err, &failed) {
		_ = m.c.Drop(ctx, begin) // so that a map with the same ID can start with corrected code
	}
	return err
}

// run executes the map. One goroutine submits tasks while this one yields their results. run
// reports whether the job has ended on its own; otherwise the caller cancels it.
func (m *mapper) run(ctx context.Context, yield func(inputEnd) bool) (finished bool, err error) {
	if err := m.prepare(ctx); err != nil {
		return true, err // the job does not exist yet
	}
	if err := m.openOrResume(ctx); err != nil {
		return false, err
	}
	m.flow, m.trials = newFlow(m.maxAwaited), m.suitsTrials(ctx)
	ctx, cancel := context.WithCancel(ctx)
	var sender sync.WaitGroup
	var sendErr error
	var counter sync.WaitGroup
	counter.Go(func() { m.followSlots(ctx) })
	sender.Go(func() {
		sendErr = m.submitAll(ctx)
		close(m.sent)
		if sendErr == nil {
			sendErr = m.seal(ctx)
		}
	})
	defer func() {
		cancel()
		counter.Wait()
		for _, task := range m.awaited {
			if task.call != nil {
				m.c.conn.abandon(task.call)
			}
		}
		sender.Wait()
		for task := range m.sent {
			if task.call != nil {
				m.c.conn.abandon(task.call)
			}
		}
	}()
	more, err := m.receive(ctx, yield)
	if err != nil || !more {
		return false, err
	}
	close(m.allTaken)
	sender.Wait()
	return sendErr == nil, sendErr
}

// sealInterval is the pause between attempts to seal a job while the farm may not have received all
// of its tasks.
const sealInterval = 100 * time.Millisecond

// seal seals the job as soon as all tasks are submitted. From then on the job needs no client. The
// farm refuses while it has not received all tasks; when all results have arrived, it has.
func (m *mapper) seal(ctx context.Context) error {
	for last := false; ; {
		_, err := m.sealJob(ctx)
		if last || !errors.Is(err, ErrConflict) {
			return err
		}
		select {
		case <-m.allTaken:
			last = true
		case <-time.After(sealInterval):
		case <-ctx.Done():
			return contextError(ctx)
		}
	}
}

// sealJob tells the farm that the job has all its inputs. It fails if the job was cancelled before.
func (m *mapper) sealJob(ctx context.Context) (*Job, error) {
	job, err := m.c.sealJob(ctx, &api.SealJob{Id: m.ID, Total: uint64(m.tasks), Inputs: m.first})
	if err == nil && job.Incomplete != "" {
		return nil, job.explain(ErrCancelled)
	}
	return job, err
}

// receive yields the results of the submitted tasks. It returns false for more if the consumer
// wants no more.
func (m *mapper) receive(ctx context.Context, yield func(inputEnd) bool) (more bool, err error) {
	sent := m.sent
	for sent != nil || len(m.awaited) > 0 {
		var next <-chan *mapTask
		if len(m.awaited) < m.maxAwaited {
			next = sent
		}
		var head <-chan mapTaskEnd
		if len(m.awaited) > 0 {
			head = m.awaited[0].done
		}
		select {
		case task, ok := <-next:
			if !ok {
				sent = nil
				continue
			}
			if err := m.requestResult(ctx, task); err != nil {
				return false, err
			}
			m.awaited = append(m.awaited, task)
		case end := <-head:
			more, err := m.yieldOldest(ctx, end, yield)
			if err != nil || !more {
				return false, err
			}
		case <-ctx.Done():
			return false, contextError(ctx)
		}
	}
	return true, nil
}

// requestResult asks for the result of a task, after the farm has accepted the task.
func (m *mapper) requestResult(ctx context.Context, task *mapTask) error {
	if task.call != nil {
		return nil
	}
	if task.acked != nil {
		select {
		case err := <-task.acked:
			if err != nil {
				return err
			}
			task.acked = nil
		case <-ctx.Done():
			return contextError(ctx)
		}
	}
	var err error
	wait := &api.Wait{Id: task.id, Timeout: int64(waitRound)}
	task.call, err = m.c.conn.start(ctx, &api.Call{Op: &api.Call_Wait{Wait: wait}}, true, m.onResult(task))
	return err
}

// onResult returns a function that receives the result of a task.
func (m *mapper) onResult(task *mapTask) func(*api.Reply, error) {
	return func(r *api.Reply, err error) {
		if err != nil {
			task.done <- mapTaskEnd{nil, err}
			return
		}
		if !task.counted {
			m.completed.Add(int64(task.n))
		}
		task.done <- mapTaskEnd{r.GetTask(), nil}
	}
}

// openJob creates the job, or finds the existing one to continue.
func (m *mapper) openJob(ctx context.Context) error {
	job, err := m.c.openJob(ctx, m.ID, m.jobSpec(), m.attachments.parcels)
	if err != nil {
		return err
	}
	m.job = job
	if _, err := m.countSlots(ctx); err != nil {
		return err
	}
	m.maxAwaited = min(max(windowPerSlot*int(m.slots.Load()), minWindow), maxWindow)
	m.adaptedAt = time.Now()
	return nil
}

// openOrResume is like openJob, but it also resumes a cancelled job, if the farm can do that.
func (m *mapper) openOrResume(ctx context.Context) error {
	if err := m.openJob(ctx); err != nil || !m.job.resumable() {
		return err
	}
	known, err := m.c.conn.atLevel(ctx, resumeLevel)
	if !known {
		return err
	}
	m.resumed = true
	job, err := m.c.resumeJob(ctx, m.ID, RetryOptions{m.spec.CPUs, m.spec.Memory})
	if err == nil {
		m.job = job
	}
	return err
}

// feed reads inputs on its own goroutine, because reading can block. stop waits for the end of that goroutine.
func feed(ctx context.Context, inputs iter.Seq2[json.RawMessage, error]) (_ <-chan mapInput, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	out := make(chan mapInput, MaxChunk)
	var feeder sync.WaitGroup
	feeder.Go(func() { readInputs(ctx, inputs, out) })
	return out, func() {
		cancel()
		feeder.Wait()
	}
}

func readInputs(ctx context.Context, inputs iter.Seq2[json.RawMessage, error], out chan<- mapInput) {
	defer close(out)
	n := 0
	for j, err := range inputs {
		if err == nil && !plainjson.Valid(j) {
			err = fmt.Errorf("%w: input %d is not JSON", ErrInvalid, n)
		}
		n++
		if !passInput(ctx, out, mapInput{j, err}) || err != nil {
			return
		}
	}
}

// passInput sends an input, and reports false if ctx has ended.
func passInput(ctx context.Context, out chan<- mapInput, in mapInput) bool {
	if len(out) < cap(out) { // there is no other sender, and a select costs much more
		out <- in
		return ctx.Err() == nil
	}
	select {
	case out <- in:
		return true
	case <-ctx.Done():
		return false
	}
}

// submitAll submits all inputs in batches, as far ahead of the results as flow allows. m.sent has
// the submitted tasks, also after an error.
func (m *mapper) submitAll(ctx context.Context) error {
	if m.files != nil {
		return m.submitWithFiles(ctx, func(task *mapTask) { m.sent <- task })
	}
	inputs, stop := feed(ctx, m.inputs)
	defer stop()
	m.timer = time.NewTimer(maxBatchWait)
	defer m.timer.Stop()
	if err := m.continueJob(ctx, inputs, m.resubmitBatch); err != nil {
		return err
	}
	for {
		if err := m.flow.wait(ctx); err != nil {
			return err
		}
		if err := m.fillBatch(ctx, inputs); err != nil || len(m.batch) == 0 {
			return err
		}
		if err := m.submitBatch(ctx); err != nil {
			return err
		}
	}
}

// fillBatch adds inputs to the current batch until it is full or the inputs have ended. If the map has a
// timer, it also stops when the first input has waited for maxBatchWait.
func (m *mapper) fillBatch(ctx context.Context, inputs <-chan mapInput) error {
	for !m.inputsEnded && !m.full() {
		if len(m.batch) > 0 && len(inputs) > 0 { // there is no other receiver, and a select costs much more
			if err := m.offerInput(<-inputs, true); err != nil {
				return err
			}
			continue
		}
		var late <-chan time.Time
		if len(m.batch) > 0 && m.chunk == 0 && m.timer != nil {
			late = m.timer.C
		}
		select {
		case in, ok := <-inputs:
			if err := m.offerInput(in, ok); err != nil {
				return err
			}
		case <-late:
			return nil
		case <-ctx.Done():
			return contextError(ctx)
		}
	}
	return nil
}

func (m *mapper) full() bool {
	return len(m.batch) >= int(m.batchSize.Load()) || m.batchBytes >= m.maxBytes || m.leftOver != nil
}

// offerInput adds an input to the current batch, or keeps it for the next one if it does not fit.
func (m *mapper) offerInput(in mapInput, ok bool) error {
	if in.err == nil && len(m.batch) > 0 && m.batchBytes+len(in.json) > m.maxBytes {
		m.leftOver = in.json
		return nil
	}
	return m.addInput(in, ok)
}

// addInput adds an input to the current batch.
func (m *mapper) addInput(in mapInput, ok bool) error {
	if !ok {
		m.inputsEnded = true
		return nil
	}
	if in.err != nil {
		return in.err
	}
	m.extendBatch(in.json)
	return nil
}

func (m *mapper) extendBatch(input json.RawMessage) {
	if len(m.batch) == 0 && m.timer != nil {
		m.timer.Reset(maxBatchWait)
	}
	m.batch = append(m.batch, input)
	m.batchBytes += len(input)
}

// submitBatch submits the current batch. If the client can await its result at once, the submission
// is answered with the result, and otherwise when the task is durable.
func (m *mapper) submitBatch(ctx context.Context) error {
	task := m.newMapTask()
	now := m.flow.add(task.size)
	msg, err := m.request(now)
	if err != nil {
		return err
	}
	then := m.onResult(task)
	if !now {
		task.acked = make(chan error, 1)
		then = func(_ *api.Reply, err error) { task.acked <- err }
	}
	call, err := m.c.conn.start(ctx, submitCall(ctx, msg), now, then)
	if err != nil {
		return err
	}
	if now {
		task.call = call
	}
	m.nextBatch()
	m.sent <- task // never blocks: sent has room for all tasks that flow allows
	return nil
}

// newMapTask returns a mapTask for the current batch.
func (m *mapper) newMapTask() *mapTask {
	task := &mapTask{id: mapTaskID(m.ID, m.first), first: m.first, n: len(m.batch), size: m.batchBytes, done: make(chan mapTaskEnd, 1)}
	if m.keepInputs {
		task.inputs = m.batch
	}
	return task
}

// request returns the submission of the current batch.
func (m *mapper) request(wait bool) (*api.Submit, error) {
	if len(m.batch) == 1 && m.batchBytes > maxTaskBytes {
		return nil, fmt.Errorf("%w: input %d has %d bytes as JSON, the limit is %d", ErrLimit, m.first, m.batchBytes, maxTaskBytes)
	}
	t := &Task{
		ID: mapTaskID(m.ID, m.first), Job: m.ID, First: m.first, Call: m.spec.Call, Inputs: m.batch, Args: m.spec.Args,
		WaitForRoom: true, Program: m.spec.Program, Env: m.spec.Env, KeepFiles: m.spec.KeepFiles, Grants: m.spec.Grants,
	}
	if !m.spec.kind().Has(kinds.Batch) {
		t.Handler, t.Input, t.Inputs = m.spec.Handler, m.batch[0], nil
	}
	if m.template != nil {
		var err error
		if t.Command, err = m.template.Expand(t.Input, int64(m.first)+1); err != nil {
			return nil, fmt.Errorf("input %d: %w", m.first, invalid(err))
		}
	}
	optionsOfMap.Copy(t, &m.spec)
	msg, err := t.request(wait)
	if errors.Is(err, ErrLimit) {
		err = fmt.Errorf("input %d: %w", m.first, err)
	}
	if err == nil {
		msg.Work.Divisible = true
	}
	return msg, err
}

// mapTaskID returns the ID of the job's task that begins with input first. JobResults finds the
// tasks by these IDs.
func mapTaskID(job string, first uint64) string { return fmt.Sprintf("%s.%d", job, first) }

// nextBatch starts a new batch after a submission.
func (m *mapper) nextBatch() {
	m.submitted.Add(int64(len(m.batch)))
	m.tasks++
	m.first += uint64(len(m.batch))
	m.batch, m.batchBytes = make([]json.RawMessage, 0, len(m.batch)), 0
	if m.leftOver != nil {
		m.extendBatch(m.leftOver)
		m.leftOver = nil
	}
}

// ---- continuing an earlier map ----

// Check returns ErrConflict if a job with the map's ID exists and has other code, files or inputs. It
// creates no tasks. Results finds a different input only after it has yielded the results of
// earlier ones, so call Check first if the inputs can be read twice, as with Values.
func (r *MapRun) Check(ctx context.Context) error {
	_, err := r.c.Job(ctx, r.ID)
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	if err == nil {
		err = newMapper(r.c.Map(r.spec, r.inputs)).compareWithJob(ctx) // a copy, so that Progress stays at 0
	}
	if err != nil {
		return &MapError{Job: r.ID, Err: err}
	}
	return nil
}

func (m *mapper) compareWithJob(ctx context.Context) error {
	if err := m.load(ctx); err != nil {
		return err
	}
	if err := m.openJob(ctx); err != nil {
		return err
	}
	if m.files != nil {
		return m.compareFiles(ctx)
	}
	inputs, stop := feed(ctx, m.inputs)
	defer stop()
	return m.continueJob(ctx, inputs, func(context.Context) error {
		m.nextBatch()
		return nil
	})
}

// continueJob takes the inputs of the tasks that the job already has, and calls submit for each of
// these batches as the current one. The inputs must be the same as before. Existing tasks keep their
// size, even if Chunk has changed.
func (m *mapper) continueJob(ctx context.Context, inputs <-chan mapInput, submit func(context.Context) error) error {
	if m.job.Total == 0 {
		return m.refuseExtraInputs(ctx, inputs)
	}
	for {
		t, err := m.findTask(ctx, m.first)
		if err != nil {
			return err
		}
		m.found = t != nil
		if !m.found { // all tasks were found, or the farm never received this one
			err = m.takeMissingInputs(ctx, inputs)
		} else {
			err = m.takeInputsOf(ctx, inputs, t)
		}
		if err != nil {
			return err
		}
		if len(m.batch) == 0 {
			return m.refuseExtraInputs(ctx, inputs)
		}
		if err := submit(ctx); err != nil {
			return err
		}
	}
}

// takeMissingInputs takes a batch of the inputs before the job's next task, if there is such a task.
func (m *mapper) takeMissingInputs(ctx context.Context, inputs <-chan mapInput) error {
	n, err := m.inputsToNextTask(ctx)
	if err != nil {
		return err
	}
	n = min(n, cmp.Or(m.chunk, MaxChunk))
	if err := m.takeInputs(ctx, inputs, n); err != nil || len(m.batch) == n {
		return err
	}
	return m.differentInputs("it has more than %d", m.first+uint64(len(m.batch)))
}

// refuseExtraInputs returns ErrConflict if inputs remain although the job accepts no more tasks.
func (m *mapper) refuseExtraInputs(ctx context.Context, inputs <-chan mapInput) error {
	if m.job.State != "running" && m.job.Finished.IsZero() {
		return nil
	}
	known := true
	if m.job.resumable() {
		var err error
		if known, err = m.c.conn.atLevel(ctx, resumeLevel); err != nil || known && m.job.Incomplete != "" {
			return err // Check: the map will resume the job
		}
	}
	err := m.takeInputs(ctx, inputs, 1)
	switch {
	case err != nil || len(m.batch) == 0:
		return err
	case !known:
		return incompleteError(text.JobNeedsLevel(m.ID))
	case m.first < m.job.Inputs && !m.foundAll():
		return fmt.Errorf("%w: job %s no longer has the task of input %d: use another ID", ErrConflict, m.ID, m.first)
	}
	return m.differentInputs("it has only %d", m.first)
}

// foundAll reports whether the map has found all tasks that the job had when it was opened.
func (m *mapper) foundAll() bool {
	if m.job.Inputs > 0 { // the number of tasks changes when farm divides or retries one
		return m.foundInputs >= m.job.Inputs
	}
	return m.foundTasks >= m.job.Total-m.job.Spawned
}

// differentInputs returns the conflict with the job's inputs. detail is a format for n.
func (m *mapper) differentInputs(detail string, n uint64) error {
	return fmt.Errorf("%w: the inputs differ from those of the existing job %s (%s): use another ID", ErrConflict, m.ID, fmt.Sprintf(detail, n))
}

// findTask returns the job's task that begins with input first, or nil.
func (m *mapper) findTask(ctx context.Context, first uint64) (*api.Task, error) {
	var t *api.Task
	var err error
	if m.pages != nil {
		t, err = m.pages.find(ctx, first)
	} else {
		t, err = m.c.taskWithInputs(ctx, mapTaskID(m.ID, first))
	}
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	return t, err
}

// inputsToNextTask returns the number of inputs before the job's next task, or 0 if there is none.
// If an earlier client died while it submitted tasks, the farm may have stored one of them without
// the one before it.
func (m *mapper) inputsToNextTask(ctx context.Context) (int, error) {
	if m.foundAll() {
		return 0, nil
	}
	for n := 1; n <= batches.Large; n++ {
		t, err := m.findTask(ctx, m.first+uint64(n))
		if err != nil {
			return 0, err
		}
		if t != nil {
			return n, nil
		}
	}
	return 0, nil
}

// takeInputs takes the next n inputs, or fewer if the inputs end.
func (m *mapper) takeInputs(ctx context.Context, inputs <-chan mapInput, n int) error {
	for len(m.batch) < n && !m.inputsEnded {
		select {
		case in, ok := <-inputs:
			if err := m.addInput(in, ok); err != nil {
				return err
			}
		case <-ctx.Done():
			return contextError(ctx)
		}
	}
	return nil
}

// takeInputsOf takes the inputs of an existing task. It returns ErrConflict if they differ.
func (m *mapper) takeInputsOf(ctx context.Context, inputs <-chan mapInput, t *api.Task) error {
	if err := m.takeInputs(ctx, inputs, len(t.GetInputs())); err != nil {
		return err
	}
	m.foundTasks++
	m.foundInputs += uint64(len(t.GetInputs()))
	switch {
	case len(m.batch) < len(t.GetInputs()):
		return m.differentInputs("it has more than %d", m.first+uint64(len(m.batch)))
	case len(m.batch) == 0 || !slices.EqualFunc(m.batch, t.GetInputs(), sameInput):
		return m.differentInputs("from input %d on", m.first)
	}
	return nil
}

// sameInput reports whether two inputs are the same JSON value. Like the nodes, it ignores spaces
// and the order of an object's members.
func sameInput(a json.RawMessage, b []byte) bool {
	decode := func(j []byte, v *any) bool {
		d := json.NewDecoder(bytes.NewReader(j))
		d.UseNumber()
		return d.Decode(v) == nil
	}
	var x, y any
	return bytes.Equal(a, b) || decode(a, &x) && decode(b, &y) && reflect.DeepEqual(x, y)
}

// resubmitBatch submits the batch of an existing task again. The farm answers with that task.
func (m *mapper) resubmitBatch(ctx context.Context) error {
	if err := m.flow.wait(ctx); err != nil {
		return err
	}
	if m.chunk == 0 {
		m.batchSize.Store(max(m.batchSize.Load(), int64(min(len(m.batch), MaxChunk))))
	}
	return m.submitBatch(ctx)
}

// ---- results ----

// yieldOldest yields the results of the oldest task. It returns false for more if the consumer
// wants no more.
func (m *mapper) yieldOldest(ctx context.Context, end mapTaskEnd, yield func(inputEnd) bool) (more bool, err error) {
	task := m.awaited[0]
	if errors.Is(end.err, ErrTimeout) && ctx.Err() == nil { // one Wait request has ended without a result: repeat it
		task.call = nil
		return true, m.requestResult(ctx, task)
	}
	m.awaited = m.awaited[1:]
	if end.err != nil {
		return false, end.err
	}
	if m.keepInputs && end.task.GetStderrCut() && end.task.GetWhole() != nil {
		m.c.readWholeOutput(ctx, end.task)
	}
	if err := m.c.readResult(ctx, end.task); err != nil {
		return false, err
	}
	begun := time.Now()
	n, more, err := m.c.taskResults(ctx, newInfo(end.task), task.inputs, func(x inputEnd) bool {
		m.yieldedResults++
		m.trials = m.trials && x.Error == nil
		m.yieldedBytes += int64(len(x.Value))
		if m.keepInputs && m.template != nil && x.Task == task.id {
			x.Stderr, x.StderrCut = string(end.task.Stderr), end.task.StderrCut
		}
		return yield(x)
	})
	m.consumerTime += time.Since(begun)
	switch {
	case err != nil || !more:
		return false, err
	case n > task.n:
		return false, fmt.Errorf("%w: task %s has %d inputs, not %d; give each map its own ID", ErrConflict, task.id, n, task.n)
	case n < task.n: // farm has divided the task, and the next part has the following input
		m.trials = false
		first := task.first + uint64(n)
		rest := &mapTask{id: mapTaskID(m.ID, first), first: first, n: task.n - n, size: task.size, inputs: task.inputs[min(n, len(task.inputs)):], counted: true, done: task.done}
		m.awaited = slices.Insert(m.awaited, 0, rest)
		return true, m.requestResult(ctx, rest)
	}
	m.flow.remove(task.size)
	m.adaptBatchSize(n, time.Duration(end.task.GetTook()))
	return true, nil
}

// adaptBatchSize changes the batch size so that a task takes taskTimeAim on its slot. It at most
// doubles the size at a time, because small batches make the farm look slower than it is. When the
// size is right, it lets the map submit further ahead. The arguments describe the newest task, and
// took is 0 if its time on the worker is not known.
func (m *mapper) adaptBatchSize(inputs int, took time.Duration) {
	if m.chunk > 0 {
		m.flow.setLimit(m.maxTasksAhead())
		return
	}
	passed := time.Since(m.adaptedAt) - m.consumerTime
	done, slots := m.completed.Load(), max(m.slots.Load(), 1)
	perSlot := float64(done-m.adaptedCount) / float64(slots) / max(passed, time.Microsecond).Seconds()
	aim := int(perSlot * taskTimeAim.Seconds())
	// On a busy farm, even short inputs finish at a low rate. But a queue may be meant to slow them down.
	if took > 0 && m.spec.Queue == "" && len(m.spec.Grants) == 0 {
		m.roundInputs, m.roundTook = m.roundInputs+inputs, m.roundTook+took
		aim = max(aim, int(taskTimeAim*time.Duration(m.roundInputs)/m.roundTook))
	}
	if m.yieldedResults > 0 && m.yieldedBytes > 0 {
		aim = min(aim, int(MaxChunkBytes/2*m.yieldedResults/m.yieldedBytes))
	}
	old := int(m.batchSize.Load())
	target := min(max(aim, 1), 2*old, m.largestBatch())
	m.roundTasks++
	if early := target == 2*old && m.roundTasks >= roundWindows*max(minWindow, windowPerSlot*int(slots)); passed < adaptInterval && !early {
		return
	}
	m.adaptedAt, m.adaptedCount, m.consumerTime, m.roundTasks = time.Now(), done, 0, 0
	m.roundInputs, m.roundTook = 0, 0
	m.batchSize.Store(int64(target))
	if target > old {
		m.rightRounds = 0
		return
	}
	m.rightRounds++
	if m.rightRounds >= steadyRounds {
		m.flow.setLimit(m.maxTasksAhead())
	}
}

// maxTasksAhead returns the number of tasks that the map may submit ahead of the taken results, so
// that the farm need not store too many results.
func (m *mapper) maxTasksAhead() int {
	perTask := m.yieldedBytes * m.batchSize.Load() / max(m.yieldedResults, 1)
	return int(min(max(aheadResults/max(perTask, 1), int64(m.maxAwaited)), maxAhead))
}

// cancel cancels the job, also if the caller's context has ended. After a conflict an existing job
// keeps its state, because it belongs to another map.
func (m *mapper) cancel(cause error) {
	if m.job == nil || m.job.Total > 0 && !m.resumed && errors.Is(cause, ErrConflict) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), cancelTimeout)
	defer cancel()
	_, _ = m.c.CancelJob(ctx, m.ID) // the farm may be the part that failed
}

// Submit hands the whole map over to the farm. After a nil error every input is in a durable task,
// and the job no longer needs this program. Follow it with Client.WaitJob, and read its results
// with Client.JobResults. If Submit fails, it cancels the job.
//
// Submit does not see results, so Chunk 0 begins with small batches and lets them grow. While the
// queue is full, Submit waits.
func (r *MapRun) Submit(ctx context.Context) (*Job, error) {
	m := newMapper(r)
	job, err := m.handOver(ctx)
	if err != nil {
		m.cancel(err)
		return nil, &MapError{Job: r.ID, Err: err}
	}
	return job, nil
}

func (m *mapper) handOver(ctx context.Context) (*Job, error) {
	if err := m.prepare(ctx); err != nil {
		return nil, err
	}
	if err := m.openOrResume(ctx); err != nil {
		return nil, err
	}
	if m.files != nil {
		if err := m.submitWithFiles(ctx, func(*mapTask) { m.completed.Add(1) }); err != nil {
			return nil, err
		}
		return m.sealJob(ctx)
	}
	inputs, stop := feed(ctx, m.inputs)
	defer stop()
	// At most maxWindow submissions wait for answers. Each one takes a token from the channel, and
	// its answer puts a new one back: nil, or the error of the submission.
	tokens := make(chan error, maxWindow)
	for range maxWindow {
		tokens <- nil
	}
	send := func(ctx context.Context) error { return m.handOverBatch(ctx, tokens) }
	if err := m.continueJob(ctx, inputs, send); err != nil {
		return nil, err
	}
	for {
		if err := m.fillBatch(ctx, inputs); err != nil {
			return nil, err
		}
		if len(m.batch) == 0 {
			break
		}
		if err := send(ctx); err != nil {
			return nil, err
		}
	}
	for range maxWindow {
		if err := takeToken(ctx, tokens); err != nil {
			return nil, err
		}
	}
	return m.sealJob(ctx)
}

// takeToken waits for a token and returns it: nil, or the error of an earlier submission.
func takeToken(ctx context.Context, tokens <-chan error) error {
	select {
	case err := <-tokens:
		return err
	case <-ctx.Done():
		return contextError(ctx)
	}
}

// growEvery is the number of tasks for each slot after which MapRun.Submit doubles the batch size.
const growEvery = 4

func (m *mapper) handOverBatch(ctx context.Context, tokens chan error) error {
	if err := takeToken(ctx, tokens); err != nil {
		return err
	}
	msg, err := m.request(false)
	if err != nil {
		return err
	}
	n := int64(len(m.batch))
	_, err = m.c.conn.start(ctx, submitCall(ctx, msg), false, func(_ *api.Reply, err error) {
		if err == nil {
			m.completed.Add(n)
		}
		tokens <- err
	})
	if err != nil {
		return err
	}
	m.nextBatch()
	if m.chunk == 0 && m.tasks%(growEvery*int(cmp.Or(m.slots.Load(), comingSlots))) == 0 {
		m.batchSize.Store(min(2*m.batchSize.Load(), int64(m.largestBatch())))
	}
	return nil
}
