package sim

import (
	"fmt"
	"regexp"
	"slices"
	"time"

	"farm/scheduler/record"
)

// This file has the checker's model of steps and loops. All other checks treat their parts and
// messages as ordinary tasks. A user gives up a step by undoing or removing it, and resumes it by
// opening it again, which retries its failed tasks.

// expectedSteps is the part of the checker for steps.
type expectedSteps struct {
	steps            map[string]*expectedStep // the newest with each ID
	allSteps         []*expectedStep
	layers           map[string][]layer       // changes that an undo could take back, by namespace
	undoes           map[string]*expectedStep // by the ID of a task that undoes the step in one member
	storedEffects    map[string]bool          // numbers of the effects whose calls have committed
	forgottenTasks   map[string]bool          // IDs of all tasks of steps that farm has rightly removed
	removedLoopTasks []string                 // IDs of the tasks of loops that farm has forgotten

	// keepsReceipts means that the messages of a step with an ID never run without the part of their
	// receiver. Each step of a plan has an ID.
	keepsReceipts bool
}

func newExpectedSteps() expectedSteps {
	return expectedSteps{steps: map[string]*expectedStep{}, layers: map[string][]layer{}, undoes: map[string]*expectedStep{},
		storedEffects: map[string]bool{}, forgottenTasks: map[string]bool{}}
}

// expectedStep is a plain step or a loop.
type expectedStep struct {
	id     string
	group  []string
	opened int64           // log time
	tasks  []*expectedTask // its parts and messages that farm still has
	loop   *expectedLoop   // nil in a plain step

	resumed, undone, removed bool
	tookBack                 bool // an undo has taken back more than failed parts
	undoneWithLoop           bool // it has repaired a failed loop, whose undo has taken it back too
	isRebuilt                bool // it continues a removed step, of which only receipts were left
	missedAdoption           bool // it is a loop that was removed before it could get receipts
	hasLeftGroup             bool // it has had an effect outside its group, which no undo takes back
	openings                 int  // number of accepted OpenStep commands

	// These lists of a plain step have an element for each member.
	parts     []*expectedTask
	excused   []bool // messages need not wait for its part, which failed or never came
	overtaken []bool // a message has succeeded before its part
}

func (s *expectedStep) isGivenUp() bool { return s.undone || s.removed }

// hasLeftNothing reports whether an undo has freed the ID, because all parts had failed.
func (s *expectedStep) hasLeftNothing() bool { return s.undone && !s.tookBack && len(s.tasks) == 0 }

func (s *expectedStep) unfinished() []*expectedTask {
	return slices.DeleteFunc(slices.Clone(s.tasks), func(task *expectedTask) bool { return !task.isLive() })
}

// failures returns the failed and cancelled tasks that a resumption must run again.
func (s *expectedStep) failures() []*expectedTask {
	return slices.DeleteFunc(slices.Clone(s.tasks), func(task *expectedTask) bool {
		// In a loop with store intervals, a cancelled task that no user has given up was cancelled
		// by the removal of its member.
		isDismissed := s.hasStoreIntervals() && task.finalState == record.Cancelled && !task.givenUp
		// A stopping loop drops the tasks of a round that has not begun.
		return !task.endedBadly() || isDismissed || task.isDropped
	})
}

// expectsMore reports whether farm must still run a round, or remove a failed task.
func (s *expectedStep) expectsMore() bool {
	if s.isGivenUp() {
		return len(s.failures()) > 0
	}
	return s.loop != nil && !s.loop.isComplete()
}

// followStepCommand follows a command after checkCommand, and before its effects.
func (c *checker) followStepCommand(cmd record.Command, result record.Result) {
	switch cmd := cmd.(type) {
	case *record.OpenStep:
		if result.Code == record.Duplicate && cmd.Rounds == 0 { // a plain step
			c.world.fail("adopt", "step %s takes the tasks of another step for its own", cmd.ID)
		}
		c.followRerun(c.steps[cmd.ID], result)
		c.forgetOutdatedParts(c.steps[cmd.ID])
		if result.Code == record.OK {
			c.followOpenStep(cmd)
		}
	case *record.ChangeStep:
		if step := c.steps[cmd.ID]; step != nil {
			c.followStepChange(step, cmd.Change, result)
		}
	case *record.AdoptWork:
		if result.Code == record.OK && !c.keepsReceipts {
			c.beginReceipts()
		}
	case *record.AdvanceFastPath:
		c.followFastPath(cmd, result)
	case *record.Submit:
		if cmd.Step != "" {
			c.followPart(c.steps[cmd.Step], c.tasks[cmd.ID], result.Code)
		}
	}
}

