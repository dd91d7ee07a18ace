package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"farm/fsm"
	"farm/internal/base/wire"
	"farm/scheduler"
	"farm/scheduler/record"
)

// checker applies the committed log to its own scheduler and checks the decisions. It
// computes the expected results from the commands and from the events on the workers, never
// from data that the scheduler keeps.
type checker struct {
	w       *world
	state   *scheduler.State
	records mapRecords // records of state

	tasks           map[string]*expectedTask
	namespaces      map[string]*expectedNamespace
	jobs            map[string]*expectedJob
	workers         map[string]uint64          // incarnation by worker ID, according to the log
	expectedWorkers map[string]*expectedWorker // expected state of workers
	started         map[attemptID]bool         // attempts that really started
	hashes          map[uint64]string          // hash of all records by index, as first reported by a node
	clock           int64
	lastPosition    int           // last expectedTask.position
	lastNumber      int           // last expectedTask.number
	unfinishedTasks int           // number of unfinished tasks
	lastEnd         time.Duration // when the last task became final
	results         []byte        // encoded results of the present entry
	effects         []byte        // encoded effects of the present entry
	queues          expectedQueues
	lastTicks       map[string]int64  // newest time of each schedule for which it submitted a task
	changes         []namespaceChange // namespaces to compare with the model after this command
	bank            bank
	waits           expectedWaits
	returns         expectedReturns
	checkpoints     expectedCheckpoints
	asking          []*expectedTask // tasks that ask for resources or state a duration
	entryBytes      int             // bytes of records that the present entry has changed
	idleSeconds     int             // seconds in which tasks have waited for memory that was free
	expectedObjects
	expectedSteps
	stages map[string]*expectedStage // the newest job with each ID
}

// attemptID identifies an attempt on a worker.
type attemptID struct {
	worker      string
	incarnation uint64
	task        string
	number      uint32
}

// expectedTask is the expected state of a task.
type expectedTask struct {
	id        string
	namespace string
	kind      record.Kind
	work      work
	body      []byte
	job       string
	queue     string // for tasks that need a worker
	key       string
	fold      string     // ID of the task whose result this task folds
	due       int64      // log time before which the task must not start
	position  int        // position in its namespace; 0 while the task waits for its time or its dependencies
	current   *attemptID // the attempt that may report, or nil
	epoch     uint64     // epoch of that attempt
	highest   uint32     // highest attempt number so far; 0 before the first attempt
	started   bool       // the task has been assigned since its submission or retry
	givenUp   bool       // a client or the operator has cancelled it at some time
	retries   int        // number of retries of the final task
	discarded uint32     // its last attempt that farm has discarded for lack of memory
	isDropped bool       // a stopping loop has cancelled it with a round that had not begun
	meetsLoop bool       // a loop was unfinished in its namespace at its submission
	joinsLate bool       // it may have joined its namespace queue only in a later entry

	isFromOutside bool // a task outside the group of its step has sent it
	lostReceiver  bool // it is addressed to a member of a step that was undone
	needs         []string
	requires      record.Requirements
	unique        *record.UniqueKey
	number        int // position in the order of submissions and retries
	timing
	// waitingAfter is 1 + the number of the task's last attempt if only a lack of capacity has kept
	// the task from starting after the previous command, and otherwise 0. See checkPassing.
	waitingAfter uint32
	expectedSharing
	expectedFailedAttempts
	expectedRace
	expectedHearing
	step   *expectedStep    // nil unless it is a part or message of a step
	call   *expectedCall    // nil unless it calls a method
	pool   *expectedPool    // whose slot its last attempt has used; nil for an ordinary slot
	final  record.TaskState // 0 while the task is unfinished
	result string           // outcome and causes after the end

	// batchOrder is set if the task has the unstarted inputs of a batch that has yielded. It is the
	// Order of that batch.
	batchOrder uint64
}

// expectedNamespace is the expected content of a namespace, with its history.
type expectedNamespace struct {
	items         map[string]string
	versions      []map[string]string // items of each version; the first is version 1
	lastPosition  int                 // position of the last task that took effect
	lastOfClients int                 // the same without the tasks of steps and loops
	createdAfter  int                 // checker.lastNumber at version 1
}

func (d *expectedNamespace) version() uint64 { return uint64(len(d.versions)) }

func (d *expectedNamespace) apply(c *record.Delta) {
	if !c.Empty() {
		d.items = applyChange(d.items, c)
		d.versions = append(d.versions, d.items)
	}
}

// expectedJob is the expected state of a job.
type expectedJob struct {
	fold      string
	sealed    bool
	cancelled bool
	ended     bool
	round     uint64          // number of the newest retry of the job
	most      uint32          // attempts that can run at once; 0: no limit
	stopAfter int             // failed inputs that stop it; 0: no limit
	failed    []uint64        // positions of the inputs that count towards stopAfter
	tasks     []string        // IDs of its tasks, without folds and replaced tasks
	owed      map[string]bool // tasks that succeeded after the job was cancelled, and are not folded
	folded    map[string]bool // tasks whose fold succeeded

	speculation record.SpeculationMode
}

func newChecker(w *world) *checker {
	c := &checker{w: w, tasks: map[string]*expectedTask{}, namespaces: map[string]*expectedNamespace{}, jobs: map[string]*expectedJob{}, workers: map[string]uint64{}, expectedWorkers: map[string]*expectedWorker{}, lastTicks: map[string]int64{},
		records: mapRecords{}, started: map[attemptID]bool{}, hashes: map[uint64]string{}, queues: newExpectedQueues(), bank: newBank(), waits: newExpectedWaits(), checkpoints: newExpectedCheckpoints(),
		returns: newExpectedReturns(), expectedObjects: newExpectedObjects()}
	c.expectedSteps = newExpectedSteps()
	var err error
	if c.state, err = scheduler.Load(meteredRecords{c.records, &c.entryBytes}); err != nil {
		panic(err)
	}
	return c
}

