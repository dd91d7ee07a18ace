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

// This file has the core of the checker. commit applies each entry of the log. For each command,
// checkCommand checks the result, and followEffects then checks the assignments and the ends of
// tasks and jobs. Both update the model, and call the checks of single features in the other files.
// The last two sections check the answers to clients, and the end of a history.
//
// The checks call a namespace queue a line. A transfer is a simulated transaction (see sharing.go).

// checker applies the committed log to its own scheduler and checks the decisions. It computes the
// expected results from the commands and from the events on the workers, never from data that the
// scheduler keeps.
type checker struct {
	world   *world
	state   *scheduler.State
	records record.MapRecords // records of state

	tasks             map[string]*expectedTask
	namespaces        map[string]*expectedNamespace
	jobs              map[string]*expectedJob
	incarnations      map[string]uint64          // incarnation by worker ID, according to the log
	expectedWorkers   map[string]*expectedWorker // expected state of workers
	started           map[attemptID]bool         // attempts that really started
	hashes            map[uint64]string          // hash of all records by index, as first reported by a node
	clock             int64                      // expected log time
	lastQueuePosition int                        // last expectedTask.queuePosition
	lastSubmitOrder   int                        // last expectedTask.submitOrder
	unfinishedTasks   int                        // number of unfinished tasks
	lastEnd           time.Duration              // when the last task became final
	results           []byte                     // encoded results of the present entry
	effects           []byte                     // encoded effects of the present entry
	queues            expectedQueues
	lastTicks         map[string]int64  // newest time of each schedule for which it submitted a task
	changes           []namespaceChange // namespaces to compare with the model after this command
	bank              bank
	waits             expectedWaits
	returns           expectedReturns
	checkpoints       expectedCheckpoints
	withRequirements  []*expectedTask // tasks that ask for resources or state a duration
	entryBytes        int             // bytes of records that the present entry has changed
	idleSeconds       int             // seconds in which tasks have waited for memory that was free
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
	id                  string
	namespace           string
	kind                record.Kind
	work                work
	body                []byte
	job                 string
	queue               string // for tasks that need a worker
	key                 string
	foldOf              string     // ID of the task whose result this task folds
	notBefore           int64      // log time before which the task must not start
	queuePosition       int        // position in its namespace; 0 while the task waits for its time or its dependencies
	current             *attemptID // the attempt that may report, or nil
	epoch               uint64     // epoch of that attempt
	lastAttempt         uint32     // highest attempt number so far; 0 before the first attempt
	started             bool       // the task has been assigned since its submission or retry
	givenUp             bool       // a client or the operator has cancelled it at some time
	retries             int        // number of retries of the final task
	discardedAttempt    uint32     // its last attempt that farm has discarded for lack of memory
	isDropped           bool       // a stopping loop has cancelled it with a round that had not begun
	submittedDuringLoop bool       // a loop was unfinished in its namespace at its submission
	joinsLate           bool       // it may have joined its namespace queue only in a later entry

	isFromOutside     bool // a task outside the group of its step has sent it
	hasUndoneReceiver bool // it is addressed to a member of a step that was undone
	hasLostReceipt    bool // a removal, an undo or a restore has taken its effect away
	isOutdated        bool // it is a part that has seen the result of a loop which has gained rounds since
	mayOvertake       bool // it is a message that farm could release without its part before the adoption

	versionBefore uint64 // the version of its namespace on which it has taken effect
	missedPartIn  int    // the opening of its step in which it has failed for lack of a part, or 0
	needs         []string
	requires      record.Requirements
	unique        *record.UniqueKey
	submitOrder   int // position in the order of submissions and retries
	timing
	// waitingAfter is 1 + the number of the task's last attempt if only a lack of capacity has kept
	// the task from starting after the previous command, and otherwise 0. See
	// oldestWithRequirement.
	waitingAfter uint32
	expectedSharing
	expectedFailedAttempts
	expectedRace
	expectedHearing
	step       *expectedStep    // nil unless it is a part or message of a step
	call       *expectedCall    // nil unless it calls a method
	pool       *expectedPool    // whose slot its last attempt has used; nil for an ordinary slot
	finalState record.TaskState // 0 while the task is unfinished
	result     string           // outcome and causes after the end

	// batchOrder is set if the task has the unstarted inputs of a batch that has yielded. It is the
	// Order of that batch.
	batchOrder uint64
}

func (t *expectedTask) isLive() bool { return t.finalState == 0 }

func (t *expectedTask) hasHadAttempt() bool { return t.lastAttempt > 0 }

// expectedNamespace is the expected content of a namespace, with its history.
type expectedNamespace struct {
	items                    map[string]string
	versions                 []map[string]string // items of each version; the first is version 1
	lastPosition             int                 // position of the last task that took effect
	lastPositionOutsideSteps int                 // the same without the tasks of steps and loops
	createdAfter             int                 // checker.lastSubmitOrder at version 1
}

func (n *expectedNamespace) version() uint64 { return uint64(len(n.versions)) }

func (n *expectedNamespace) apply(delta *record.Delta) {
	if !delta.Empty() {
		n.items = applyChange(n.items, delta)
		n.versions = append(n.versions, n.items)
	}
}

// expectedJob is the expected state of a job.
type expectedJob struct {
	foldNamespace string
	sealed        bool
	cancelled     bool
	ended         bool
	round         uint64          // number of the newest retry of the job
	concurrency   uint32          // attempts that can run at once; 0: no limit
	stopAfter     int             // failed inputs that stop it; 0: no limit
	failedInputs  []uint64        // positions of the inputs that count towards stopAfter
	tasks         []string        // IDs of its tasks, without folds and replaced tasks
	unfolded      map[string]bool // tasks that succeeded after the job was cancelled, and are not folded
	folded        map[string]bool // tasks whose fold succeeded

	speculation record.SpeculationMode
}

func newChecker(w *world) *checker {
	c := &checker{
		world:           w,
		records:         record.MapRecords{},
		tasks:           map[string]*expectedTask{},
		namespaces:      map[string]*expectedNamespace{},
		jobs:            map[string]*expectedJob{},
		incarnations:    map[string]uint64{},
		expectedWorkers: map[string]*expectedWorker{},
		started:         map[attemptID]bool{},
		hashes:          map[uint64]string{},
		queues:          newExpectedQueues(),
		lastTicks:       map[string]int64{},
		bank:            newBank(),
		waits:           newExpectedWaits(),
		returns:         newExpectedReturns(),
		checkpoints:     newExpectedCheckpoints(),
		expectedObjects: newExpectedObjects(),
		expectedSteps:   newExpectedSteps(),
	}
	var err error
	if c.state, err = scheduler.Load(meteredRecords{c.records, &c.entryBytes}); err != nil {
		panic(err)
	}
	return c
}

