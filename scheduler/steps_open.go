package scheduler

import (
	"bytes"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/group"
)

// OpenStep begins a step, or continues the step with the same ID. It needs feature level 9.
//
// If tasks without a step have the IDs of the parts, an earlier client or level has begun the step.
// The code is then Duplicate, and the step gets no record.
type OpenStep struct {
	ID      string
	Group   []string
	Watched bool   // the client waits for the messages of a plain step
	Resume  bool   // failed parts run again
	Rounds  uint64 // 0 for a plain step
	// Task is the part of a loop, without ID and namespace. With Resume, the failed messages run again
	// with its program and options. A plain step has it only for that purpose.
	Task *Submit
	// StoreEvery is the time in nanoseconds after which a loop stores its variables, see steps_stretch.go. It needs feature
	// level 10, unless it is 0. That means the default, or ordinary rounds if the loop has begun below the level defaultStretches.
	StoreEvery int64
}

// AppendTo implements Command.
func (c *OpenStep) AppendTo(b []byte) []byte {
	b = c.appendExtension(b)
	b = appendStrings(wire.AppendString(append(b, cmdOpenStep), c.ID), c.Group)
	b = wire.AppendBool(wire.AppendBool(b, c.Watched), c.Resume)
	return appendStepTask(wire.AppendUint(b, c.Rounds), c.Task)
}

func readOpenStep(r *wire.Reader) (Command, error) {
	c := &OpenStep{ID: r.String(), Group: readStrings(r), Watched: r.Bool(), Resume: r.Bool(), Rounds: r.Uint()}
	var err error
	if c.Task, err = readStepTask(r); err != nil {
		return nil, err
	}
	return c, r.Err()
}

func noSteps() Result {
	return refuse(Invalid, "the farm records steps only from feature level %d on", recordedSteps)
}

func (s *State) openStep(c *OpenStep) Result {
	if s.Level < recordedSteps {
		return noSteps()
	}
	if r := c.check(s.Level); r.Code != OK {
		return r
	}
	if r := storeEveryAllowed(c, c.Task, s.Level); r.Code != OK {
		return r
	}
	replay := s.ledgers.replayOf(c)
	r := replay.prepare(s.access.actor, s.moment())
	switch x := s.steps.find(c.ID); {
	case r.Code != OK:
	case x == nil || (!c.Resume && !replay.hasLeftReceipts() && x.hasLeftNothing(s.tasks)):
		r = s.beginStep(c, x)
	case x.isUndoneForGood():
		r = refuse(Conflict, "step %s was undone: to run it again, use another ID; its effects outside the group would then happen twice", c.ID)
	case x.ending:
		r = refuse(Conflict, "loop %s is being removed: try again", c.ID)
	case x.isLoop() && c.Rounds == 0:
		r = refuse(Conflict, "step %s is a loop of %d rounds: add --rounds (Rounds), or use another ID for other work", c.ID, x.rounds)
	case x.isLoop():
		r = s.repeatLoop(c, x)
	case c.Rounds > 0:
		r = refuse(Conflict, "step %s exists without rounds: use another ID for the loop", c.ID)
	default:
		r = s.repeatStep(c, x)
	}
	if r.Code == OK || r.Code == Duplicate {
		replay.follow(s.Token(s.access.actor), s.moment())
	}
	return r
}

// check checks the command without the state.
func (c *OpenStep) check(level uint64) Result {
	takesTask := c.Rounds > 0 || c.Resume
	switch {
	case !validID(c.ID, level):
		return refuse(Invalid, "invalid step ID %.200q", c.ID)
	case len(c.Group) == 0 || len(c.Group) > maxGroup:
		return refuse(Invalid, "the step has %d namespaces, but needs 1 to %d", len(c.Group), maxGroup)
	case c.Rounds > maxRounds:
		return refuse(Invalid, "the loop has %d rounds, the limit is %d", c.Rounds, maxRounds)
	case c.Rounds > 0 && !c.Task.suitsLoop():
		return refuse(Invalid, "a loop needs a cell or method without a job, unique key, start time, deadline or dependency")
	case c.Task != nil && !takesTask, c.Task != nil && c.Task.Kind != Run:
		return refuse(Invalid, "only a loop or a resumed step has a task")
	}
	seen := make(map[string]bool, len(c.Group))
	for _, name := range c.Group {
		if !ValidName(name) || seen[name] {
			return refuse(Invalid, "the namespace name %.200q is invalid, or occurs twice in the group", name)
		}
		seen[name] = true
	}
	return Result{Code: OK}
}