// beginReceipts follows the beginning of the adoption. Farm does not take back the messages that it
// has released until then. It must assume effects outside the group for an undone step, and for a
// loop that could send messages.
func (c *checker) beginReceipts() {
	c.keepsReceipts = true
	importsFarm := func(name string) bool { return c.exists(name) && c.namespace(name).items[farmImportKey] != "" }
	for _, step := range c.allSteps {
		isUndoneForGood := step.undone && step.tookBack
		hasRounds := step.loop != nil && step.loop.round > 0 && !step.removed
		couldSend := hasRounds && slices.ContainsFunc(step.group, importsFarm)
		step.hasLeftGroup = step.hasLeftGroup || isUndoneForGood || couldSend
		for _, task := range step.unfinished() {
			position := slices.Index(step.group, task.namespace)
			task.mayOvertake = step.loop == nil && position >= 0 && !c.awaitsPart(step, position)
		}
	}
}

// followOpenStep follows an accepted OpenStep, which creates a step or continues a known one.
func (c *checker) followOpenStep(cmd *record.OpenStep) {
	step := c.steps[cmd.ID]
	isUnknown := step == nil || step.removed
	if isUnknown || (step.hasLeftNothing() && !cmd.Resume) {
		n, earlier := len(cmd.Group), step
		step = &expectedStep{id: cmd.ID, group: cmd.Group, opened: c.clock,
			parts: make([]*expectedTask, n), excused: make([]bool, n), overtaken: make([]bool, n)}
		if cmd.Rounds > 0 {
			step.loop = &expectedLoop{unbroken: map[int][][]string{}}
		}
		if earlier != nil && c.hasLeftReceipts(earlier) {
			c.rebuild(step, earlier)
		}
		c.steps[step.id] = step
		c.allSteps = append(c.allSteps, step)
	}
	if step.tookBack {
		c.followResumedUndo(step, cmd)
	}
	step.undone = false
	step.openings++
	if step.hasStoreIntervals() && cmd.Resume {
		c.world.plannedFailure.isFinal = false
	}
	step.resumed = step.resumed || cmd.Resume
	if step.loop != nil {
		c.outdateLaterParts(step, int(cmd.Rounds))
		step.loop.rounds, step.loop.stopped = int(cmd.Rounds), false
	}
}

// rebuild lets a step continue a removed one, of which only the receipts are left. A loop goes on
// after the last complete round.
func (c *checker) rebuild(step, earlier *expectedStep) {
	step.isRebuilt, step.hasLeftGroup = true, earlier.hasLeftGroup
	for _, name := range earlier.group {
		for i, l := range c.layers[name] {
			if l.step == earlier {
				c.layers[name][i].step = step
			}
		}
	}
	if step.loop == nil || earlier.loop == nil {
		return
	}
	loop := step.loop
	loop.round, loop.seen, loop.agreed = earlier.loop.round, earlier.loop.round, earlier.loop.agreed
	loop.rounds = earlier.loop.rounds
	if len(earlier.loop.left) > 0 {
		loop.dropRound()
	}
}

func (c *checker) followStepChange(step *expectedStep, change record.StepChange, result record.Result) {
	switch {
	case change == record.UndoStep:
		c.followUndo(step, result)
	case result.Code != record.OK:
		return
	case change == record.StopStep, change == record.CutRound:
		step.loop.stopped = true
		step.loop.mayCut = true
	case change == record.RemoveStep:
		if !step.removed {
			step.missedAdoption = step.loop != nil && !c.keepsReceipts
		}
		step.removed = true
	default:
		for position, part := range step.parts { // a seal: no further parts will come
			step.excused[position] = step.excused[position] || part == nil
		}
	}
}

// followPart follows the submission of a part in a plain step.
func (c *checker) followPart(step *expectedStep, task *expectedTask, code record.Code) {
	if code == record.Duplicate && task.step != step {
		c.world.fail("adopt", "step %s takes task %s of another step for its part", step.id, task.id)
	}
	if code == record.OK {
		position := slices.Index(step.group, task.namespace)
		task.step = step
		task.work = task.work.inPart(c.world.plan.Seed, 1, position) // a plain step has only round 1
		step.parts[position] = task
		step.tasks = append(step.tasks, task)
	}
}

// placeInLine returns the position of a task in its namespace queue. The part of a plain step takes
// the position of the first message that waits for it, and so passes the tasks behind that message.
func (t *expectedTask) placeInLine() int {
	place := t.queuePosition
	if t.step == nil || t.step.loop != nil || t.work.op != opPart {
		return place
	}
	for _, m := range t.step.unfinished() {
		if m.namespace == t.namespace {
			place = min(place, m.queuePosition)
		}
	}
	return place
}