// Prefixes of the scheduler's records that some checks read directly.
const (
	finishedTaskPrefix = "t/"
	itemPrefix         = "i/"
	chunkPrefix        = "p/"
	jobLinkPrefix      = "jl/" // links a job of a pipeline to an earlier one
)

// namespace returns the model of a namespace, which is empty if the namespace does not exist.
func (c *checker) namespace(name string) *expectedNamespace {
	ns := c.namespaces[name]
	if ns == nil {
		ns = &expectedNamespace{}
		c.namespaces[name] = ns
	}
	return ns
}

// version returns the expected version of a namespace, or 0 if it does not exist.
func (c *checker) version(namespace string) uint64 {
	if ns := c.namespaces[namespace]; ns != nil {
		return ns.version()
	}
	return 0
}

// exists reports whether a namespace exists according to the model.
func (c *checker) exists(namespace string) bool { return c.version(namespace) > 0 }

// commit applies an entry, checks the decisions, and returns their digest.
func (c *checker) commit(index uint64, data []byte) uint64 {
	now, cmds, err := fsm.DecodeEntry(data)
	if err != nil {
		c.world.fail("panic", "entry %d: %v", index, err)
	}
	c.results, c.effects = c.results[:0], c.effects[:0]
	if c.world.plan.pipelines {
		return c.commitToPipelines(index, now, cmds)
	}
	// Check the waits for silent workers before the entry too, because the entry may end a wait
	// that has lasted too long.
	c.checkPatience()
	workBudget := workBudgetOf(c.state.Memory())
	var restarted *reloadedState
	if c.world.plan.steps && index%reloadEvery == 0 {
		restarted = c.reloaded() // a copy of the state as after a restart, which must decide the same
	}
	c.advance(now)
	c.clock = max(c.clock, now)
	if got := c.state.Now(); got != c.clock {
		c.world.fail("clock", "at entry %d the log time is %d, want %d", index, got, c.clock)
	}
	c.enqueueDue()
	c.followEffects(nil, record.Result{}, c.state.Effects()) // the effects of the passing time
	for _, sent := range cmds {
		// isFront means that a simulated web front has sent the command, with a token of the role
		// "call".
		cmd, isFront := withoutToken(sent)
		before := c.priorState(cmd)
		result := c.state.Step(sent)
		workBudget = max(workBudget, workBudgetOf(c.state.Memory()))
		c.results = appendResult(c.results, &result)
		c.followOperator(cmd, result)
		c.checkCommand(cmd, result, before)
		c.followStepCommand(cmd, result)
		if submit, ok := cmd.(*record.Submit); ok && result.Code == record.OK {
			c.followClient(submit, isFront)
		}
		c.followEffects(cmd, result, c.state.Effects())
		c.checkDuplicate(cmd, result)
		c.checkRaces(cmd)
		if c.world.tracing {
			c.world.traceLine(fmt.Sprintf("entry %d: %s", index, describe(cmd, result)))
		}
	}
	if c.world.operator != nil {
		c.world.operator.index.Applied(c.state)
	}
	c.checkEntryBytes(len(data), len(cmds), workBudget)
	if restarted != nil {
		c.compareReloaded(restarted, cmds)
	}
	c.checkBusySlots()
	c.checkFreeSlots()
	c.checkOverdue()
	c.checkBlockedTransfers()
	c.checkPausedReservations()
	c.checkPatience()
	c.checkCheckpoints()
	c.countAvoidedWorkers()
	if index%checkChunksEvery == 0 {
		c.checkChunks()
	}
	sum := hashBytes(append(c.results, c.effects...))
	c.world.addToHash(fmt.Sprint(index, sum))
	return sum
}

// describe returns a command and its result as text for the trace.
func describe(cmd record.Command, result record.Result) string {
	text := strings.TrimPrefix(fmt.Sprintf("%T", cmd), "*record.")
	switch cmd := cmd.(type) {
	case *record.Submit:
		text += " " + cmd.ID
	case *record.Cancel:
		text += " " + cmd.ID
	case *record.Complete:
		text += fmt.Sprintf(" %s attempt %d status %d of %s/%d epoch %d base %d", cmd.Task, cmd.Attempt, cmd.Status, cmd.Worker, cmd.Incarnation, cmd.Epoch, cmd.BaseVersion)
	case *record.Return:
		text += fmt.Sprintf(" of %s/%d: %v", cmd.Worker, cmd.Incarnation, cmd.Attempts)
	case *record.WorkerUp:
		text += fmt.Sprintf(" %s/%d held %v", cmd.Worker, cmd.Incarnation, cmd.Held)
	case *record.OrderWorker:
		text += fmt.Sprintf(" %s: %d", cmd.Worker, cmd.Order)
	case *record.WorkerLost:
		text += fmt.Sprintf(" %s/%d began %v guess %v", cmd.Worker, cmd.Incarnation, cmd.Began, cmd.Guess)
	case *record.WorkerSilent:
		text += fmt.Sprintf(" %s/%d began %v guess %v awaited %v", cmd.Worker, cmd.Incarnation, cmd.Began, cmd.Guess, cmd.Awaited)
	case *record.WorkerHeard:
		text += fmt.Sprintf(" %s/%d patience %v resent %v", cmd.Worker, cmd.Incarnation, time.Duration(cmd.Patience), cmd.Resent)
	case *record.SaveCheckpoint:
		text += fmt.Sprintf(" %q, number %d of %s/%d", cmd.Data, cmd.Number, cmd.Worker, cmd.Incarnation)
	case *record.OpenJob:
		text += " " + cmd.ID
	case *record.SealJob:
		text += " " + cmd.ID
	case *record.CancelJob:
		text += " " + cmd.ID
	case *record.LimitJob:
		text += fmt.Sprintf(" %s: %d", cmd.ID, cmd.Concurrency)
	case *record.Retry:
		text += " " + cmd.ID
	case *record.PurgeTask:
		text += " " + cmd.ID
	case *record.WorkerSlots:
		text += fmt.Sprintf(" %s/%d: %d", cmd.Worker, cmd.Incarnation, cmd.Slots)
	case *record.DrainWorker:
		text += fmt.Sprintf(" %s: %v", cmd.Worker, cmd.Drain)
	case *record.Replace:
		text += fmt.Sprintf(" %s of %s, round %d", cmd.Task, cmd.Job, cmd.Round)
	case *record.SetQueue:
		text += " " + cmd.Name
	case *record.RaiseLevel:
		text += fmt.Sprint(" ", cmd.Level)
	case *record.OpenStep:
		text += fmt.Sprintf(" %s in %v, %d rounds, resume %t", cmd.ID, cmd.Group, cmd.Rounds, cmd.Resume)
	case *record.ChangeStep:
		text += fmt.Sprintf(" %s: %d", cmd.ID, cmd.Change)
	case *record.SetShift:
		text += fmt.Sprint(" ", time.Duration(cmd.Shift))
	}
	return text + ": " + strings.TrimSpace(result.Code.String()+" "+result.Detail)
}

