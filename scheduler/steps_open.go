package scheduler

import (
	"bytes"
	"slices"

	"farm/internal/wire"
	"farm/internal/work/group"
)

// OpenStep begins a step, or continues the step with the same ID. It needs feature level 9.
//
// If tasks without a step have the IDs of the cells, an earlier client or level has begun the step.
// The code is then Duplicate, and the step gets no record.
type OpenStep struct {
	ID      string
	Group   []string
	Watched bool   // the client waits for the messages of a plain step
	Resume  bool   // failed cells run again
	Rounds  uint64 // 0 for a plain step
	// Task is the cell of a loop, without ID and namespace. With Resume, the failed messages run again
	// with its program and options. A plain step has it only for that purpose.
	Task *Submit
}

// AppendTo implements Command.
func (c *OpenStep) AppendTo(b []byte) []byte {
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
	x := s.steps.find(c.ID)
	switch {
	case x == nil || (!c.Resume && s.hasLeftNothing(x)):
		return s.beginStep(c, x)
	case x.undone:
		return refuse(Conflict, "step %s was undone: to run it again, use another ID; its effects outside the group would then happen twice", c.ID)
	case x.ending:
		return refuse(Conflict, "loop %s is being removed: try again", c.ID)
	case x.isLoop() && c.Rounds == 0:
		return refuse(Conflict, "step %s is a loop of %d rounds: add --rounds (Rounds), or use another ID for other work", c.ID, x.rounds)
	case x.isLoop():
		return s.repeatLoop(c, x)
	case c.Rounds > 0:
		return refuse(Conflict, "step %s exists without rounds: use another ID for the loop", c.ID)
	case s.movesSingleCell(c, x):
		s.steps.reopen(x, s.Clock)
		s.steps.remove(x)
		return Result{Code: OK}
	}
	return s.repeatStep(c, x)
}

// movesSingleCell reports whether a finished step in one namespace is repeated with other names in
// front. A record cannot move a cell, so the step continues without one, as after a single task.
func (s *State) movesSingleCell(c *OpenStep, x *stepRecord) bool {
	isSingle := x.alone && len(x.group) == 1
	hasEnded := x.live == 0 && !x.holds
	return isSingle && hasEnded && c.Watched && !c.Resume && slices.Index(c.Group, x.group[0]) > 0
}