// addToStep adds a message, or a part of a loop. The step decides when the task enters its
// namespace queue.
func (c *checker) addToStep(step *expectedStep, id, namespace string, w work) {
	c.lastQueuePosition++
	task := &expectedTask{id: id, namespace: namespace, kind: record.Run, work: w, queue: record.DefaultQueue,
		queuePosition: c.lastQueuePosition, joinsLate: true, step: step}
	c.addTask(task)
	step.tasks = append(step.tasks, task)
	// No namespace shows whether a task without one has had an effect, so it counts at once.
	step.hasLeftGroup = step.hasLeftGroup || namespace == ""
}

// addStepMessages is addSubtasks for a task of a step.
func (c *checker) addStepMessages(task *expectedTask) {
	if task.step.hasStoreIntervals() { // findIntervalTasks adds the messages of that loop
		return
	}
	for _, m := range task.work.messagesIn(task.step.group, c.baseOfMessages(task)) {
		isOfEarlierRun := task.step.loop == nil && c.tasks[m.id] != nil
		if actual := c.state.Task(m.id); actual == nil || actual.Namespace != m.namespace || isOfEarlierRun {
			c.world.fail("once", "task %s succeeded, but has not sent %s to %q", task.id, m.id, m.namespace)
		}
		c.world.stats.Spawned++
		c.addToStep(task.step, m.id, m.namespace, m.work)
		c.tasks[m.id].isFromOutside = !slices.Contains(task.step.group, task.namespace)
	}
}

// baseOfMessages returns the beginning of the IDs of a task's messages. A part that runs again after
// an undo uses ID/rORDER, if the messages of its earlier run still have their IDs.
func (c *checker) baseOfMessages(task *expectedTask) string {
	if actual := c.state.Task(task.id); actual != nil {
		if base := fmt.Sprint(task.id, "/r", actual.Order); c.state.Task(base+"/1") != nil {
			return base
		}
	}
	return task.id
}

// findStepTasks finds the tasks that farm has created or resumed by itself. Work budgets decide
// when that happens, so the model only checks that it was permitted.
func (c *checker) findStepTasks() {
	for _, step := range c.allSteps {
		for _, task := range step.failures() {
			c.followResumption(task)
		}
		if step.loop != nil && !step.isGivenUp() && !step.hasStoreIntervals() {
			c.findParts(step)
		}
	}
}

// followResumption follows a failed or cancelled task of a step, if farm has let it run again.
func (c *checker) followResumption(task *expectedTask) {
	if actual := c.state.Task(task.id); actual == nil || actual.State.Final() {
		return
	}
	if !task.step.resumed && !task.mayBeRevived() {
		c.world.fail("retry", "task %s runs again, although nobody has resumed step %s", task.id, task.step.id)
	}
	c.world.stats.repaired++
	c.taskRetried(task.id)
}

// mayBeRevived reports whether a message has missed the part of its receiver, and the command of
// its step has been repeated since. Such a message needs no resumption.
func (t *expectedTask) mayBeRevived() bool {
	return t.step != nil && t.missedPartIn > 0 && t.missedPartIn < t.step.openings
}

// messageSuffix matches what the ID of a message adds to the ID of its sender.
var messageSuffix = regexp.MustCompile(`(/r\d+)?/[^/]*$|^[^/]*$`)

// senderOf returns the ID of the task that has sent a message, whose own ID is SENDER/N or
// SENDER/rORDER/N.
func senderOf(message string) string { return messageSuffix.ReplaceAllString(message, "") }

// endsWithItsNamespace reports whether a task is a message of a namespace to itself, and that
// namespace is being removed.
func (c *checker) endsWithItsNamespace(task *expectedTask) bool {
	sender := c.tasks[senderOf(task.id)]
	if sender == nil || sender.namespace != task.namespace || task.step.loop != nil {
		return false
	}
	for _, other := range c.tasks {
		if other.kind == record.Drop && other.namespace == task.namespace && other.isLive() {
			return true
		}
	}
	return false
}