// enqueue puts a task at the end of its namespace queue.
func (c *checker) enqueue(task *expectedTask) {
	c.lastQueuePosition++
	task.queuePosition = c.lastQueuePosition
}

// enqueueDue gives the delayed tasks whose time has come their positions in their namespaces.
func (c *checker) enqueueDue() {
	var due []*expectedTask
	for _, task := range c.tasks { // sorted below
		isEnqueued := task.queuePosition != 0
		if !isEnqueued && task.isLive() && task.notBefore <= c.clock && task.mayStart() {
			due = append(due, task)
		}
	}
	slices.SortFunc(due, func(a, b *expectedTask) int {
		if a.notBefore != b.notBefore {
			return int(a.notBefore - b.notBefore)
		}
		return int(c.state.Task(a.id).Submitted - c.state.Task(b.id).Submitted)
	})
	for i, task := range due {
		task.joinsLate = task.joinsLate || c.hasPendingChanges()
		if i > 0 && due[i-1].notBefore == task.notBefore {
			task.queuePosition = c.lastQueuePosition // tasks with the same time may start in any order
			continue
		}
		c.enqueue(task)
	}
}

// priorState contains parts of the state before a command, for comparison.
type priorState struct {
	attempts         []*attemptID      // attempts assigned to the worker of the command
	losses           map[string]uint32 // number of losses of each of their tasks
	followers        map[string]bool   // whether each of these tasks is behind another one in its namespace
	slots            uint32
	memoryPercent    uint64 // usage of the memory budget
	failures         uint32 // failures of the task that the command completes
	isValidReport    bool   // the command completes the current attempt, based on the committed version
	hasOutdatedReads bool   // the command has read a namespace that has changed since
}

func (c *checker) priorState(cmd record.Command) (before priorState) {
	before.memoryPercent = usedPercent(c.state.Memory())
	recordAttempts := func(worker string) {
		before.losses, before.followers = map[string]uint32{}, map[string]bool{}
		if w := c.state.Worker(worker); w != nil {
			before.slots = w.Slots
		}
		for _, actual := range c.state.Assigned(worker) {
			before.losses[actual.ID] = actual.Losses
			before.followers[actual.ID] = c.isFollower(actual)
			if a := c.tasks[actual.ID].attemptOn(worker); a != nil {
				before.attempts = append(before.attempts, a)
			}
		}
	}
	switch cmd := cmd.(type) {
	case *record.WorkerLost:
		recordAttempts(cmd.Worker)
	case *record.WorkerSilent:
		recordAttempts(cmd.Worker)
	case *record.WorkerUp:
		recordAttempts(cmd.Worker)
	case *record.OrderWorker:
		recordAttempts(cmd.Worker)
	case *record.Complete:
		if actual := c.state.Task(cmd.Task); actual != nil {
			before.failures = actual.Failures
		}
		before.isValidReport = c.isValidReport(cmd)
		// A transaction that was assigned in advance, behind another one, is exempt;
		// checkAdvanceReport checks its reads.
		isExempt := before.isValidReport && c.tasks[cmd.Task].assignedInAdvance
		before.hasOutdatedReads = c.hasOutdatedReads(cmd) && !isExempt
	}
	return before
}

// isValidReport reports whether a report comes from a current attempt, and is based on the
// committed version of its namespace.
func (c *checker) isValidReport(report *record.Complete) bool {
	if !c.isCurrent(attemptID{worker: report.Worker, incarnation: report.Incarnation, task: report.Task, number: report.Attempt}) {
		return false
	}
	task := c.tasks[report.Task]
	if task.home() == "" { // only a task with a home namespace has an epoch and a base version
		return true
	}
	return task.epoch == report.Epoch && c.version(task.namespace) == report.BaseVersion
}

// hasOutdatedReads reports whether an attempt has read a namespace that has changed since.
func (c *checker) hasOutdatedReads(report *record.Complete) bool {
	isOutdated := func(read record.ContentVersion) bool { return read != c.state.ContentVersion(read.Namespace) }
	return report.Access != nil && slices.ContainsFunc(report.Access.Reads, isOutdated)
}

// checkCommand checks the result of a command.
func (c *checker) checkCommand(cmd record.Command, result record.Result, before priorState) {
	isAccepted := result.Code == record.OK
	switch cmd := cmd.(type) {
	case *record.Submit:
		c.checkAdmission(cmd, result, before.memoryPercent)
		if isAccepted {
			c.addSubmitted(cmd)
		}
		c.checkUnique(cmd, result)
	case *record.SetQueue:
		if isAccepted {
			c.queues.set(cmd)
		}
	case *record.Complete:
		c.checkReport(cmd, isAccepted, before)
	case *record.WorkerUp:
		c.checkReturn(cmd, result)
		if isAccepted {
			c.followCommand(cmd, before)
		}
	case *record.Retry:
		if isAccepted && c.state.Task(cmd.ID) != nil { // a task that has failed in a store interval is only removed
			c.taskRetried(cmd.ID)
		}
	case *record.Return:
		for _, a := range cmd.Attempts {
			if task := c.tasks[a.Task]; isAccepted && task != nil && task.hasAttempt(attemptID{worker: cmd.Worker, incarnation: cmd.Incarnation, task: a.Task, number: a.Number}) {
				task.endAttempt(a.Number)
			}
		}
	default:
		if isAccepted {
			c.followCheckpoint(cmd)
			c.followCommand(cmd, before)
		}
	}
}