// check checks the command without the state.
func (c *OpenStep) check(level uint64) Result {
	switch {
	case !validID(c.ID, level):
		return refuse(Invalid, "invalid step ID %.200q", c.ID)
	case len(c.Group) == 0 || len(c.Group) > maxGroup:
		return refuse(Invalid, "the step has %d namespaces, but needs 1 to %d", len(c.Group), maxGroup)
	case c.Rounds > maxRounds:
		return refuse(Invalid, "the loop has %d rounds, the limit is %d", c.Rounds, maxRounds)
	case c.Rounds > 0 && !c.Task.suitsLoop():
		return refuse(Invalid, "a loop needs a cell or method without a job, unique key, start time, deadline or dependency")
	case c.Task != nil && (c.Task.Kind != Run || (c.Rounds == 0 && !c.Resume)):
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

// hasLeftNothing reports whether all cells of a plain step have expired or were removed. Its ID is
// then free, like the ID of a task.
func (s *State) hasLeftNothing(x *stepRecord) bool {
	if x.isLoop() || x.undone || x.live > 0 || x.holds {
		return false
	}
	for i := range x.group {
		if s.Task(x.cellID(0, i)) != nil {
			return false
		}
	}
	return true
}

// beginStep creates a step. It replaces old, unless that is nil.
func (s *State) beginStep(c *OpenStep, old *stepRecord) Result {
	x := &stepRecord{id: c.ID, group: c.Group, parts: make([]partFlags, len(c.Group))}
	x.by, x.began, x.rounds = s.access.actor, s.Clock, c.Rounds
	if r := firstRefusal(s.claimIDs(c, x), s.spaceForStep(x)); r.Code != OK {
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
func (s *State) spaceForStep(x *stepRecord) Result {
	switch {
	case s.steps.open[x.id] != nil:
	case len(s.steps.open) >= maxOpenSteps:
		return crowded("%d steps are unfinished, which is the limit", maxOpenSteps)
	case x.isLoop() && len(s.steps.loops) >= maxOpenLoops:
		return crowded(`%d loops run, have failed or are stopped, which is the limit: remove some with "farm task remove"`, maxOpenLoops)
	}
	return Result{Code: OK}
}

// claimIDs chooses the IDs of a new step's cells, and checks that they are free.
//
// A command for one namespace submits a single task unless it waits for messages. Both forms must
// find the same task, so the cell then has the ID of the step. But "round1-2" can be both a step
// and a cell of the step "round1", and such a cell is never adopted.
func (s *State) claimIDs(c *OpenStep, x *stepRecord) Result {
	namesake := s.Task(c.ID)
	mayBeSingle := (c.Watched || c.Resume) && !group.IsGeneratedStep(c.ID)
	switch {
	case x.isLoop() && namesake != nil:
		return refuse(Conflict, "there is a task %s: use another ID for the loop", c.ID)
	case x.isLoop() && c.Resume:
		return refuse(NotFound, "there is no loop %s to resume: check its ID", c.ID)
	case x.isLoop():
		return Result{Code: OK}
	case mayBeSingle && namesake != nil && !namesake.isOfOtherStep(c.ID) && slices.Contains(c.Group, namesake.Namespace):
		return Result{Code: Duplicate}
	}
	for i := range x.group {
		switch t := s.Task(x.cellID(0, i)); {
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

// repeatStep lets a plain step expect its missing cells again. Its group can grow at the end,
// and a name can change where the step has left nothing, as after a typo.
func (s *State) repeatStep(c *OpenStep, x *stepRecord) Result {
	more := len(c.Group) - len(x.group)
	for i, name := range c.Group[:min(len(c.Group), len(x.group))] {
		if name != x.group[i] && (more < 0 || !s.isVacant(x, i)) {
			return refuse(Conflict, "step %s exists, but its task %s belongs to %s: name the namespaces as the step did, "+
				"and use another ID only for new work", x.id, x.cellID(0, i), x.group[i])
		}
	}
	for i := range c.Group {
		if i < len(x.parts) && x.parts[i]&cellSucceeded != 0 {
			continue
		}
		if t := s.Task(x.cellID(0, i)); t.isOfOtherStep(x.id) { // it has taken the ID of a missing cell
			return takenByStep(t)
		}
	}
	if r := firstRefusal(s.spaceForStep(x), s.stepTaskAllowed(c)); r.Code != OK {
		return r
	}
	s.steps.reopen(x, s.Clock)
	if more >= 0 && !slices.Equal(c.Group, x.group) {
		x.group, x.parts = c.Group, append(x.parts, make([]partFlags, more)...)
		s.steps.define(x)
	}
	x.sealed = false
	for i := range c.Group {
		t := s.Task(x.cellID(0, i))
		if t == nil && !c.Resume { // a cell that has expired or was removed runs again
			x.parts[i] &^= cellSucceeded
		}
		if x.parts[i]&cellSucceeded == 0 {
			x.expect(i, t == nil || (c.Resume && (t.State == Failed || t.State == Cancelled)))
		}
	}
	if c.Task != nil {
		s.setStepTask(x, c.Task)
		x.beginResume(s.Order)
	}
	return Result{Code: OK}
}

// isVacant reports whether nothing of a plain step refers to a position.
func (s *State) isVacant(x *stepRecord, position int) bool {
	return x.live == 0 && x.parts[position]&^cellExpected == 0 && s.Task(x.cellID(0, position)) == nil
}

// repeatLoop continues a stopped loop, resumes a failed one, or adds rounds.
func (s *State) repeatLoop(c *OpenStep, x *stepRecord) Result {
	task := c.Task.asStepTask()
	isSame := bytes.Equal(x.task.Body, task.Body) && s.sameKindAndFiles(task, x.task.Options)
	isStill := x.needsRepair() || x.round == x.done
	switch {
	case !slices.Equal(c.Group, x.group):
		return refuse(Conflict, "loop %s exists with other namespaces: name them as the loop did, and use another ID only for new work", x.id)
	case !isSame && (!c.Resume || !isStill):
		return refuse(Conflict, "loop %s exists with other code: only --resume (Resume) changes the code, after a failure or a stop", x.id)
	case c.Rounds < x.round:
		return refuse(Conflict, "loop %s has reached round %d, so it cannot end after round %d", x.id, x.round, c.Rounds)
	case x.agreed, x.hasSucceeded() && c.Rounds == x.rounds, x.needsRepair() && !c.Resume:
		return Result{Code: Duplicate}
	}
	if r := firstRefusal(s.spaceForStep(x), s.stepTaskAllowed(c)); r.Code != OK {
		return r
	}
	s.steps.reopen(x, s.Clock)
	x.rounds, x.stopping = c.Rounds, false
	if isStill {
		x.refusal, x.refused = "", false
		s.setStepTask(x, task)
		x.beginResume(s.Order)
	}
	return Result{Code: OK}
}

// stepTaskAllowed checks the task of the command as a cell of the first namespace.
func (s *State) stepTaskAllowed(c *OpenStep) Result {
	if c.Task == nil {
		return Result{Code: OK}
	}
	cell := c.Task.asStepTask().in(c.ID, c.Group[0])
	return firstRefusal(s.ownCodeAllowed(cell), s.submitAllowed(cell, nil, nil))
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
	s.releaseCode(x)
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
	mayChange := t.SeesJob(x.by) || isOrphan || (!x.isLoop() && s.coversOpenTasks(t, x))
	if !t.seesStep(x) || !mayChange {
		return t.outside("step", id)
	}
	return Result{Code: OK}
}

// coversChangeStep also checks the tasks that an undo or a removal would end. Even a token's own step
// can have messages beyond its patterns: a colleague's cell or a deployed method can send them.
func (s *State) coversChangeStep(t *Token, c *ChangeStep) Result {
	r, x := s.coversStep(t, c.ID), s.steps.find(c.ID)
	endsTasks := c.Change == UndoStep || c.Change == RemoveStep
	if r.Code != OK || x == nil || !endsTasks {
		return r
	}
	ownsAllTasks := t.SeesJob(x.by) && !x.shared
	if !ownsAllTasks && !s.coversOpenTasks(t, x) {
		return t.outside("all unfinished and failed tasks of step", c.ID)
	}
	return r
}

// maxCheckedFailures limits the records that coversOpenTasks reads.
const maxCheckedFailures = 1000

// coversOpenTasks reports whether a token applies to all live and failed tasks of a step. It
// could then cancel or remove each of them. The right to retry one is checked in resumeFailed.
func (s *State) coversOpenTasks(token *Token, x *stepRecord) bool {
	list := s.failedInStep(x, 0, maxCheckedFailures+1)
	if len(list) > maxCheckedFailures {
		return false
	}
	if x.live > 0 {
		list = append(list, s.live.where(func(t *TaskRecord) bool { return s.steps.of(t) == x })...)
	}
	return !slices.ContainsFunc(list, func(t *TaskRecord) bool { return token.CoversTask(t).Code != OK })
}

// seesStep reports whether a token applies to all cells of a step. nil sees all steps.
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