// stepTaskEnded follows a part or message that became final.
func (c *checker) stepTaskEnded(task *expectedTask) {
	step := task.step
	if task.finalState == record.Cancelled && c.endsWithItsNamespace(task) {
		task.givenUp = true
	}
	if task.finalState == record.Cancelled && !task.givenUp && !step.isGivenUp() {
		c.world.fail("once", "task %s of step %s was cancelled without a reason", task.id, step.id)
	}
	position := slices.Index(step.group, task.namespace)
	if task.finalState == record.Succeeded && position < 0 {
		step.hasLeftGroup = true
	}
	switch {
	case task.finalState != record.Succeeded:
		task.mayOvertake = false // after a retry, farm decides anew
		if task.work.op == opPart {
			step.excused[position] = true
		}
		if step.loop != nil {
			c.forgetLostMessages(task)
		}
	case step.isGivenUp():
		c.world.fail("undo", "task %s succeeds after step %s was undone or removed", task.id, step.id)
	case step.loop != nil:
		c.checkLoopOrder(task)
	case position >= 0: // it has run in a member of a plain step
		c.checkPartIsFirst(task, position)
	}
}

// forgetLostMessages follows a task of a loop that has failed or was cancelled. The loop buffers
// its other messages to that namespace again, so their lost attempts cannot continue.
func (c *checker) forgetLostMessages(ended *expectedTask) {
	for _, task := range ended.step.tasks {
		if task.namespace != "" && task.namespace == ended.namespace && task.work.op != opPart {
			delete(c.returns.lost, task.id)
		}
	}
}

// awaitsPart reports whether the messages to a member of a plain step must still wait for its part,
// because that is neither excused nor overdue.
func (c *checker) awaitsPart(step *expectedStep, position int) bool {
	const clientGracePeriod = int64(time.Minute)
	return !step.excused[position] && c.clock < step.opened+clientGracePeriod
}

// missesPart reports whether a task is a message of a plain step that may fail, because the part of
// its receiver has failed, was cancelled or has not come.
func (c *checker) missesPart(task *expectedTask) bool {
	step := task.step
	if !c.keepsReceipts || step == nil || step.loop != nil || task.work.op == opPart {
		return false
	}
	position := slices.Index(step.group, task.namespace)
	if position < 0 || c.awaitsPart(step, position) {
		return false
	}
	part := step.parts[position]
	return part == nil || part.endedBadly()
}

// checkPartIsFirst checks a task of a plain step that has succeeded in a member. A message may run
// before the member's part only if it was released in a farm without receipts, and only if that
// part is excused or overdue. farm must then warn of it.
func (c *checker) checkPartIsFirst(task *expectedTask, position int) {
	step := task.step
	if part := step.parts[position]; part == nil || part.finalState != record.Succeeded {
		isHeldBack := c.keepsReceipts && !task.mayOvertake
		if isHeldBack || c.awaitsPart(step, position) {
			c.world.fail("halo", "message %s runs in %s before the part of step %s", task.id, task.namespace, step.id)
		}
		step.overtaken[position] = true
	}
	if warns := slices.Contains(c.state.StepDetails(step.id, nil).Overtaken, position); warns != step.overtaken[position] {
		c.world.fail("halo", "the part of step %s in %s has overtaken=%t and warning=%t", step.id, task.namespace, !warns, warns)
	}
}

// checkSteps checks all steps after the effects of a command.
func (c *checker) checkSteps() {
	for _, step := range c.allSteps {
		step.tasks = slices.DeleteFunc(step.tasks, c.forgetIfRemoved)
		switch {
		case step.hasStoreIntervals():
			c.checkIntervalLoop(step)
		case step.isGivenUp():
			if left := slices.Concat(step.unfinished(), step.failures()); len(left) > 0 && !c.hasPendingChanges() {
				c.world.fail("undo", "task %s can still run, although step %s was undone or removed", left[0].id, step.id)
			}
		case step.loop != nil:
			c.checkLoop(step)
		}
	}
}

// forgetIfRemoved reports whether farm has removed a task of a step, and checks that it may.
func (c *checker) forgetIfRemoved(task *expectedTask) bool {
	if task.isLive() || c.records[finishedTaskPrefix+task.id] != nil {
		return false
	}
	// A loop may forget its successful and its dropped tasks, and with store intervals any task.
	// Other tasks may go only if they have not succeeded and their step was given up.
	switch step := task.step; {
	case step.loop != nil && task.finalState == record.Succeeded, step.hasStoreIntervals(), task.isDropped:
		c.removedLoopTasks = append(c.removedLoopTasks, task.id)
	case !step.isGivenUp() || task.finalState == record.Succeeded:
		c.world.fail("durable", "the %s task %s of step %s does not exist", task.finalState, task.id, step.id)
	}
	c.forgetTask(task)
	return true
}

// forgetTask takes a task of a step out of the model, except for the list of that step's tasks.
func (c *checker) forgetTask(task *expectedTask) {
	if position := slices.Index(task.step.parts, task); position >= 0 {
		task.step.parts[position] = nil
	}
	c.forgottenTasks[task.id] = true
	delete(c.tasks, task.id)
	delete(c.checkpoints.newest, task.id)
}