// checkReport checks that farm has accepted only a valid report, and follows its outcome.
func (c *checker) checkReport(report *record.Complete, isAccepted bool, before priorState) {
	if !isAccepted {
		c.world.stats.Refused++
		return
	}
	if !before.isValidReport {
		c.world.fail("fence", "farm accepted the report of task %s attempt %d from %s/%d with epoch %d and base %d; the current attempt is %s",
			report.Task, report.Attempt, report.Worker, report.Incarnation, report.Epoch, report.BaseVersion, c.describeCurrent(report.Task))
	}
	task := c.tasks[report.Task]
	// The report of one of two racing attempts may leave the task to the other attempt.
	if task.second != nil && c.followRace(task, report, before) {
		return
	}
	c.checkAdvanceReport(task, report)
	if c.followDiscarded(report, before) { // farm lacks the memory for the outcome
		return
	}
	c.followMethod(task, report)
	c.followFailedAttempt(task, report, before.failures)
	switch {
	case task.work.isTransfer() && !slices.Contains(repeatableFailures, report.Status):
		c.followTransferReport(task, report, before)
	case report.Status == record.Success:
		c.addSubtasks(task)
		c.followBatch(task, report)
	case report.Status == record.Failure:
		c.addFailure(task)
	case report.Status == record.Snoozed && c.state.Task(report.Task).State == record.Queued:
		c.checkSnooze(task, report.Wait, before.failures)
	}
}