// suitsLoop reports whether a submission, which can be nil, can be repeated in each round.
func (c *Submit) suitsLoop() bool {
	if c == nil || c.Job != "" || c.Delay != 0 {
		return false
	}
	o := c.Options
	if o == nil {
		return true
	}
	hasTimes := o.At != 0 || o.Deadline != 0 || o.Within != 0
	return !hasTimes && len(o.After) == 0 && o.Unique == nil && o.Fingerprint == nil
}

// hasLeftNothing reports whether all parts of a plain step have expired or were removed. Its ID is
// then free, like the ID of a task.
func (x *stepRecord) hasLeftNothing(tasks taskTable) bool {
	if x.isLoop() || x.isUndoneForGood() || x.live > 0 || x.holds {
		return false
	}
	for i := range x.group {
		if tasks.find(x.partID(0, i)) != nil {
			return false
		}
	}
	return true
}

// beginStep creates a step. It replaces old, unless that is nil.
func (s *State) beginStep(c *OpenStep, old *stepRecord) Result {
	x := &stepRecord{id: c.ID, group: c.Group, members: make([]memberFlags, len(c.Group))}
	x.by, x.began, x.rounds = s.access.actor, s.Clock, c.Rounds
	x.stretch.cadence.hasDefault = x.isLoop() && s.Level >= defaultStretches
	if x.isLoop() {
		x.stretch.setInterval(c.StoreEvery, c.Task, s.Level)
	}
	if r := firstRefusal(s.claimIDs(c, x), s.steps.spaceForStep(x)); r.Code != OK {
		return r
	}
	if r := s.stepTaskAllowed(c); r.Code != OK {
		return r
	}
	if old != nil {
		s.steps.reopen(old, s.Clock)
		s.steps.remove(old)
	}
	s.Order++
	x.serial = s.Order
	s.steps.add(x)
	s.steps.changed(x, s.Clock)
	if x.isLoop() {
		s.setStepTask(x, c.Task)
		return Result{Code: OK}
	}
	for i := range x.group {
		x.expect(i, true)
	}
	s.steps.define(x)
	return Result{Code: OK}
}

// spaceForStep checks that a step is open or can be opened.
func (l *stepStore) spaceForStep(x *stepRecord) Result {
	switch {
	case l.open[x.id] != nil:
	case len(l.open) >= maxOpenSteps:
		return crowded("%d steps are unfinished, which is the limit", maxOpenSteps)
	case x.isLoop() && len(l.loops) >= maxOpenLoops:
		return crowded(`%d loops run, have failed or are stopped, which is the limit: see "farm status"`, maxOpenLoops)
	}
	return Result{Code: OK}
}

// claimIDs chooses the IDs of a new step's parts, and checks that they are free.
//
// A command for one namespace submits a single task unless it waits for messages. Both forms must
// find the same task, so the part then has the ID of the step. But "round1-2" can be both a step
// and a part of the step "round1", and such a part is never adopted.
func (s *State) claimIDs(c *OpenStep, x *stepRecord) Result {
	namesake := s.retention.holderOf(c.ID, s.Level)
	mayBeSingle := (c.Watched || c.Resume) && !group.IsGeneratedStep(c.ID)
	switch {
	case x.isLoop() && s.Task(c.ID) != nil: // a loop replaces no record, which would then hide it
		return refuse(Conflict, "there is a task %s: use another ID for the loop", c.ID)
	case x.isLoop() && c.Resume:
		return refuse(NotFound, "there is no loop %s to resume: check its ID", c.ID)
	case x.isLoop():
		return Result{Code: OK}
	case mayBeSingle && namesake != nil && !namesake.isOfOtherStep(c.ID) && slices.Contains(c.Group, namesake.Namespace):
		return Result{Code: Duplicate}
	}
	for i := range x.group {
		id := x.partID(0, i)
		switch t := s.retention.holderOf(id, s.Level); {
		case s.steps.hasOpenLoop(id):
			return takenByLoop(id)
		case t.isOfOtherStep(c.ID):
			return takenByStep(t)
		case t != nil:
			return Result{Code: Duplicate}
		}
		if group.IsGeneratedStep(c.ID) && !c.Resume { // nobody else has such IDs
			break
		}
	}
	x.alone = mayBeSingle && namesake == nil && len(c.Group) == 1
	return Result{Code: OK}
}