// mapRecords is the simplest implementation of record.Records.
type mapRecords map[string][]byte

func (r mapRecords) Get(key string) []byte { return r[key] }

func (r mapRecords) Put(key string, value []byte) {
	if value == nil {
		value = []byte{}
	}
	r[key] = value
}

func (r mapRecords) Delete(key string) { delete(r, key) }

func (r mapRecords) Scan(prefix, from string, fn func(string, []byte) bool) {
	var keys []string
	for k := range r {
		if k >= from && strings.HasPrefix(k, prefix) {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	for _, k := range keys {
		if !fn(k, r[k]) {
			return
		}
	}
}

func (c *checker) namespace(name string) *expectedNamespace {
	d := c.namespaces[name]
	if d == nil {
		d = &expectedNamespace{}
		c.namespaces[name] = d
	}
	return d
}

// version returns the expected version of a namespace, or 0 if it does not exist.
func (c *checker) version(space string) uint64 {
	if d := c.namespaces[space]; d != nil {
		return d.version()
	}
	return 0
}

// commit applies an entry, checks the decisions, and returns their digest.
func (c *checker) commit(index uint64, data []byte) uint64 {
	now, cmds, err := fsm.DecodeEntry(data)
	if err != nil {
		c.w.fail("panic", "entry %d: %v", index, err)
	}
	c.results, c.effects = c.results[:0], c.effects[:0]
	if c.w.plan.pipelines {
		return c.commitToPipelines(index, now, cmds)
	}
	// Check the waits for silent workers before the entry too, because the entry may end a wait
	// that has lasted too long.
	c.checkPatience()
	workBudget := workBudgetOf(c.state.Memory())
	var restarted *reloadedState
	if c.w.plan.steps && index%reloadEvery == 0 {
		restarted = c.reloaded() // a copy of the state as after a restart, which must decide the same
	}
	c.advance(now)
	c.clock = max(c.clock, now)
	if got := c.state.Now(); got != c.clock {
		c.w.fail("clock", "at entry %d the log time is %d, want %d", index, got, c.clock)
	}
	c.enqueueDue()
	c.followEffects(nil, record.Result{}, c.state.Effects()) // the effects of the passing time
	for _, sent := range cmds {
		cmd, isFront := withoutToken(sent) // isFront: the command has come with a token
		before := c.priorState(cmd)
		r := c.state.Step(sent)
		workBudget = max(workBudget, workBudgetOf(c.state.Memory()))
		c.results = appendResult(c.results, &r)
		c.followOperator(cmd, r)
		c.checkStep(cmd, r, before)
		c.followStepCommand(cmd, r)
		if x, ok := cmd.(*record.Submit); ok && r.Code == record.OK {
			c.followClient(x, isFront)
		}
		c.followEffects(cmd, r, c.state.Effects())
		c.checkDuplicate(cmd, r)
		c.checkRaces(cmd)
		if c.w.tracing {
			c.w.traceLine(fmt.Sprintf("entry %d: %s", index, describe(cmd, r)))
		}
	}
	if c.w.operator != nil {
		c.w.operator.index.Applied(c.state)
	}
	c.checkEntryBytes(len(data), len(cmds), workBudget)
	if restarted != nil {
		c.compareReloaded(restarted, cmds)
	}
	c.checkBusySlots()
	c.checkFreeSlots()
	c.checkOverdue()
	c.checkSharers()
	c.checkHeld()
	c.checkPatience()
	c.checkCheckpoints()
	c.countAvoidedWorkers()
	if index%checkChunksEvery == 0 {
		c.checkChunks()
	}
	sum := sumOf(append(c.results, c.effects...))
	c.w.addToHash(fmt.Sprint(index, sum))
	return sum
}

// describe returns a command and its result as text for the trace.
func describe(cmd record.Command, r record.Result) string {
	text := strings.TrimPrefix(fmt.Sprintf("%T", cmd), "*record.")
	switch x := cmd.(type) {
	case *record.Submit:
		text += " " + x.ID
	case *record.Cancel:
		text += " " + x.ID
	case *record.Complete:
		text += fmt.Sprintf(" %s attempt %d status %d of %s/%d epoch %d base %d", x.Task, x.Attempt, x.Status, x.Worker, x.Incarnation, x.Epoch, x.BaseVersion)
	case *record.Return:
		text += fmt.Sprintf(" of %s/%d: %v", x.Worker, x.Incarnation, x.Attempts)
	case *record.WorkerUp:
		text += fmt.Sprintf(" %s/%d held %v", x.Worker, x.Incarnation, x.Held)
	case *record.OrderWorker:
		text += fmt.Sprintf(" %s: %d", x.Worker, x.Order)
	case *record.WorkerLost:
		text += fmt.Sprintf(" %s/%d began %v guess %v", x.Worker, x.Incarnation, x.Began, x.Guess)
	case *record.WorkerSilent:
		text += fmt.Sprintf(" %s/%d began %v guess %v awaited %v", x.Worker, x.Incarnation, x.Began, x.Guess, x.Awaited)
	case *record.WorkerHeard:
		text += fmt.Sprintf(" %s/%d patience %v resent %v", x.Worker, x.Incarnation, time.Duration(x.Patience), x.Resent)
	case *record.SaveCheckpoint:
		text += fmt.Sprintf(" %q, number %d of %s/%d", x.Data, x.Number, x.Worker, x.Incarnation)
	case *record.OpenJob:
		text += " " + x.ID
	case *record.SealJob:
		text += " " + x.ID
	case *record.CancelJob:
		text += " " + x.ID
	case *record.LimitJob:
		text += fmt.Sprintf(" %s: %d", x.ID, x.Concurrency)
	case *record.Retry:
		text += " " + x.ID
	case *record.PurgeTask:
		text += " " + x.ID
	case *record.WorkerSlots:
		text += fmt.Sprintf(" %s/%d: %d", x.Worker, x.Incarnation, x.Slots)
	case *record.DrainWorker:
		text += fmt.Sprintf(" %s: %v", x.Worker, x.Drain)
	case *record.Replace:
		text += fmt.Sprintf(" %s of %s, round %d", x.Task, x.Job, x.Round)
	case *record.SetQueue:
		text += " " + x.Name
	case *record.RaiseLevel:
		text += fmt.Sprint(" ", x.Level)
	case *record.OpenStep:
		text += fmt.Sprintf(" %s in %v, %d rounds, resume %t", x.ID, x.Group, x.Rounds, x.Resume)
	case *record.ChangeStep:
		text += fmt.Sprintf(" %s: %d", x.ID, x.Change)
	case *record.SetShift:
		text += fmt.Sprint(" ", time.Duration(x.Shift))
	}
	return text + ": " + strings.TrimSpace(r.Code.String()+" "+r.Detail)
}

// enqueueDue gives the delayed tasks whose time has come their positions in their namespaces.
func (c *checker) enqueueDue() {
	var due []*expectedTask
	for _, k := range c.tasks { // sorted below
		if k.position == 0 && k.final == 0 && k.due <= c.clock && k.mayStart() {
			due = append(due, k)
		}
	}
	slices.SortFunc(due, func(a, b *expectedTask) int {
		if a.due != b.due {
			return int(a.due - b.due)
		}
		return int(c.state.Task(a.id).Submitted - c.state.Task(b.id).Submitted)
	})
	for i, k := range due {
		k.joinsLate = k.joinsLate || c.hasPendingChanges()
		if i > 0 && due[i-1].due == k.due {
			k.position = c.lastPosition // tasks with the same time may start in any order
			continue
		}
		c.lastPosition++
		k.position = c.lastPosition
	}
}

// priorState contains parts of the state before a command, for comparison.
type priorState struct {
	attempts  []*attemptID      // attempts assigned to the worker of the command
	losses    map[string]uint32 // number of losses of each of their tasks
	followers map[string]bool   // whether each of these tasks is behind another one in its namespace
	slots     uint32
	percent   uint64 // usage of the memory budget
	failed    uint32 // failures of the task that the command completes
	valid     bool   // the command completes the current attempt, based on the committed version
	outdated  bool   // the command has read a namespace that has changed since
}

func (c *checker) priorState(cmd record.Command) (b priorState) {
	b.percent = percentOf(c.state.Memory())
	hold := func(worker string) {
		b.losses, b.followers = map[string]uint32{}, map[string]bool{}
		if w := c.state.Worker(worker); w != nil {
			b.slots = w.Slots
		}
		for _, t := range c.state.Assigned(worker) {
			b.losses[t.ID], b.followers[t.ID] = t.Losses, c.follows(t)
			if a := c.tasks[t.ID].attemptOn(worker); a != nil {
				b.attempts = append(b.attempts, a)
			}
		}
	}
	switch x := cmd.(type) {
	case *record.WorkerLost:
		hold(x.Worker)
	case *record.WorkerSilent:
		hold(x.Worker)
	case *record.WorkerUp:
		hold(x.Worker)
	case *record.OrderWorker:
		hold(x.Worker)
	case *record.Complete:
		k := c.tasks[x.Task]
		if t := c.state.Task(x.Task); t != nil {
			b.failed = t.Failures
		}
		// Epoch and base version matter only for a task with a home: a namespace, and no imports.
		b.valid = k != nil && k.has(attemptID{x.Worker, x.Incarnation, x.Task, x.Attempt}) &&
			c.workers[x.Worker] == x.Incarnation && (k.home() == "" || k.epoch == x.Epoch && c.version(k.namespace) == x.BaseVersion)
		b.outdated = x.Access != nil && slices.ContainsFunc(x.Access.Reads, func(r record.ContentVersion) bool { return r != c.state.ContentVersion(r.Namespace) })
		// A transaction that was assigned in advance, behind another one, is exempt;
		// checkAdvanceReport checks its reads.
		b.outdated = b.outdated && !(b.valid && k.inAdvance)
	}
	return b
}

// checkStep checks the result of a command.
func (c *checker) checkStep(cmd record.Command, r record.Result, b priorState) {
	ok := r.Code == record.OK
	switch x := cmd.(type) {
	case *record.Submit:
		c.checkAdmission(x, r, b.percent)
		if ok {
			c.addSubmitted(x)
		}
		c.checkUnique(x, r)
	case *record.SetQueue:
		if ok {
			c.queues.set(x)
		}
	case *record.Complete:
		c.checkReport(x, ok, b)
	case *record.WorkerUp:
		c.checkReturn(x, r)
		if ok {
			c.followCommand(cmd, b)
		}
	case *record.Retry:
		if ok && c.state.Task(x.ID) != nil { // a task that has failed in a store interval is only removed
			c.taskRetried(x.ID)
		}
	case *record.Return:
		for _, a := range x.Attempts {
			if k := c.tasks[a.Task]; ok && k != nil && k.has(attemptID{x.Worker, x.Incarnation, a.Task, a.Number}) {
				k.endAttempt(a.Number)
			}
		}
	default:
		if ok {
			c.followCheckpoint(cmd)
			c.followCommand(cmd, b)
		}
	}
}

// checkReport checks the result of a report. ok means that farm has accepted it.
func (c *checker) checkReport(x *record.Complete, ok bool, b priorState) {
	if ok && b.valid {
		// The report of one of two racing attempts may leave the task to the other attempt.
		if k := c.tasks[x.Task]; k.second != nil && c.followRace(k, x, b) {
			return
		}
		c.checkAdvanceReport(c.tasks[x.Task], x)
		if c.followDiscarded(x, b) { // farm lacks the memory for the outcome
			return
		}
		c.followMethod(c.tasks[x.Task], x)
		c.followMishap(c.tasks[x.Task], x, b.failed)
	}
	// k.work.shares() is true for a transaction on accounts. The list mishaps has the statuses of
	// failed attempts that may be repeated.
	if !ok {
		c.w.stats.Refused++
	} else if !b.valid {
		c.w.fail("fence", "farm accepted the report of task %s attempt %d from %s/%d with epoch %d and base %d; the current attempt is %s", x.Task, x.Attempt, x.Worker, x.Incarnation, x.Epoch, x.BaseVersion, c.describeCurrent(x.Task))
	} else if k := c.tasks[x.Task]; k.work.shares() && !slices.Contains(mishaps, x.Status) {
		c.followSharedReport(k, x, b)
	} else if x.Status == record.Success {
		c.addChildren(c.tasks[x.Task])
		c.followBatch(k, x)
	} else if x.Status == record.Failure {
		c.addFailure(c.tasks[x.Task])
	} else if x.Status == record.Snoozed && c.state.Task(x.Task).State == record.Queued {
		c.checkSnooze(c.tasks[x.Task], x.Wait, b.failed)
	}
}

// followCommand updates the checker after an accepted command about workers, tasks, jobs or
// schedules.
func (c *checker) followCommand(cmd record.Command, b priorState) {
	switch x := cmd.(type) {
	case *record.FireSchedule:
		c.addScheduled(x)
	case *record.WorkerSlots, *record.WorkerOffers, *record.DrainWorker:
		c.updateWorker(cmd)
	case *record.WorkerLost:
		delete(c.workers, x.Worker)
		delete(c.waits.silent, x.Worker)
		c.checkLosses(b, x.Guess, "worker "+x.Worker+" was lost")
	case *record.WorkerSilent:
		c.followSilence(x, b)
	case *record.WorkerHeard:
		c.followReturn(x)
	case *record.OrderWorker:
		c.followOrder(x, b)
	case *record.WorkerUp:
		// A known incarnation registers again only to bring lost attempts back.
		if c.workers[x.Worker] == x.Incarnation {
			c.endSilence(x.Worker)
			return
		}
		c.workers[x.Worker] = x.Incarnation
		delete(c.waits.silent, x.Worker)
		delete(c.waits.limits, workerLife{x.Worker, x.Incarnation})
		c.updateWorker(cmd)
		// The argument guess is true, because nobody knows which attempts had started.
		c.checkLosses(b, true, "worker "+x.Worker+" started again")
	case *record.OpenJob:
		c.jobs[x.ID] = &expectedJob{fold: x.Fold, owed: map[string]bool{}, folded: map[string]bool{}}
	case *record.LimitJob:
		c.jobs[x.ID].most = x.Concurrency
	case *record.SpeculateJob:
		c.jobs[x.ID].speculation = x.Mode
	case *record.LimitFailures:
		c.jobs[x.ID].stopAfter = int(x.StopAfter)
	case *record.Cancel:
		c.tasks[x.ID].givenUp = true
	case *record.SealJob:
		c.jobs[x.ID].sealed = true
	case *record.CancelJob:
		c.jobs[x.ID].sealed, c.jobs[x.ID].cancelled = true, true
	case *record.Replace:
		c.addReplacements(x)
	}
}

func (c *checker) describeCurrent(task string) string {
	k := c.tasks[task]
	switch {
	case k == nil:
		return "none, there is no such task"
	case k.current == nil:
		return fmt.Sprintf("none, and the namespace is at version %d", c.version(k.namespace))
	}
	return fmt.Sprintf("%d on %s/%d in epoch %d, at version %d", k.current.number, k.current.worker, k.current.incarnation, k.epoch, c.version(k.namespace))
}

// checkSuspects checks that a task that lost too many workers is the only new task on its worker.
func (c *checker) checkSuspects(worker string) {
	suspect := ""
	for _, t := range c.state.Assigned(worker) {
		if suspect != "" {
			c.w.fail("blame", "worker %s received task %s, although task %s must run alone there", worker, t.ID, suspect)
		}
		if t.Losses >= record.SuspectLosses {
			suspect = t.ID
		}
	}
}

// checkLosses checks which tasks lose an attempt with a worker, and ends all attempts of the
// worker. guess is true if the leader did not know which attempts had started. what describes the
// event, for messages.
func (c *checker) checkLosses(b priorState, guess bool, what string) {
	// Of the worker's attempts, charged count as a loss of their task. Of these, started had really
	// begun, and suspects belong to tasks that had to run alone.
	charged, started, suspects := 0, 0, 0
	// A pool is the additional slots of a deployment.
	slots, pools := int(b.slots), map[*expectedPool]bool{}
	for _, a := range b.attempts {
		if pool := c.tasks[a.task].pool; pool != nil && !pools[pool] {
			pools[pool] = true
			slots += pool.slots
		}
		t := c.state.Task(a.task)
		now := uint32(0) // the losses of the task after the command
		if t != nil {
			now = t.Losses
		}
		switch {
		case now == b.losses[a.task]: // farm does not blame the task
		case now != b.losses[a.task]+1:
			c.w.fail("blame", "%s: the number of losses of task %s became %d, after %d", what, a.task, now, b.losses[a.task])
		case !guess && !c.started[*a]:
			c.w.fail("blame", "%s: attempt %d of task %s counts as lost, but it had not started there", what, a.number, a.task)
		default:
			charged++
			if c.started[*a] {
				started++
			}
			if now > record.SuspectLosses {
				suspects++
			}
		}
		if t != nil && now > record.MaxLosses && t.State != record.Failed && t.State != record.Cancelled {
			c.w.fail("blame", "task %s lost %d workers and is still %s", a.task, now, t.State)
		}
		if k := c.tasks[a.task]; k.second != nil {
			if now != b.losses[a.task] || t.State != record.Running || t.Attempt == a.number {
				c.w.fail("second", "%s: task %s has another attempt, but is %s with %d losses", what, a.task, t.State, now)
			}
			k.endAttempt(a.number)
		} else if k.current == a {
			k.current = nil
			c.recordLost(a, b)
		}
	}
	if suspects > 0 && suspects != charged {
		c.w.fail("blame", "%s: %d other attempts count as lost, together with %d that ran alone", what, charged-suspects, suspects)
	}
	c.w.stats.Losses += charged
	// A worker can have started more attempts than it has slots now.
	if guess && charged > max(slots, started) {
		c.w.fail("blame", "%s: %d attempts count as lost, but the worker has %d slots", what, charged, slots)
	}
}

func (c *checker) addSubmitted(x *record.Submit) {
	if c.tasks[x.ID] != nil {
		c.w.fail("durable", "farm accepted task %s again", x.ID)
	}
	k := &expectedTask{id: x.ID, namespace: x.Namespace, kind: x.Kind, body: x.Body, job: x.Job, work: readWork(x.Body), queue: record.DefaultQueue}
	if o := x.Options; o != nil {
		k.queue, k.key, k.needs, k.unique = cmp.Or(o.Queue, k.queue), o.Key, o.Needs, o.Unique
		if o.Requires != nil {
			k.requires = *o.Requires
		}
	}
	k.awaited = x.Awaited
	c.addImports(k, x)
	ready := c.addTiming(k, x)
	if x.Delay > 0 {
		k.due = c.clock + x.Delay
	} else if ready {
		c.lastPosition++
		k.position = c.lastPosition
	}
	c.addTask(k)
}

// addChildren adds the tasks that a successful task submitted.
func (c *checker) addChildren(k *expectedTask) {
	if k.step != nil {
		c.addStepMessages(k)
		return
	}
	if !slices.Contains([]string{opSpawn, opSend, opTick, opReceipt}, k.work.op) || k.fold != "" {
		return
	}
	list := children(k.work.op, k.id, k.job)
	for _, x := range list {
		if j := c.jobs[x.job]; j != nil && j.cancelled && c.tasks[x.id] == nil {
			return // the submission was refused, so the task failed
		}
	}
	for _, x := range list {
		if c.losesKey(k, &x) { // another task holds the unique key
			continue
		}
		if t := c.state.Task(x.id); t == nil {
			c.w.fail("once", "task %s succeeded, but its submitted task %s does not exist", k.id, x.id)
		}
		if c.tasks[x.id] != nil { // several tasks can submit the same ID
			continue
		}
		c.w.stats.Spawned++
		n := &expectedTask{id: x.id, namespace: x.namespace, kind: record.Run, job: x.job, work: x.work, queue: cmp.Or(x.queue, record.DefaultQueue), key: x.key}
		n.awaited = k.awaited && x.job != ""
		n.isRelied = x.delay == 0
		ready := true
		if x.after != "" {
			ready = c.addTiming(n, &record.Submit{Options: &record.TaskOptions{Timing: record.Timing{After: []string{x.after}, AfterWhen: x.when}}})
		}
		if x.delay > 0 {
			n.due = c.clock + int64(x.delay)
		} else if ready {
			c.lastPosition++
			n.position = c.lastPosition
		}
		c.giveKey(n, parseUnique(x.unique))
		c.addTask(n)
	}
}

func (c *checker) addTask(k *expectedTask) {
	c.tasks[k.id] = k
	c.lastNumber++
	k.number = c.lastNumber
	k.meetsLoop = c.hasUnfinishedLoop(k.namespace)
	c.unfinishedTasks++
	if k.asks() {
		c.asking = append(c.asking, k)
	}
	if k.work.shares() {
		c.bank.sharers = append(c.bank.sharers, k)
	}
	if k.job != "" && k.fold == "" {
		c.jobs[k.job].tasks = append(c.jobs[k.job].tasks, k.id)
	}
}

// followEffects updates the checker with the effects of a step.
func (c *checker) followEffects(cmd record.Command, r record.Result, effects []record.Effect) {
	c.findIntervalTasks(effects)
	c.checkRevoked(effects)
	c.findStepTasks()
	stale := false
	if _, complete := cmd.(*record.Complete); complete {
		stale = r.Code != record.OK
	}
	for i := range effects {
		e := &effects[i]
		c.effects = appendEffect(c.effects, e)
		switch e.Kind {
		case record.Assigned:
			_, speculates := cmd.(*record.Speculate)
			if k := c.tasks[e.Task.ID]; speculates && k != nil && k.current != nil {
				c.checkSecondStart(k, e)
			} else {
				c.checkAssignment(e)
			}
		case record.Resumed:
			c.checkResumed(e)
		case record.Revoked, record.ReportAccepted:
			c.tasks[e.Task.ID].endAttempt(e.Attempt)
			if stale && e.Kind == record.ReportAccepted {
				c.w.fail("fence", "farm confirmed a refused report of task %s", e.Task.ID)
			}
		case record.TaskEnded:
			c.taskEnded(e.Task)
			// A resumption of its step that is still in progress can retry the task at once.
			if k := c.tasks[e.Task.ID]; k.step != nil && k.endedBadly() {
				c.followResumption(k)
			}
		case record.JobEnded:
			c.jobEnded(e.Job)
		}
	}
	c.checkCancellations()
	c.checkPassing(effects)
	c.checkMoney()
	for _, x := range c.changes { // at the end, because tasks without a worker can follow in the same step
		c.compareNamespace(x.task, x.namespace)
	}
	c.changes = c.changes[:0]
	c.checkSteps()
}

// checkDuplicate checks that the task named by a duplicate submission exists.
func (c *checker) checkDuplicate(cmd record.Command, r record.Result) {
	if x, ok := cmd.(*record.Submit); ok && r.Code == record.Duplicate && c.tasks[cmp.Or(r.Detail, x.ID)] == nil {
		c.w.fail("durable", "farm refused task %s as a duplicate of an unknown task", x.ID)
	}
}

// checkAssignment checks an attempt that farm has given to a worker, and makes it the current
// attempt of its task.
func (c *checker) checkAssignment(e *record.Effect) {
	k := c.tasks[e.Task.ID]
	switch {
	case k == nil:
		c.w.fail("once", "farm assigned the unknown task %s", e.Task.ID)
	case k.final != 0:
		c.w.fail("once", "task %s is %s, but was assigned again", k.id, k.final)
	case c.workers[e.Worker] != e.Incarnation:
		c.w.fail("fence", "task %s was assigned to %s/%d, which is not the current incarnation", k.id, e.Worker, e.Incarnation)
	case k.current != nil:
		c.w.fail("fence", "task %s was assigned to %s, although %s has it", k.id, e.Worker, k.current.worker)
	case e.Attempt <= k.highest:
		c.w.fail("fence", "attempt %d of task %s was assigned after attempt %d", e.Attempt, k.id, k.highest)
	case c.clock < k.due:
		c.w.fail("delay", "task %s starts %d ns too early", k.id, k.due-c.clock)
	}
	delete(c.returns.lost, k.id)
	c.returns.assigned[e.Worker]++
	c.checkStart(k)
	c.joinSeries(k, e)
	k.resumedAside = false
	c.checkTurn(k)
	k.current = &attemptID{e.Worker, e.Incarnation, k.id, e.Attempt}
	k.highest, k.epoch, k.started = e.Attempt, e.Task.Epoch, true
	k.expectedRace = expectedRace{}
	k.pool = c.poolFor(k)
	c.checkWorker(k, e.Worker)
	c.checkLimits(k)
}

// checkBusySlots checks the number of busy slots of each worker.
func (c *checker) checkBusySlots() {
	type load struct {
		units  int
		spaces map[string]bool
	}
	loads := map[string]*load{}
	for _, k := range c.tasks { // the order does not matter
		if k.pool != nil {
			continue
		}
		for _, a := range k.attempts() {
			l := loads[a.worker]
			if l == nil {
				l = &load{spaces: map[string]bool{}}
				loads[a.worker] = l
			}
			if k.slot() == "" || !l.spaces[k.slot()] {
				l.units++
			}
			l.spaces[k.slot()] = true
		}
	}
	for _, w := range c.state.Workers() {
		c.checkSuspects(w.ID)
		units := c.fastPathMembersOn(w)
		if l := loads[w.ID]; l != nil {
			units += l.units
		}
		if want := min(units, int(w.Slots)); w.Busy() != want {
			c.w.fail("slots", "worker %s has %d candidates and %d slots, but %d busy slots", w.ID, units, w.Slots, w.Busy())
		}
	}
}

// taskEnded checks a task that became final.
func (c *checker) taskEnded(t *record.Task) {
	k := c.tasks[t.ID]
	switch {
	case k == nil:
		c.w.fail("durable", "the unknown task %s ended", t.ID)
	case k.final != 0:
		c.w.fail("once", "task %s ended as %s after it had ended as %s", t.ID, t.State, k.final)
	case t.State == record.Failed && t.Losses <= record.MaxLosses && t.Failures == 0 && !c.endedByScheduler(k, t):
		c.w.fail("blame", "task %s failed without a failed attempt and after only %d lost workers: %q", t.ID, t.Losses, t.Causes)
	case k.second != nil || (t.State == record.Succeeded && k.current != nil):
		c.w.fail("second", "task %s has ended, but its attempt %d was not stopped", t.ID, k.current.number)
	case t.State == record.Succeeded && c.clock < k.due:
		c.w.fail("delay", "task %s ended before its time", t.ID)
	}
	k.final, k.current, k.result, k.blocked = t.State, nil, resultText(t), false
	k.expectedFailedAttempts = expectedFailedAttempts{}
	delete(c.returns.lost, k.id)
	c.unfinishedTasks--
	c.lastEnd = c.w.now
	c.w.stats.Tasks++
	c.followEnd(k, t)
	j := c.jobs[k.job]
	if j != nil {
		j.countFailure(k)
	}
	switch {
	case j == nil || j.fold == "" || t.State != record.Succeeded: // nothing to fold
	case k.fold != "" && j.folded[k.fold]:
		c.w.fail("once", "the result of task %s was folded again, by task %s", k.fold, k.id)
	case k.fold != "":
		j.folded[k.fold] = true
	case j.cancelled:
		j.owed[k.id] = true
	default:
		c.addFold(j, k)
	}
	c.releaseDependents(k)
}

// followEnd updates the namespaces, the object and the step of a task that became final.
func (c *checker) followEnd(k *expectedTask, t *record.Task) {
	c.followCut(k, t)
	if k.step.hasStoreIntervals() { // checkIntervalLoop checks the namespaces of that loop
		return
	}
	switch {
	case c.undoes[k.id] != nil: // the task undoes a step in one member
		c.restoreEnded(k)
	case t.State == record.Succeeded:
		c.applySuccess(k)
		c.followObjectChange(k, t)
	}
	if k.call != nil {
		c.callEnded(k, t)
	}
	if k.step != nil {
		c.stepTaskEnded(k)
	}
}

// addFold adds the task that folds the result of k.
func (c *checker) addFold(j *expectedJob, k *expectedTask) {
	c.lastPosition++
	f := &expectedTask{id: k.id + "/fold", namespace: j.fold, kind: record.Run, work: work{op: opAppend}, job: k.job, fold: k.id, position: c.lastPosition, queue: record.DefaultQueue}
	if c.state.Task(f.id) == nil {
		c.w.fail("job", "task %s of job %s succeeded, but its fold does not exist", k.id, k.job)
	}
	f.awaited = k.awaited
	c.addTask(f)
}

// addReplacements adds the tasks that a retry of a job creates in place of another task.
func (c *checker) addReplacements(x *record.Replace) {
	j, k := c.jobs[x.Job], c.tasks[x.Task]
	if k == nil || k.final == 0 || (k.final == record.Succeeded && !j.owed[k.id]) {
		c.w.fail("job", "a retry replaced task %s, which had not failed", x.Task)
	}
	if x.Round != j.round {
		j.round, j.cancelled, j.failed = x.Round, false, nil
	}
	j.ended = false
	k.replaced = k.final == record.Failed
	for _, it := range x.Items {
		c.lastPosition++
		c.addTask(&expectedTask{id: it.ID, namespace: k.namespace, kind: record.Run, body: it.Body, job: k.job, fold: k.fold, work: readWork(it.Body), position: c.lastPosition, queue: k.queue, key: k.key})
		c.tasks[it.ID].awaited = k.awaited
	}
	if k.fold == "" && k.final != record.Succeeded {
		j.tasks = slices.DeleteFunc(j.tasks, func(id string) bool { return id == k.id })
	}
	if j.owed[k.id] {
		delete(j.owed, k.id)
		c.addFold(j, k)
	}
}

func resultText(t *record.Task) string {
	return fmt.Sprintf("%s %q %q %d", t.State, resultOf(t), t.Causes, t.Finished)
}

// applySuccess applies the expected effects of a successful task to its namespaces.
func (c *checker) applySuccess(k *expectedTask) {
	if k.work.shares() {
		c.applyTransfer(k)
	}
	if k.namespace == "" {
		return
	}
	d := c.namespace(k.namespace)
	c.recordStranded()
	last := d.lastPosition
	if k.meetsLoop {
		last = d.lastOfClients
	}
	// Each of the four flags means that the task has left the queue of its namespace for a while,
	// or has entered it late. Later tasks may then pass it.
	if k.position < last && !k.waited && !k.backedOff && !k.stranded && !k.joinsLate {
		c.w.fail("order", "task %s took effect in namespace %s after a task that was submitted later", k.id, k.namespace)
	}
	d.lastPosition = max(d.lastPosition, k.placeInLine())
	if k.step == nil {
		d.lastOfClients = max(d.lastOfClients, k.position)
	}
	if k.work.shares() {
		return
	}
	version, money := d.version(), moneyIn(d.items)
	kind, before := k.kind, d.items
	if k.work.op == opClose { // a method that removes its object
		kind = record.Drop
	}
	switch kind {
	case record.Drop:
		c.namespaces[k.namespace] = &expectedNamespace{lastPosition: d.lastPosition}
	case record.Patch:
		p, _ := record.DecodeDelta(k.body)
		d.apply(&p)
	case record.Restore:
		v := wire.NewReader(k.body).Uint()
		if v == 0 || v > d.version() {
			c.w.fail("space", "namespace %s with version %d was restored to the unknown version %d", k.namespace, d.version(), v)
		}
		if old := d.versions[v-1]; !maps.Equal(old, d.items) {
			d.items = old
			d.versions = append(d.versions, old)
		}
	case record.Fork:
		d.items = c.namespace(wire.NewReader(k.body).String()).items
		d.versions = append(d.versions, d.items)
	default:
		name := k.id
		if k.fold != "" {
			name = "fold-of-" + k.fold
		}
		x := changeOf(k.work.op, name, d.items)
		d.apply(&x)
	}
	// Drops, restores and forks change the total of the money.
	c.bank.total += moneyIn(c.namespace(k.namespace).items) - money
	c.followChange(k, k.namespace, version)
	if c.version(k.namespace) != version {
		c.addLayer(k, before) // for the checks of a later undo
	}
}

// compareNamespace compares a namespace with its expected content.
func (c *checker) compareNamespace(task, name string) {
	d := c.namespace(name)
	are := namespaceItems(c.state, name)
	if !maps.Equal(are, d.items) {
		c.w.fail("once", "after task %s namespace %s contains %q, want %q", task, name, are, d.items)
	}
	if n := c.state.Namespace(name); n != nil && n.Version != d.version() {
		c.w.fail("once", "after task %s namespace %s has version %d, want %d", task, name, n.Version, d.version())
	}
}

func namespaceItems(s *scheduler.State, space string) map[string]string {
	are := map[string]string{}
	s.Items(space, 0, func(key string, value []byte, _ uint64) { are[key] = string(value) })
	return are
}

func (c *checker) jobEnded(x *record.Job) {
	j := c.jobs[x.ID]
	if j != nil {
		c.checkStop(j, x)
	}
	if j == nil || j.ended || !j.sealed {
		c.w.fail("job", "job %s ended unexpectedly", x.ID)
	}
	j.ended = true
	for _, id := range j.tasks {
		f := c.tasks[id+"/fold"]
		if c.tasks[id].final == 0 || f != nil && f.final == 0 {
			c.w.fail("job", "job %s ended before task %s or its fold", x.ID, id)
		}
	}
	if x.Total != uint64(len(j.tasks)) || x.Succeeded+x.Failed != x.Total {
		c.w.fail("job", "job %s ended with %d successful and %d failed tasks of %d, want %d in total", x.ID, x.Succeeded, x.Failed, x.Total, len(j.tasks))
	}
}

// ---- answers to clients ----

// checkAnswer checks an answer that a client received.
func (c *checker) checkAnswer(cmd record.Command, r record.Result) {
	cmd, _ = withoutToken(cmd)
	x, ok := cmd.(*record.Submit)
	if !ok || (r.Code != record.OK && r.Code != record.Duplicate) {
		return
	}
	isUndone := x.Step != "" && c.steps[x.Step].undone
	// For a duplicate, r.Detail can name the task that holds the unique key.
	if c.tasks[cmp.Or(r.Detail, x.ID)] == nil && !isUndone {
		c.w.fail("durable", "task %s was acknowledged, but is not in the log", x.ID)
	}
}

// outcome returns the outcome of a task, or an empty string if the task is not final, and the
// number of its retries.
func (c *checker) outcome(id string) (result string, lives int) {
	if k := c.tasks[id]; k != nil {
		return k.result, k.retries
	}
	return "", 0
}

// finalState returns the final state of a task, or 0.
func (c *checker) finalState(id string) record.TaskState {
	if k := c.tasks[id]; k != nil {
		return k.final
	}
	return 0
}

// checkRead checks a task that a client read. final and lives are the results of checker.outcome
// when the client sent its call.
func (c *checker) checkRead(id string, t *record.Task, final string, lives int) {
	switch {
	case final != "" && c.tasks[id].retries != lives: // the task was retried meanwhile
	case t == nil && final != "":
		c.w.fail("durable", "task %s was final, but does not exist", id)
	case t == nil: // the task may not have been submitted yet
	case final != "" && resultText(t) != final:
		c.w.fail("once", "a client read %s as %s, want %s", id, resultText(t), final)
	}
}

// compareHash compares the hash of all records at an index with the hashes from other nodes.
func (c *checker) compareHash(who string, index uint64, sum string) {
	if have, ok := c.hashes[index]; ok && have != sum {
		c.w.fail("replicas", "at entry %d the state of %s differs from the other nodes", index, who)
	}
	c.hashes[index] = sum
}

// ---- the end of a history ----

// allEnded reports whether all tasks, jobs and loops have ended and no schedule is active.
func (c *checker) allEnded() bool {
	if c.w.plan.pipelines {
		return c.pipelinesEnded()
	}
	if c.unfinishedTasks > 0 || c.hasActiveSchedule() || slices.ContainsFunc(c.allSteps, (*expectedStep).expectsMore) {
		return false
	}
	for _, j := range c.jobs {
		if !j.ended {
			return false
		}
	}
	return true
}

// cleanUp cancels open jobs, resumes queues, pauses schedules, removes parked requests and ends
// drains, once a second until the end of the history. Late calls can make this necessary again.
func (c *checker) cleanUp() {
	c.w.after(time.Second, c.cleanUp)
	for _, id := range slices.Sorted(maps.Keys(c.jobs)) {
		if !c.jobs[id].sealed {
			c.w.callFarm("cancel job "+id, func() record.Command { return &record.CancelJob{ID: id} })
		}
	}
	c.resumeQueues()
	c.enlargeFullFarm()
	c.pauseSchedules()
	c.changeAwaited()
	c.removeParkedRequests()
	c.completeSteps()
	c.completePipelines()
	for _, w := range c.state.Workers() {
		if name := "use " + w.ID; w.Drain {
			if x := c.w.calls[name]; x != nil && x.answered {
				delete(c.w.calls, name) // so that this is a new call
			}
			c.w.callFarm(name, func() record.Command { return drainCommand(w.ID, false) })
		}
	}
}

// unfinished describes everything that has not ended.
func (c *checker) unfinished() string {
	out := append(c.w.describeWaiting(), c.unfinishedStages()...)
	for _, id := range slices.Sorted(maps.Keys(c.tasks)) {
		if k := c.tasks[id]; k.final == 0 {
			t := c.state.Task(id)
			if t == nil {
				out = append(out, "task "+id+" does not exist")
				continue
			}
			out = append(out, fmt.Sprintf("task %s in %q is %s, attempt %d on %s/%d", id, t.Namespace, t.State, t.Attempt, t.Worker, t.Incarnation))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.jobs)) {
		if !c.jobs[id].ended {
			out = append(out, "job "+id+" is open")
		}
	}
	for _, x := range c.allSteps {
		if x.expectsMore() {
			out = append(out, fmt.Sprintf("step %s is %+v", x.id, c.state.StepInfo(x.id, nil)))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.w.calls)) {
		if !c.w.calls[name].answered {
			out = append(out, "a client waits for: "+name)
		}
	}
	for _, n := range c.w.nodes {
		if n.applied < uint64(len(c.w.log)) {
			out = append(out, fmt.Sprintf("%s has applied %d entries of %d", n.id, n.applied, len(c.w.log)))
		}
	}
	if c.w.leader == nil || !c.w.leader.leading {
		out = append(out, "there is no leader")
	} else if !c.w.calendarIsRight() {
		out = append(out, "the calendar time is wrong")
	}
	return strings.Join(out, "; ")
}

// compareNodes compares the tasks and namespaces of every node with their expected state.
func (c *checker) compareNodes() {
	if c.w.plan.pipelines {
		c.checkPipelineRemovals()
		return
	}
	c.checkChunks()
	c.checkRemovals()
	if c.w.plan.steps {
		c.checkRemains()
		c.checkEffects()
	}
	for _, n := range c.w.nodes {
		n.machine.View(func(s *scheduler.State) {
			c.compareDeployments(s)
			for _, id := range slices.Sorted(maps.Keys(c.tasks)) {
				t := s.Task(id)
				if t == nil {
					c.w.fail("durable", "task %s does not exist on %s", id, n.id)
				}
				if got := resultText(t); got != c.tasks[id].result {
					c.w.fail("once", "task %s is %s on %s, want %s", id, got, n.id, c.tasks[id].result)
				}
			}
			for _, name := range slices.Sorted(maps.Keys(c.namespaces)) {
				if are := namespaceItems(s, name); !maps.Equal(are, c.namespaces[name].items) {
					c.w.fail("once", "namespace %s contains %q on %s, want %q", name, are, n.id, c.namespaces[name].items)
				}
			}
		})
	}
}