// followCommand updates the checker after an accepted command about workers, tasks, jobs or
// schedules.
func (c *checker) followCommand(cmd record.Command, before priorState) {
	switch cmd := cmd.(type) {
	case *record.FireSchedule:
		c.addScheduled(cmd)
	case *record.WorkerSlots, *record.WorkerOffers, *record.DrainWorker:
		c.updateWorker(cmd)
	case *record.WorkerLost:
		delete(c.incarnations, cmd.Worker)
		delete(c.waits.silent, cmd.Worker)
		c.checkLosses(before, cmd.Guess, "worker "+cmd.Worker+" was lost")
	case *record.WorkerSilent:
		c.followSilence(cmd, before)
	case *record.WorkerHeard:
		c.followWorkerHeard(cmd)
	case *record.OrderWorker:
		c.followOrder(cmd, before)
	case *record.WorkerUp:
		// A known incarnation registers again only to bring lost attempts back.
		if c.incarnations[cmd.Worker] == cmd.Incarnation {
			c.endSilence(cmd.Worker)
			return
		}
		c.incarnations[cmd.Worker] = cmd.Incarnation
		delete(c.waits.silent, cmd.Worker)
		delete(c.waits.patience, workerLife{worker: cmd.Worker, incarnation: cmd.Incarnation})
		c.updateWorker(cmd)
		const guess = true // nobody knows which attempts had started
		c.checkLosses(before, guess, "worker "+cmd.Worker+" started again")
	case *record.OpenJob:
		c.jobs[cmd.ID] = &expectedJob{foldNamespace: cmd.Fold, unfolded: map[string]bool{}, folded: map[string]bool{}}
	case *record.LimitJob:
		c.jobs[cmd.ID].concurrency = cmd.Concurrency
	case *record.SpeculateJob:
		c.jobs[cmd.ID].speculation = cmd.Mode
	case *record.LimitFailures:
		c.jobs[cmd.ID].stopAfter = int(cmd.StopAfter)
	case *record.Cancel:
		c.tasks[cmd.ID].givenUp = true
	case *record.SealJob:
		c.jobs[cmd.ID].sealed = true
	case *record.CancelJob:
		c.jobs[cmd.ID].sealed, c.jobs[cmd.ID].cancelled = true, true
	case *record.Replace:
		c.addReplacements(cmd)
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
	for _, actual := range c.state.Assigned(worker) {
		if suspect != "" {
			c.world.fail("blame", "worker %s received task %s, although task %s must run alone there", worker, actual.ID, suspect)
		}
		if actual.Losses >= record.SuspectLosses {
			suspect = actual.ID
		}
	}
}

// checkLosses checks which tasks lose an attempt with a worker, and ends all attempts of the
// worker. guess is true if the leader did not know which attempts had started. cause describes the
// event, for messages.
func (c *checker) checkLosses(before priorState, guess bool, cause string) {
	// Of the worker's attempts, charged count as a loss of their task. Of these, started had really
	// begun, and suspects belong to tasks that had to run alone.
	charged, started, suspects := 0, 0, 0
	// The worker has its own slots, and a pool of further slots for each deployment.
	slots := int(before.slots)
	pools := map[*expectedPool]bool{}
	for _, attempt := range before.attempts {
		if pool := c.tasks[attempt.task].pool; pool != nil && !pools[pool] {
			pools[pool] = true
			slots += pool.slots
		}
		actual := c.state.Task(attempt.task)
		losses := uint32(0) // the losses of the task after the command
		if actual != nil {
			losses = actual.Losses
		}
		switch {
		case losses == before.losses[attempt.task]: // farm does not blame the task
		case losses != before.losses[attempt.task]+1:
			c.world.fail("blame", "%s: the number of losses of task %s became %d, after %d", cause, attempt.task, losses, before.losses[attempt.task])
		case !guess && !c.started[*attempt]:
			c.world.fail("blame", "%s: attempt %d of task %s counts as lost, but it had not started there", cause, attempt.number, attempt.task)
		default:
			charged++
			if c.started[*attempt] {
				started++
			}
			if losses > record.SuspectLosses {
				suspects++
			}
		}
		if actual != nil && losses > record.MaxLosses && actual.State != record.Failed && actual.State != record.Cancelled {
			c.world.fail("blame", "task %s lost %d workers and is still %s", attempt.task, losses, actual.State)
		}
		if task := c.tasks[attempt.task]; task.second != nil { // the task goes on with its other attempt
			if losses != before.losses[attempt.task] || actual.State != record.Running || actual.Attempt == attempt.number {
				c.world.fail("second", "%s: task %s has another attempt, but is %s with %d losses", cause, attempt.task, actual.State, losses)
			}
			task.endAttempt(attempt.number)
		} else if task.current == attempt {
			task.current = nil
			c.recordLost(attempt, before)
		}
	}
	if suspects > 0 && suspects != charged {
		c.world.fail("blame", "%s: %d other attempts count as lost, together with %d that ran alone", cause, charged-suspects, suspects)
	}
	c.world.stats.Losses += charged
	// A worker can have started more attempts than it has slots now.
	if guess && charged > max(slots, started) {
		c.world.fail("blame", "%s: %d attempts count as lost, but the worker has %d slots", cause, charged, slots)
	}
}

// addSubmitted adds the task of an accepted submission to the model.
func (c *checker) addSubmitted(submit *record.Submit) {
	earlier := c.tasks[submit.ID]
	if earlier != nil && !c.isIDFree(earlier) {
		c.world.fail("durable", "farm accepted task %s again", submit.ID)
	}
	task := &expectedTask{id: submit.ID, namespace: submit.Namespace, kind: submit.Kind, body: submit.Body, job: submit.Job, work: readWork(submit.Body), queue: record.DefaultQueue}
	if earlier != nil { // for a client that reads the task, the new run is like a retry
		task.retries = earlier.retries + 1
		delete(c.checkpoints.newest, task.id)
	}
	if o := submit.Options; o != nil {
		task.queue, task.key = cmp.Or(o.Queue, task.queue), o.Key
		task.needs, task.unique = o.Needs, o.Unique
		if o.Requires != nil {
			task.requires = *o.Requires
		}
	}
	task.awaited = submit.Awaited
	c.addImports(task, submit)
	ready := c.addTiming(task, submit)
	if submit.Delay > 0 {
		task.notBefore = c.clock + submit.Delay
	} else if ready {
		c.enqueue(task)
	}
	c.addTask(task)
}

// hasSubtasks reports whether a task outside all steps submits tasks when it succeeds.
func (t *expectedTask) hasSubtasks() bool {
	return slices.Contains([]string{opSpawn, opSend, opTick, opReceipt}, t.work.op) && !t.isFold()
}

// addSubtasks adds the tasks that a successful task submitted.
func (c *checker) addSubtasks(parent *expectedTask) {
	if parent.step != nil {
		c.addStepMessages(parent)
		return
	}
	if !parent.hasSubtasks() {
		return
	}
	subtasks := subtasksOf(parent.work.op, parent.id, parent.job)
	for _, sub := range subtasks {
		if job := c.jobs[sub.job]; job != nil && job.cancelled && c.tasks[sub.id] == nil {
			return // the submission was refused, so the task failed
		}
	}
	for _, sub := range subtasks {
		if c.losesKey(parent, &sub) { // another task holds the unique key
			continue
		}
		if t := c.state.Task(sub.id); t == nil {
			c.world.fail("once", "task %s succeeded, but its submitted task %s does not exist", parent.id, sub.id)
		}
		if c.tasks[sub.id] != nil { // several tasks can submit the same ID
			continue
		}
		c.world.stats.Spawned++
		task := &expectedTask{id: sub.id, namespace: sub.namespace, kind: record.Run, job: sub.job, work: sub.work, queue: cmp.Or(sub.queue, record.DefaultQueue), key: sub.key}
		task.awaited = parent.awaited && sub.job != ""
		task.senderRelies = sub.delay == 0
		ready := true
		if sub.after != "" {
			ready = c.addTiming(task, &record.Submit{Options: &record.TaskOptions{Timing: record.Timing{After: []string{sub.after}, AfterWhen: sub.when}}})
		}
		if sub.delay > 0 {
			task.notBefore = c.clock + int64(sub.delay)
		} else if ready {
			c.enqueue(task)
		}
		c.giveKey(task, parseUnique(sub.unique))
		c.addTask(task)
	}
}

func (c *checker) addTask(task *expectedTask) {
	c.tasks[task.id] = task
	c.lastSubmitOrder++
	task.submitOrder = c.lastSubmitOrder
	task.submittedDuringLoop = c.hasUnfinishedLoop(task.namespace)
	c.unfinishedTasks++
	if task.hasRequirements() {
		c.withRequirements = append(c.withRequirements, task)
	}
	if task.work.isTransfer() {
		c.bank.transfers = append(c.bank.transfers, task)
	}
	if task.job != "" && !task.isFold() {
		c.jobs[task.job].tasks = append(c.jobs[task.job].tasks, task.id)
	}
}

// followEffects checks the effects of a command, and updates the model. cmd is nil for the effects
// of the passing time.
func (c *checker) followEffects(cmd record.Command, result record.Result, effects []record.Effect) {
	c.findIntervalTasks(effects)
	c.checkRevoked(effects)
	c.findStepTasks()
	_, isReport := cmd.(*record.Complete)
	isRefusedReport := isReport && result.Code != record.OK
	for i := range effects {
		effect := &effects[i]
		c.effects = appendEffect(c.effects, effect)
		switch effect.Kind {
		case record.Assigned:
			_, speculates := cmd.(*record.Speculate)
			if task := c.tasks[effect.Task.ID]; speculates && task != nil && task.current != nil {
				c.checkSecondStart(task, effect)
			} else {
				c.checkAssignment(effect)
			}
		case record.Resumed:
			c.checkResumed(effect)
		case record.Revoked, record.ReportAccepted:
			c.tasks[effect.Task.ID].endAttempt(effect.Attempt)
			if isRefusedReport && effect.Kind == record.ReportAccepted {
				c.world.fail("fence", "farm confirmed a refused report of task %s", effect.Task.ID)
			}
		case record.TaskEnded:
			// One command can revive a message and fail it again, if its part is still missing.
			if task := c.tasks[effect.Task.ID]; task != nil && task.mayBeRevived() {
				c.taskRetried(task.id)
			}
			c.taskEnded(effect.Task)
			// A resumption of its step that is still in progress can retry the task at once.
			if task := c.tasks[effect.Task.ID]; task.step != nil && task.endedBadly() {
				c.followResumption(task)
			}
		case record.JobEnded:
			c.jobEnded(effect.Job)
		}
	}
	c.checkCancellations()
	c.checkNoStarvation(effects)
	c.checkMoney()
	// The namespaces are compared last, because one command can run several tasks without a worker.
	for _, change := range c.changes {
		c.compareNamespace(change.task, change.namespace)
	}
	c.changes = c.changes[:0]
	c.checkSteps()
}

// checkDuplicate checks that the task named by a duplicate submission exists.
func (c *checker) checkDuplicate(cmd record.Command, result record.Result) {
	if submit, ok := cmd.(*record.Submit); ok && result.Code == record.Duplicate && c.tasks[cmp.Or(result.Detail, submit.ID)] == nil {
		c.world.fail("durable", "farm refused task %s as a duplicate of an unknown task", submit.ID)
	}
}

// checkAssignment checks an attempt that farm has given to a worker, and makes it the current
// attempt of its task.
func (c *checker) checkAssignment(effect *record.Effect) {
	task := c.tasks[effect.Task.ID]
	switch {
	case task == nil:
		c.world.fail("once", "farm assigned the unknown task %s", effect.Task.ID)
	case !task.isLive():
		c.world.fail("once", "task %s is %s, but was assigned again", task.id, task.finalState)
	case c.incarnations[effect.Worker] != effect.Incarnation:
		c.world.fail("fence", "task %s was assigned to %s/%d, which is not the current incarnation", task.id, effect.Worker, effect.Incarnation)
	case task.current != nil:
		c.world.fail("fence", "task %s was assigned to %s, although %s has it", task.id, effect.Worker, task.current.worker)
	case effect.Attempt <= task.lastAttempt:
		c.world.fail("fence", "attempt %d of task %s was assigned after attempt %d", effect.Attempt, task.id, task.lastAttempt)
	case c.clock < task.notBefore:
		c.world.fail("delay", "task %s starts %d ns too early", task.id, task.notBefore-c.clock)
	}
	delete(c.returns.lost, task.id)
	c.returns.assigned[effect.Worker]++
	c.checkStart(task)
	c.joinSeries(task, effect)
	task.resumedAside = false
	c.checkTurn(task)
	task.current = &attemptID{worker: effect.Worker, incarnation: effect.Incarnation, task: task.id, number: effect.Attempt}
	task.lastAttempt, task.epoch = effect.Attempt, effect.Task.Epoch
	task.started = true
	task.expectedRace = expectedRace{}
	task.pool = c.poolFor(task)
	c.checkWorker(task, effect.Worker)
	c.checkLimits(task)
}

// checkBusySlots checks the number of busy slots of each worker, without those of deployments.
func (c *checker) checkBusySlots() {
	type load struct {
		units  int             // slots that the worker's tasks would fill
		spaces map[string]bool // their results of sharedSlot
	}
	loads := map[string]*load{}
	for _, task := range c.tasks { // the order does not matter
		if task.pool != nil {
			continue
		}
		for _, a := range task.attempts() {
			workerLoad := loads[a.worker]
			if workerLoad == nil {
				workerLoad = &load{spaces: map[string]bool{}}
				loads[a.worker] = workerLoad
			}
			if task.sharedSlot() == "" || !workerLoad.spaces[task.sharedSlot()] {
				workerLoad.units++
			}
			workerLoad.spaces[task.sharedSlot()] = true
		}
	}
	for _, worker := range c.state.Workers() {
		c.checkSuspects(worker.ID)
		needed := c.fastPathMembersOn(worker)
		if workerLoad := loads[worker.ID]; workerLoad != nil {
			needed += workerLoad.units
		}
		if want := min(needed, int(worker.Slots)); worker.Busy() != want {
			c.world.fail("slots", "worker %s has %d candidates and %d slots, but %d busy slots", worker.ID, needed, worker.Slots, worker.Busy())
		}
	}
}

// taskEnded checks a task that became final.
func (c *checker) taskEnded(actual *record.Task) {
	task := c.tasks[actual.ID]
	switch {
	case task == nil:
		c.world.fail("durable", "the unknown task %s ended", actual.ID)
	case !task.isLive():
		c.world.fail("once", "task %s ended as %s after it had ended as %s", actual.ID, actual.State, task.finalState)
	case actual.State == record.Failed && actual.Losses <= record.MaxLosses && actual.Failures == 0 && !c.endedByScheduler(task, actual):
		c.world.fail("blame", "task %s failed without a failed attempt and after only %d lost workers: %q", actual.ID, actual.Losses, actual.Causes)
	case task.second != nil || (actual.State == record.Succeeded && task.current != nil):
		c.world.fail("second", "task %s has ended, but its attempt %d was not stopped", actual.ID, task.current.number)
	case actual.State == record.Succeeded && c.clock < task.notBefore:
		c.world.fail("delay", "task %s ended before its time", actual.ID)
	}
	task.finalState, task.result = actual.State, resultText(actual)
	task.current, task.blocked = nil, false
	task.expectedFailedAttempts = expectedFailedAttempts{}
	delete(c.returns.lost, task.id)
	c.unfinishedTasks--
	c.lastEnd = c.world.now
	c.world.stats.Tasks++
	c.followEnd(task, actual)
	if job := c.jobs[task.job]; job != nil {
		job.countFailure(task)
		if job.foldNamespace != "" && actual.State == record.Succeeded {
			c.followFolding(job, task)
		}
	}
	c.releaseDependents(task)
}

// isFold reports whether the task folds the result of another task of its job.
func (t *expectedTask) isFold() bool { return t.foldOf != "" }

// followFolding follows a task that has succeeded in a job that folds its results.
func (c *checker) followFolding(job *expectedJob, task *expectedTask) {
	switch {
	case task.isFold() && job.folded[task.foldOf]:
		c.world.fail("once", "the result of task %s was folded again, by task %s", task.foldOf, task.id)
	case task.isFold():
		job.folded[task.foldOf] = true
	case job.cancelled:
		job.unfolded[task.id] = true
	default:
		c.addFold(job, task)
	}
}

// followEnd updates the namespaces, the object and the step of a task that became final.
func (c *checker) followEnd(task *expectedTask, actual *record.Task) {
	c.followCancelInLoop(task, actual)
	if task.step.hasStoreIntervals() { // checkIntervalLoop checks the namespaces of that loop
		return
	}
	switch {
	case c.undoes[task.id] != nil: // the task undoes a step in one member
		c.restoreEnded(task)
	case actual.State == record.Succeeded:
		c.applySuccess(task)
		c.followObjectChange(task, actual)
	}
	if task.call != nil {
		c.callEnded(task, actual)
	}
	if task.step != nil {
		c.stepTaskEnded(task)
	}
}

// addFold adds the task that folds the result of a successful task.
func (c *checker) addFold(job *expectedJob, task *expectedTask) {
	c.lastQueuePosition++
	fold := &expectedTask{id: task.id + "/fold", namespace: job.foldNamespace, kind: record.Run, work: work{op: opAppend}, job: task.job, foldOf: task.id, queuePosition: c.lastQueuePosition, queue: record.DefaultQueue}
	if c.state.Task(fold.id) == nil {
		c.world.fail("job", "task %s of job %s succeeded, but its fold does not exist", task.id, task.job)
	}
	fold.awaited = task.awaited
	c.addTask(fold)
}

// addReplacements adds the tasks that a retry of a job creates in place of another task.
func (c *checker) addReplacements(cmd *record.Replace) {
	job, task := c.jobs[cmd.Job], c.tasks[cmd.Task]
	if task == nil || task.isLive() || (task.finalState == record.Succeeded && !job.unfolded[task.id]) {
		c.world.fail("job", "a retry replaced task %s, which had not failed", cmd.Task)
	}
	if cmd.Round != job.round {
		job.round = cmd.Round
		job.cancelled, job.failedInputs = false, nil
	}
	job.ended = false
	task.replaced = task.finalState == record.Failed
	for _, item := range cmd.Items {
		c.lastQueuePosition++
		c.addTask(&expectedTask{id: item.ID, namespace: task.namespace, kind: record.Run, body: item.Body, work: readWork(item.Body),
			job: task.job, foldOf: task.foldOf, queuePosition: c.lastQueuePosition, queue: task.queue, key: task.key})
		c.tasks[item.ID].awaited = task.awaited
	}
	if !task.isFold() && task.finalState != record.Succeeded {
		job.tasks = slices.DeleteFunc(job.tasks, func(id string) bool { return id == task.id })
	}
	if job.unfolded[task.id] {
		delete(job.unfolded, task.id)
		c.addFold(job, task)
	}
}

func resultText(actual *record.Task) string {
	return fmt.Sprintf("%s %q %q %d", actual.State, resultOf(actual), actual.Causes, actual.Finished)
}

// applySuccess applies the expected effects of a successful task to its namespaces.
func (c *checker) applySuccess(task *expectedTask) {
	if task.work.isTransfer() {
		c.applyTransfer(task)
	}
	if task.namespace == "" {
		return
	}
	c.checkOrder(task)
	if !task.work.isTransfer() {
		c.applyToNamespace(task)
	}
}

// checkOrder checks that no later task of its namespace has taken effect before a successful task.
func (c *checker) checkOrder(task *expectedTask) {
	ns := c.namespace(task.namespace)
	c.recordStranded()
	lastPosition := ns.lastPosition
	if task.submittedDuringLoop { // the tasks of steps and loops may pass it
		lastPosition = ns.lastPositionOutsideSteps
	}
	// Later tasks may pass one that has left its line for a while, or has entered it late.
	mayBePassed := task.waited || task.backedOff || task.stranded || task.joinsLate
	if task.queuePosition < lastPosition && !mayBePassed {
		c.world.fail("order", "task %s took effect in namespace %s after a task that was submitted later", task.id, task.namespace)
	}
	ns.lastPosition = max(ns.lastPosition, task.placeInLine())
	if task.step == nil {
		ns.lastPositionOutsideSteps = max(ns.lastPositionOutsideSteps, task.queuePosition)
	}
}

// applyToNamespace changes the model of a namespace as a successful task must, unless it is a
// transfer.
func (c *checker) applyToNamespace(task *expectedTask) {
	ns := c.namespace(task.namespace)
	version, money := ns.version(), moneyIn(ns.items)
	kind, before := task.kind, ns.items
	task.versionBefore = version
	if task.work.op == opClose { // a method that removes its object
		kind = record.Drop
	}
	switch kind {
	case record.Drop:
		c.namespaces[task.namespace] = &expectedNamespace{lastPosition: ns.lastPosition}
		c.removeReceipts(task)
	case record.Patch:
		patch, _ := record.DecodeDelta(task.body)
		ns.apply(&patch)
	case record.Restore:
		restoredVersion := wire.NewReader(task.body).Uint()
		if restoredVersion == 0 || restoredVersion > ns.version() {
			c.world.fail("space", "namespace %s with version %d was restored to the unknown version %d", task.namespace, ns.version(), restoredVersion)
		}
		c.restoreReceipts(task.namespace, restoredVersion)
		if old := ns.versions[restoredVersion-1]; !maps.Equal(old, ns.items) {
			ns.items = old
			ns.versions = append(ns.versions, old)
		}
	case record.Fork:
		ns.items = c.namespace(wire.NewReader(task.body).String()).items
		ns.versions = append(ns.versions, ns.items)
	default:
		name := task.id
		if task.isFold() {
			name = "fold-of-" + task.foldOf
		}
		delta := changeOf(task.work.op, name, ns.items)
		ns.apply(&delta)
	}
	// Drops, restores and forks change the total of the money.
	c.bank.total += moneyIn(c.namespace(task.namespace).items) - money
	c.followChange(task, task.namespace, version)
	if c.version(task.namespace) != version {
		c.addLayer(task, before) // for the checks of a later undo
	}
}

// compareNamespace compares a namespace with its expected content.
func (c *checker) compareNamespace(task, name string) {
	ns := c.namespace(name)
	got := namespaceItems(c.state, name)
	if !maps.Equal(got, ns.items) {
		c.world.fail("once", "after task %s namespace %s contains %q, want %q", task, name, got, ns.items)
	}
	if actual := c.state.Namespace(name); actual != nil && actual.Version != ns.version() {
		c.world.fail("once", "after task %s namespace %s has version %d, want %d", task, name, actual.Version, ns.version())
	}
}

func namespaceItems(s *scheduler.State, namespace string) map[string]string {
	items := map[string]string{}
	s.Items(namespace, 0, func(key string, value []byte, _ uint64) { items[key] = string(value) })
	return items
}

func (c *checker) jobEnded(actual *record.Job) {
	job := c.jobs[actual.ID]
	if job != nil {
		c.checkJobStop(job, actual)
	}
	if job == nil || job.ended || !job.sealed {
		c.world.fail("job", "job %s ended unexpectedly", actual.ID)
	}
	job.ended = true
	for _, id := range job.tasks {
		fold := c.tasks[id+"/fold"]
		if c.tasks[id].isLive() || (fold != nil && fold.isLive()) {
			c.world.fail("job", "job %s ended before task %s or its fold", actual.ID, id)
		}
	}
	if actual.Total != uint64(len(job.tasks)) || actual.Succeeded+actual.Failed != actual.Total {
		c.world.fail("job", "job %s ended with %d successful and %d failed tasks of %d, want %d in total", actual.ID, actual.Succeeded, actual.Failed, actual.Total, len(job.tasks))
	}
}

// ---- answers to clients ----

// checkAnswer checks an answer that a client received.
func (c *checker) checkAnswer(cmd record.Command, result record.Result) {
	cmd, _ = withoutToken(cmd)
	submit, ok := cmd.(*record.Submit)
	if !ok || (result.Code != record.OK && result.Code != record.Duplicate) {
		return
	}
	isUndone := c.forgottenTasks[submit.ID] // the answer can arrive after the undo of the task's step
	// For a duplicate, result.Detail can name the task that holds the unique key.
	if c.tasks[cmp.Or(result.Detail, submit.ID)] == nil && !isUndone {
		c.world.fail("durable", "task %s was acknowledged, but is not in the log", submit.ID)
	}
}

// outcome returns the outcome of a task, or an empty string if the task is not final, and the
// number of its retries.
func (c *checker) outcome(id string) (result string, retries int) {
	if task := c.tasks[id]; task != nil {
		return task.result, task.retries
	}
	return "", 0
}

// finalState returns the final state of a task, or 0.
func (c *checker) finalState(id string) record.TaskState {
	if task := c.tasks[id]; task != nil {
		return task.finalState
	}
	return 0
}

// checkRead checks a task that a client read. resultBefore and retriesBefore are the results of
// checker.outcome when the client sent its call. A task that was final then must be the same now.
func (c *checker) checkRead(id string, actual *record.Task, resultBefore string, retriesBefore int) {
	wasFinal := resultBefore != ""
	if !wasFinal || c.tasks[id].retries != retriesBefore {
		return
	}
	switch {
	case actual == nil:
		c.world.fail("durable", "task %s was final, but does not exist", id)
	case resultText(actual) != resultBefore:
		c.world.fail("once", "a client read %s as %s, want %s", id, resultText(actual), resultBefore)
	}
}

// compareHash compares the hash of all records at an index with the hashes from other nodes.
func (c *checker) compareHash(who string, index uint64, sum string) {
	if known, ok := c.hashes[index]; ok && known != sum {
		c.world.fail("replicas", "at entry %d the state of %s differs from the other nodes", index, who)
	}
	c.hashes[index] = sum
}

// ---- the end of a history ----

// allEnded reports whether all tasks, jobs and loops have ended and no schedule is active.
func (c *checker) allEnded() bool {
	if c.world.plan.pipelines {
		return c.pipelinesEnded()
	}
	if c.unfinishedTasks > 0 || c.hasActiveSchedule() || slices.ContainsFunc(c.allSteps, (*expectedStep).expectsMore) {
		return false
	}
	for _, job := range c.jobs {
		if !job.ended {
			return false
		}
	}
	return true
}

// cleanUp cancels open jobs, resumes queues, pauses schedules, removes parked requests and ends
// drains, once a second until the end of the history. Late calls can make this necessary again.
func (c *checker) cleanUp() {
	c.world.after(time.Second, c.cleanUp)
	for _, id := range slices.Sorted(maps.Keys(c.jobs)) {
		if !c.jobs[id].sealed {
			c.world.callFarm("cancel job "+id, func() record.Command { return &record.CancelJob{ID: id} })
		}
	}
	c.resumeQueues()
	c.enlargeFullFarm()
	c.pauseSchedules()
	c.wakeBlockedTransfers()
	c.removeParkedRequests()
	c.completeSteps()
	c.completePipelines()
	for _, w := range c.state.Workers() {
		if w.Drain {
			c.world.callAgain("use "+w.ID, func() record.Command { return undrainCommand(w.ID) })
		}
	}
}

// describeUnfinished describes everything that has not ended.
func (c *checker) describeUnfinished() string {
	out := append(c.world.describeWaiting(), c.unfinishedStages()...)
	for _, id := range slices.Sorted(maps.Keys(c.tasks)) {
		if task := c.tasks[id]; task.isLive() {
			actual := c.state.Task(id)
			if actual == nil {
				out = append(out, "task "+id+" does not exist")
				continue
			}
			out = append(out, fmt.Sprintf("task %s in %q is %s, attempt %d on %s/%d", id, actual.Namespace, actual.State, actual.Attempt, actual.Worker, actual.Incarnation))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.jobs)) {
		if !c.jobs[id].ended {
			out = append(out, "job "+id+" is open")
		}
	}
	for _, step := range c.allSteps {
		if step.expectsMore() {
			out = append(out, fmt.Sprintf("step %s is %+v", step.id, c.state.StepInfo(step.id, nil)))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.world.calls)) {
		if !c.world.calls[name].answered {
			out = append(out, "a client waits for: "+name)
		}
	}
	for _, n := range c.world.nodes {
		if n.applied < uint64(len(c.world.log)) {
			out = append(out, fmt.Sprintf("%s has applied %d entries of %d", n.id, n.applied, len(c.world.log)))
		}
	}
	if c.world.leader == nil || !c.world.leader.leading {
		out = append(out, "there is no leader")
	} else if !c.world.calendarIsRight() {
		out = append(out, "the calendar time is wrong")
	}
	return strings.Join(out, "; ")
}

// compareNodes compares the tasks and namespaces of every node with their expected state.
func (c *checker) compareNodes() {
	if c.world.plan.pipelines {
		c.checkPipelineRemovals()
		return
	}
	c.checkChunks()
	c.checkJobRemovals()
	if c.world.plan.steps {
		c.checkNoStaleRecords()
		c.checkEffects()
	}
	for _, n := range c.world.nodes {
		n.machine.View(func(s *scheduler.State) {
			c.compareDeployments(s)
			for _, id := range slices.Sorted(maps.Keys(c.tasks)) {
				actual := s.Task(id)
				if actual == nil {
					c.world.fail("durable", "task %s does not exist on %s", id, n.id)
				}
				if got := resultText(actual); got != c.tasks[id].result {
					c.world.fail("once", "task %s is %s on %s, want %s", id, got, n.id, c.tasks[id].result)
				}
			}
			for _, name := range slices.Sorted(maps.Keys(c.namespaces)) {
				if got := namespaceItems(s, name); !maps.Equal(got, c.namespaces[name].items) {
					c.world.fail("once", "namespace %s contains %q on %s, want %q", name, got, n.id, c.namespaces[name].items)
				}
			}
		})
	}
}