func takenByStep(t *TaskRecord) Result {
	return refuse(Conflict, "task %s belongs to another step: use another ID for this step", t.ID)
}

// hasOpenLoop reports whether a running, failed or stopped loop has an ID. No task can take that ID,
// because "farm task wait" and "farm task cancel" would find the task, and miss the loop.
func (l *stepStore) hasOpenLoop(id string) bool {
	x := l.open[id]
	return x != nil && x.isLoop()
}

func takenByLoop(id string) Result {
	return refuse(Conflict, "%s is the ID of a loop: repeat the loop's command with --rounds (Rounds), or use another ID for other work", id)
}

// repeatLoop continues a stopped loop, resumes a failed one, or adds rounds.
func (s *State) repeatLoop(c *OpenStep, x *stepRecord) Result {
	task := c.Task.asStepTask()
	isSame := bytes.Equal(x.task.Body, task.Body) && s.deployments.sameKindAndFiles(task, x.task.Options)
	isStill := x.needsRepair() || (x.round == x.done && !x.isPausing())
	switch {
	case !slices.Equal(c.Group, x.group):
		return refuse(Conflict, "loop %s exists with other namespaces: name them as the loop did, and use another ID only for new work", x.id)
	case !isSame && (!c.Resume || !isStill):
		return refuse(Conflict, "loop %s exists with other code: only --resume (Resume) changes the code, after a failure or a stop", x.id)
	case c.Rounds < x.reachedRound(s.Level):
		return refuse(Conflict, "loop %s has reached round %d, so it cannot end after round %d", x.id, x.reachedRound(s.Level), c.Rounds)
	}
	hasEnded := x.agreed || (x.hasSucceeded() && c.Rounds == x.rounds)
	if r := s.steps.variablesAllowRepeat(x, hasEnded, &s.namespaces, s.Level); r.Code != OK {
		return r
	}
	switch {
	case hasEnded, x.needsRepair() && !c.Resume:
		return Result{Code: Duplicate}
	case s.Task(x.id) != nil: // it has come while the loop was closed
		return refuse(Conflict, "a task has taken the ID of loop %s: to continue the loop, remove that task", x.id)
	}
	if r := firstRefusal(s.steps.spaceForStep(x), s.stepTaskAllowed(c)); r.Code != OK {
		return r
	}
	if r := storeEveryAllowed(c, x.task, s.Level); r.Code != OK && !isStill { // the loop keeps its options
		return r
	}
	s.steps.reopen(x, s.Clock)
	s.namespaces.markResets(x)
	recordsLoss := s.Level >= lastingArguments && s.Level < lentToMessages
	if losesInterval := x.stretch.statedInterval() != 0 && c.StoreEvery == 0; losesInterval && recordsLoss {
		x.hadInterval = true
	}
	x.rounds, x.stopping = c.Rounds, false
	if s.Level >= restartedScripts {
		s.Order++
		x.continued = s.Order
	}
	if isStill {
		x.refusal, x.refused = "", false
		s.setStepTask(x, task)
		x.beginResume(s.Order)
		x.stretch.forgetCode()
	}
	x.stretch.setInterval(c.StoreEvery, x.task, s.Level)
	return Result{Code: OK}
}

// stepTaskAllowed checks the task of the command as a part of the first namespace.
func (s *State) stepTaskAllowed(c *OpenStep) Result {
	if c.Task == nil {
		return Result{Code: OK}
	}
	part := c.Task.asStepTask().in(c.ID, c.Group[0])
	return firstRefusal(s.deployments.ownCodeAllowed(part), s.submitAllowed(part, nil, nil))
}

// in returns a copy of a submission with an ID and a namespace.
func (c *Submit) in(id, namespace string) *Submit {
	x := *c
	x.ID, x.Namespace = id, namespace
	return &x
}

// setStepTask gives an open step the task and the token of the current command. They always change
// together, so no token lends its rights to the code of another.
func (s *State) setStepTask(x *stepRecord, task *Submit) {
	s.blobs.hold(task.Options.attached())
	x.releaseCode(&s.blobs, s.Clock)
	x.shared = x.shared || x.by != s.access.actor
	x.task, x.holds, x.by = task.asStepTask(), true, s.access.actor
	s.steps.define(x)
}

