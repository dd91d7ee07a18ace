package sim

import (
	"slices"
	"strings"
	"time"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file has the checker's model of steps and loops. All other checks treat their parts and
// messages as ordinary tasks. A user gives up a step by undoing or removing it, and resumes it by
// opening it again, which retries its failed tasks.

// expectedSteps is the part of the checker for steps.
type expectedSteps struct {
	steps         map[string]*expectedStep // the newest with each ID
	allSteps      []*expectedStep
	layers        map[string][]layer       // changes that an undo could take back, by namespace
	undoes        map[string]*expectedStep // by the ID of a task that undoes the step in one member
	storedEffects map[string]bool          // numbers of the effects whose calls have committed
	spent         []string                 // IDs of the tasks of loops that farm has forgotten
}

func newExpectedSteps() expectedSteps {
	return expectedSteps{steps: map[string]*expectedStep{}, layers: map[string][]layer{}, undoes: map[string]*expectedStep{},
		storedEffects: map[string]bool{}}
}

// expectedStep is a plain step or a loop.
type expectedStep struct {
	id     string
	group  []string
	opened int64           // log time
	tasks  []*expectedTask // that farm still has
	loop   *expectedLoop   // nil in a plain step

	resumed, undone, removed bool
	tookBack                 bool // an undo has taken back more than failed parts
	undoneWithLoop           bool // it has repaired a failed loop, whose undo has taken it back too
	openings                 int  // number of accepted OpenStep commands

	// These lists of a plain step have an element for each member.
	parts     []*expectedTask
	excused   []bool // messages need not wait for its part, which failed or never came
	overtaken []bool // a message has succeeded before its part
}

func (x *expectedStep) isGivenUp() bool { return x.undone || x.removed }

// hasLeftNothing reports whether an undo has freed the ID, because all parts had failed.
func (x *expectedStep) hasLeftNothing() bool { return x.undone && !x.tookBack && len(x.tasks) == 0 }

func (x *expectedStep) unfinished() []*expectedTask {
	return slices.DeleteFunc(slices.Clone(x.tasks), func(k *expectedTask) bool { return k.final != 0 })
}

func (x *expectedStep) failures() []*expectedTask {
	return slices.DeleteFunc(slices.Clone(x.tasks), func(k *expectedTask) bool {
		// The removal of its member has cancelled it, and no user.
		isDismissed := x.hasStoreIntervals() && k.final == record.Cancelled && !k.givenUp
		return !k.endedBadly() || isDismissed || k.isDropped
	})
}

// expectsMore reports whether farm must still run a round, or remove a failed task.
func (x *expectedStep) expectsMore() bool {
	if x.isGivenUp() {
		return len(x.failures()) > 0
	}
	return x.loop != nil && !x.loop.isComplete()
}

// followStepCommand follows a command after checkStep, and before its effects.
func (c *checker) followStepCommand(cmd record.Command, r record.Result) {
	switch x := cmd.(type) {
	case *record.OpenStep:
		if r.Code == record.Duplicate && x.Rounds == 0 { // a plain step
			c.w.fail("adopt", "step %s takes the tasks of another step for its own", x.ID)
		}
		if r.Code == record.OK {
			c.followOpenStep(x)
		}
	case *record.ChangeStep:
		if step := c.steps[x.ID]; step != nil {
			c.followStepChange(step, x.Change, r)
		}
	case *record.AdvanceFastPath:
		c.followFastPath(x, r)
	case *record.Submit:
		if x.Step != "" {
			c.followPart(c.steps[x.Step], c.tasks[x.ID], r.Code)
		}
	}
}

func (c *checker) followOpenStep(cmd *record.OpenStep) {
	x := c.steps[cmd.ID]
	isUnknown := x == nil || x.removed
	if isUnknown || (x.hasLeftNothing() && !cmd.Resume) {
		n := len(cmd.Group)
		x = &expectedStep{id: cmd.ID, group: cmd.Group, opened: c.clock,
			parts: make([]*expectedTask, n), excused: make([]bool, n), overtaken: make([]bool, n)}
		if cmd.Rounds > 0 {
			x.loop = &expectedLoop{unbroken: map[int][][]string{}}
		}
		c.steps[x.id] = x
		c.allSteps = append(c.allSteps, x)
	}
	if x.tookBack {
		c.w.fail("undo", "the undone step %s is open again", x.id)
	}
	x.undone = false
	x.openings++
	if x.hasStoreIntervals() && cmd.Resume {
		c.w.failure.isFinal = false
	}
	x.resumed = x.resumed || cmd.Resume
	if x.loop != nil {
		x.loop.rounds, x.loop.stopped = int(cmd.Rounds), false
	}
}

func (c *checker) followStepChange(x *expectedStep, change record.StepChange, r record.Result) {
	switch {
	case change == record.UndoStep:
		c.followUndo(x, r)
	case r.Code != record.OK: // a refused change has no effect
	case change == record.StopStep, change == record.CutRound:
		x.loop.stopped, x.loop.mayCut = true, c.state.Level >= since.CutRounds
	case change == record.RemoveStep:
		x.removed = true
	default:
		for position, part := range x.parts { // a seal: no further parts will come
			x.excused[position] = x.excused[position] || part == nil
		}
	}
}

// followPart follows the submission of a part in a plain step.
func (c *checker) followPart(x *expectedStep, k *expectedTask, code record.Code) {
	if code == record.Duplicate && k.step != x {
		c.w.fail("adopt", "step %s takes task %s of another step for its part", x.id, k.id)
	}
	if code == record.OK {
		position := slices.Index(x.group, k.namespace)
		k.step, k.work = x, k.work.at(c.w.plan.Seed, 1, position)
		x.parts[position] = k
		x.tasks = append(x.tasks, k)
	}
}

// placeInLine returns the position of a task in its namespace queue. The part of a plain step takes
// the position of the first message that waits for it, and so passes the tasks behind that message.
func (k *expectedTask) placeInLine() int {
	place := k.position
	if k.step == nil || k.step.loop != nil || k.work.op != opPart {
		return place
	}
	for _, m := range k.step.unfinished() {
		if m.namespace == k.namespace {
			place = min(place, m.position)
		}
	}
	return place
}

// addToStep adds a message, or a part of a loop. The step decides when the task enters its
// namespace queue.
func (c *checker) addToStep(x *expectedStep, id, namespace string, w work) {
	c.lastPosition++
	k := &expectedTask{id: id, namespace: namespace, kind: record.Run, work: w, queue: record.DefaultQueue,
		position: c.lastPosition, joinsLate: true, step: x}
	c.addTask(k)
	x.tasks = append(x.tasks, k)
}

// addStepMessages is addChildren for a task of a step.
func (c *checker) addStepMessages(k *expectedTask) {
	if k.step.hasStoreIntervals() { // findIntervalTasks adds the messages of that loop
		return
	}
	for _, m := range k.work.messagesIn(k.step.group, k.id) {
		if t := c.state.Task(m.id); t == nil || t.Namespace != m.namespace {
			c.w.fail("once", "task %s succeeded, but has not sent %s to %q", k.id, m.id, m.namespace)
		}
		c.w.stats.Spawned++
		c.addToStep(k.step, m.id, m.namespace, m.work)
		c.tasks[m.id].isFromOutside = !slices.Contains(k.step.group, k.namespace)
	}
}

// findStepTasks finds the tasks that farm has created or resumed by itself. Work budgets decide
// when that happens, so the model only checks that it was permitted.
func (c *checker) findStepTasks() {
	for _, x := range c.allSteps {
		for _, k := range x.failures() {
			c.followResumption(k)
		}
		if x.loop != nil && !x.isGivenUp() && !x.hasStoreIntervals() {
			c.findParts(x)
		}
	}
}

// followResumption follows a failed or cancelled task of a step, if farm has let it run again.
func (c *checker) followResumption(k *expectedTask) {
	if t := c.state.Task(k.id); t == nil || t.State.Final() {
		return
	}
	if !k.step.resumed {
		c.w.fail("retry", "task %s runs again, although nobody has resumed step %s", k.id, k.step.id)
	}
	c.w.stats.repaired++
	c.taskRetried(k.id)
}

// endsWithItsNamespace reports whether a task is a message of a namespace to itself, and that
// namespace is being removed.
func (c *checker) endsWithItsNamespace(k *expectedTask) bool {
	sender := c.tasks[k.id[:max(strings.LastIndex(k.id, "/"), 0)]] // a message has the ID SENDER/N
	if sender == nil || sender.namespace != k.namespace || k.step.loop != nil {
		return false
	}
	for _, other := range c.tasks {
		if other.kind == record.Drop && other.namespace == k.namespace && other.final == 0 {
			return true
		}
	}
	return false
}

// stepTaskEnded follows a part or message that became final.
func (c *checker) stepTaskEnded(k *expectedTask) {
	x := k.step
	if k.final == record.Cancelled && c.endsWithItsNamespace(k) {
		k.givenUp = true
	}
	if k.final == record.Cancelled && !k.givenUp && !x.isGivenUp() {
		c.w.fail("once", "task %s of step %s was cancelled without a reason", k.id, x.id)
	}
	switch position := slices.Index(x.group, k.namespace); {
	case k.final != record.Succeeded:
		if k.work.op == opPart {
			x.excused[position] = true
		}
		if x.loop != nil {
			c.forgetLostMessages(k)
		}
	case x.isGivenUp():
		c.w.fail("undo", "task %s succeeds after step %s was undone or removed", k.id, x.id)
	case x.loop != nil:
		c.checkLoopOrder(k)
	case position >= 0:
		c.checkPartIsFirst(k, position)
	}
}

// forgetLostMessages follows a task of a loop that has failed or was cancelled. The loop buffers
// its other messages to that namespace again, so their lost attempts cannot continue.
func (c *checker) forgetLostMessages(ended *expectedTask) {
	for _, k := range ended.step.tasks {
		if k.namespace != "" && k.namespace == ended.namespace && k.work.op != opPart {
			delete(c.returns.lost, k.id)
		}
	}
}

// checkPartIsFirst checks a task of a plain step that has succeeded in a member. A message may run
// before the member's part only if that part is excused or overdue, and farm must then warn of it.
func (c *checker) checkPartIsFirst(k *expectedTask, position int) {
	const clientGracePeriod = int64(time.Minute)
	x := k.step
	if part := x.parts[position]; part == nil || part.final != record.Succeeded {
		if !x.excused[position] && c.clock < x.opened+clientGracePeriod {
			c.w.fail("halo", "message %s runs in %s before the part of step %s", k.id, k.namespace, x.id)
		}
		x.overtaken[position] = true
	}
	if warns := slices.Contains(c.state.StepDetails(x.id, nil).Overtaken, position); warns != x.overtaken[position] {
		c.w.fail("halo", "the part of step %s in %s has overtaken=%t and warning=%t", x.id, k.namespace, !warns, warns)
	}
}

// checkSteps checks all steps after the effects of a command.
func (c *checker) checkSteps() {
	for _, x := range c.allSteps {
		x.tasks = slices.DeleteFunc(x.tasks, c.forgetIfRemoved)
		switch {
		case x.hasStoreIntervals():
			c.checkIntervalLoop(x)
		case x.isGivenUp():
			if left := slices.Concat(x.unfinished(), x.failures()); len(left) > 0 && !c.hasPendingChanges() {
				c.w.fail("undo", "task %s can still run, although step %s was undone or removed", left[0].id, x.id)
			}
		case x.loop != nil:
			c.checkLoop(x)
		}
	}
}

// forgetIfRemoved reports whether farm has removed a task of a step, and checks that it may.
func (c *checker) forgetIfRemoved(k *expectedTask) bool {
	if k.final == 0 || c.records["t/"+k.id] != nil { // "t/" begins the records of tasks
		return false
	}
	switch x := k.step; {
	case x.loop != nil && k.final == record.Succeeded, x.hasStoreIntervals(), k.isDropped:
		c.spent = append(c.spent, k.id)
	case !x.isGivenUp() || k.final == record.Succeeded:
		c.w.fail("durable", "the %s task %s of step %s does not exist", k.final, k.id, x.id)
	}
	if position := slices.Index(k.step.parts, k); position >= 0 {
		k.step.parts[position] = nil
	}
	delete(c.tasks, k.id)
	delete(c.checkpoints.newest, k.id)
	return true
}