// coversOpenStep checks the patterns of a token against the command.
func (s *State) coversOpenStep(t *Token, c *OpenStep) Result {
	r := firstRefusal(t.coversGroup(c.Group), s.coversStep(t, c.ID))
	if c.Task == nil || len(c.Group) == 0 {
		return r
	}
	return firstRefusal(r, t.coversWork(Run, c.Group[0], c.Task.Options))
}

// coversStep checks that a token with patterns may change a step. Messages can leave the group, so
// the step must also be its own, have lost its token, or be a plain one that passes coversOpenTasks.
func (s *State) coversStep(t *Token, id string) Result {
	x := s.steps.find(id)
	if x == nil {
		return Result{Code: OK}
	}
	_, owner := s.access.validToken(s.access.tokens.ownerOf(x.by), s.Clock)
	isOrphan := x.by != "" && owner.Code != OK
	isOwn := t.SeesJob(x.by) || isOrphan
	switch {
	case !t.seesStep(x):
	case isOwn, !x.isLoop() && s.coversOpenTasks(t, x):
		return Result{Code: OK}
	}
	return t.outside("step", id)
}

// coversChangeStep also checks the tasks that an undo or a removal would end. Even a token's own step
// can have messages beyond its patterns: a colleague's part or a deployed method can send them.
// The undo of a plain step leaves such a message alone if it has failed, see removeFailed.
func (s *State) coversChangeStep(t *Token, c *ChangeStep) Result {
	if c.Change == SkipMessage && s.Level >= skippedMessages {
		return s.coversSkip(t, s.Task(c.ID))
	}
	x := s.steps.find(c.ID)
	endsTasks := c.Change == UndoStep || c.Change == RemoveStep || (c.Change == CutRound && s.Level >= CutRounds)
	if x == nil || !endsTasks || !t.seesStep(x) {
		return s.coversStep(t, c.ID)
	}
	switch ownsAllTasks := t.SeesJob(x.by) && !x.shared; {
	case ownsAllTasks, !x.isLoop() && s.coversLiveTasks(t, x):
		return Result{Code: OK}
	case !x.isLoop():
		return t.outside("all unfinished tasks of step", c.ID)
	case !s.coversOpenTasks(t, x):
		return t.outside("all unfinished and failed tasks of step", c.ID)
	}
	return s.coversStep(t, c.ID)
}

// coversSkip checks that a token with patterns applies to a message, which can be nil, and to its loop.
func (s *State) coversSkip(t *Token, message *TaskRecord) Result {
	if message.link() == nil {
		return Result{Code: OK} // the command finds no message
	}
	return firstRefusal(t.CoversTask(message), s.coversStep(t, message.link().id))
}

// maxCheckedFailures limits the records that coversOpenTasks reads.
const maxCheckedFailures = 1000

// coversOpenTasks reports whether a token applies to all live and failed tasks of a step. It
// could then cancel or remove each of them. The right to retry one is checked in resumeFailed.
func (s *State) coversOpenTasks(token *Token, x *stepRecord) bool {
	failed := s.tasks.failedInStep(x, 0, maxCheckedFailures+1)
	return len(failed) <= maxCheckedFailures && token.coversTasks(failed) && s.coversLiveTasks(token, x)
}

func (s *State) coversLiveTasks(token *Token, x *stepRecord) bool {
	return x.live == 0 || token.coversTasks(s.live.where(func(t *TaskRecord) bool { return s.steps.of(t) == x }))
}

func (t *Token) coversTasks(list []*TaskRecord) bool {
	return !slices.ContainsFunc(list, func(task *TaskRecord) bool { return t.CoversTask(task).Code != OK })
}

// seesStep reports whether a token applies to all parts of a step. nil sees all steps.
func (t *Token) seesStep(x *stepRecord) bool {
	if t == nil || t.Unrestricted() {
		return true
	}
	seesTask := x.task == nil || t.Sees(scopeOf(x.by, Run, x.group[0], x.task.Options))
	return seesTask && t.coversGroup(x.group).Code == OK
}

func (t *Token) coversGroup(names []string) Result {
	for _, name := range names {
		if r := t.CoversNamespace(name); r.Code != OK {
			return r
		}
	}
	return Result{Code: OK}
}
