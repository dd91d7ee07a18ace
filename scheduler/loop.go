package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// FilesCanGiveWay reports whether FreeFiles would remove files at a log time.
func (s *State) FilesCanGiveWay(now int64) bool {
	r := retention.Reclaimer(&s.steps, &s.retention, s.full != "", s.moment())
	r.At.Now = max(r.At.Now, now)
	return len(r.Candidates()) > 0
}

// LoopsBySpace returns the IDs of the loops that a token sees, the largest first. It compares the
// size of their files, then the size of their output, and then prefers the newer loop. With
// onlyClosed, it leaves out the loops that State.Loops lists.
//
// A loop history records the ID of its loop only from feature level 11 on. An older loop is found
// only through its files.
func (s *State) LoopsBySpace(token *record.Token, onlyClosed bool, limit int) (ids []string) {
	list := s.steps.LoopHistories.All()
	slices.SortFunc(list, func(a, b *loops.LoopHistory) int {
		return cmp.Or(cmp.Compare(b.FileBytes, a.FileBytes), cmp.Compare(b.OutputBytes, a.OutputBytes), cmp.Compare(b.Serial, a.Serial))
	})
	for _, j := range list {
		if len(ids) == limit {
			break
		}
		if isOpen := j.Until == 0; isOpen && onlyClosed {
			continue
		}
		if x := s.steps.Find(j.LoopID()); x != nil && x.Serial == j.Serial && loops.SeesStep(token, x) {
			ids = append(ids, x.ID)
		}
	}
	return ids
}

// LoopHistory returns the history of a loop, or nil if the token sees no such loop. A nil token
// sees all.
func (s *State) LoopHistory(id string, token *record.Token, q record.LoopHistoryQuery) *record.LoopHistory {
	x := s.steps.Find(id)
	if x == nil || !x.IsLoop() || !loops.SeesStep(token, x) {
		return nil
	}
	j := s.steps.LoopHistories.Find(x.Serial)
	if j == nil { // it has expired, or the level is too low
		return &record.LoopHistory{LostRound: x.Done, LacksFiles: x.Done > 0, BeginsLate: x.Done > 0}
	}
	v := &record.LoopHistory{Warnings: j.Warnings(), FileBytes: j.FileBytes, LostRound: j.LostRound}
	v.BeginsLate = j.FirstRound > 1
	if q.Output {
		j.ReadOutput(v, q)
	}
	v.Space = j.Space(q, s.Level)
	j.ReadValues(v, loops.NewValueFilter(token, x, j, &s.namespaces, s.tasks), q.Series)
	if q.Files {
		j.ReadBundles(v, q.FromBundle)
	}
	v.Warnings = slices.DeleteFunc(v.Warnings, token.HidesEntry)
	v.Output = slices.DeleteFunc(v.Output, token.HidesEntry)
	return v
}

// A loop begins a round when all parts and messages of the round before have succeeded. Nothing
// grows with the rounds: each part replaces the finished part of its namespace, and messages are
// not kept (see storeFinished). Only the loop history remembers earlier rounds (see
// loops/history.go).
//
// A loop stores no state of its own. The state follows from its counters, and loopState sums it up:
//
//	state            condition                      next event
//	between rounds   round == done                  the next round begins at once
//	creating parts   round > done, LacksParts       each log entry creates a portion of the parts
//	in a round       round > done, live > 0         the supersteps of messages run one after the other
//	failed           NeedsRepair, nothing can run   the user resumes, retries or removes the failures
//	stopped          IsStopped                      the user continues it, or it expires
//	succeeded        HasSucceeded                   its record moves to the disk
//	undone, removed  undone or ending               its tasks are removed, see step_undo.go
//
// For example, a loop with round 8 and done 7 has completed seven rounds. A stop sets stopping, but
// the loop counts as stopped only when round 8 has ended too. Within a store interval, done stays
// at the last stored round while round goes on (see loop_interval.go).

// bufferStalled buffers the messages behind those that have just failed.
func (s *State) bufferStalled(x *loops.Step) {
	for len(x.Stalled) > 0 {
		s.bufferAgain(x, active.TakeFirst(&x.Stalled))
	}
}

// advanceLoop does the work of advanceStep for a loop.
func (s *State) advanceLoop(x *loops.Step) {
	if !s.advanceStoreInterval(x) {
		return
	}
	s.bufferStalled(x)
	hasEndedSuperstep := !x.LacksParts() && x.InSuperstep[x.Superstep] == 0
	if hasEndedSuperstep && x.StoreInterval.Buffered.Count > 0 {
		x.StoreInterval.Wanted = record.ByEffect
		x.StoreInterval.Explain(record.ByEffect)
		s.steps.BeginStore(x, s.moment())
		return
	}
	isComplete := x.Live == 0 && !x.LacksParts() && !x.NeedsRepair()
	if x.Round > x.Done && isComplete {
		s.endRound(x)
	}
	if x.Round == x.Done {
		if x.HasSucceeded() || x.StopsAfterRound() || x.HasFailed() {
			return
		}
		continues, abandoned := s.gate.BetweenRounds(x, s.Order, len(s.pending.Ended.List) > 0, s.moment())
		s.cancelled = append(s.cancelled, abandoned...)
		if !continues {
			return
		}
		allocations := s.slotReservations.PrepareStoreInterval(x, s.moment())
		s.beginStoreInterval(x)
		s.slotReservations.LayOut(allocations, s.moment())
		x.BeginRound(s.moment())
		s.considerFastPath(x)
	}
	s.createParts(x)
	if x.LacksParts() || x.NeedsRepair() {
		return
	}
	if x.InSuperstep[x.Superstep] == 0 && x.Live > 0 {
		if x.StoreInterval.Phase == record.Computing && x.StoreInterval.Wanted == record.ByMessage {
			x.StoreInterval.Explain(record.ByMessage)
			s.steps.BeginStore(x, s.moment())
			return
		}
		x.Superstep = x.NextSuperstep(s.Level)
	}
	s.releaseSuperstep(x)
}

// endRound follows the success of all tasks of a round.
func (s *State) endRound(x *loops.Step) {
	s.steps.Counts.CountRound(&x.StoreInterval)
	if x.StoreInterval.Phase == record.Computing {
		s.endUncommittedRound(x)
		return
	}
	s.homeWorkers.MeasureRound(x, s.moment())
	x.StoreInterval.Shortage.CountRound()
	p := &x.StoreInterval.Pace
	p.StopClock(s.Clock, &p.Round, &p.Store) // an ordinary round stores each member too
	s.steps.StoreRounds(x, x.Round, s.moment())
	x.Agreed = x.AllHaveVoted() && x.Failed == 0 // the rounds before a failure had no such vote
}

// createParts creates a portion of the missing parts of a round.
func (s *State) createParts(x *loops.Step) {
	for x.LacksParts() && !x.Refused && s.mayDo(record.Stepping) {
		position := int(x.Created)
		part, r := s.partOf(x, position)
		// Full memory holds up only the first part of a round. A round that has begun must end,
		// because only its end frees the memory of its messages.
		beginsRound := r.Code == record.OK && position == 0 && !x.StoreInterval.IsIn(record.ReportingFastPath)
		if beginsRound && s.memoryIsFull() && s.addsToBacklog(part) {
			r = s.lackOfMemory(x.By)
		}
		if !s.steps.MayCreatePart(x, r, s.Clock) {
			return
		}
		// The parts of the last stored round stay during a store interval. If the interval is lost,
		// their results are the newest again.
		followsStoredRound := x.StoreInterval.IsOpen() && x.Round-1 <= x.Done
		if !followsStoredRound {
			s.retention.ForgetPart(x, x.Round-1, position, s.moment())
		}
		s.createPart(x, part)
		x.Created++
	}
}

// createPart creates a part, and charges it to the work budget of this log entry. It charges the
// code separately, because each part stores a copy, and the footprint of a task leaves out large
// code.
func (s *State) createPart(x *loops.Step, part *record.Submit) {
	s.entry.Spend(record.Stepping, s.createTask(part, nil, x.By))
	s.entry.Spent[record.Stepping] += uint64(len(part.Body))
}

// partOf returns the submission of a part in the current round, and checks it like a client's.
func (s *State) partOf(x *loops.Step, position int) (*record.Submit, record.Result) {
	c := x.Task.In(x.ID, x.Group[position]) // the checks would refuse the part's own ID, so it comes later
	c.Options = c.Options.Clone()
	c.Options.Needs = x.WithLevel(c.Options.Needs)
	s.SetDetached(c)
	r := s.deployments.OwnCodeAllowed(c)
	c = s.withProgram(c, nil)
	r = record.FirstRefusal(r, s.submitAllowed(c, nil, nil))
	c.ID = x.NewPartID(position)
	if !x.RunsNoCode(s.Level) {
		r = record.FirstRefusal(s.permitsWork(x.By, c), r)
	}
	c.Step = x.ID
	c.Options.Keep = cmp.Or(c.Options.Keep, record.Retention) // in that retention class it displaces no other task
	if t := s.Task(c.ID); t != nil && !t.IsPart() {
		r = record.Refuse(record.Conflict, "another task has the ID %s", c.ID)
	}
	return c, r
}

// cutGrace is the time in which a round can still end by itself after CutRound. So a double click
// on "Stop" does not cancel a short round.
const cutGrace = record.Second

// A loop keeps its round, and its namespaces keep the results of the rounds. Other work can
// separate the two. Suppose that a script declares day := 0, and runs a loop of 40 rounds with
// day++. The user stops it after round 5, and starts the script again. The loop would then end on
// day 35.
//
// So the mark of a loop follows the variables that the loop has changed:
//
//	other work has                                     the loop's command
//	overwritten some of these variables                warns, and continues
//	given all of them their content before round 1     is refused, if a setup has run again (namespaces/loop_markers.go)
//	put back the values that the loop had left         continues
//
// From the level SteeredLoops on, the mark of a running or failed loop follows only a repeated
// setup.
//
// A loop that still runs builds on a reset value at once. So the reset counts until other work
// changes the variable again, or until a command has continued the loop in spite of the warning.

// followLoops updates the marks of a namespace before a task changes it.
func (s *State) followLoops(n *record.Namespace, t *record.Task, c *record.Delta) {
	if s.Level < since.RestartedScripts || !s.steps.HasMarks() || c.Empty() {
		return
	}
	marks, hasChanged := s.steps.MarksIn(n.Name), false
	if x := s.steps.Of(t); x != nil && x.IsLoop() && x.Has(n.Name) {
		if loops.MarkOf(marks, x) == nil {
			marks, hasChanged = loops.WithMark(marks, x, x.Positions[n.Name]), true
		}
		m := loops.MarkOf(marks, x)
		isFirstChange := len(m.Variables) == 0 && !m.IsPartial && !m.KnowsSetups
		if s.Level >= since.RecordedSetups && isFirstChange {
			m.Setups = s.namespaces.FindSetups(n.Name, marks, s.tasks)
			m.KnowsSetups, hasChanged = true, true
		}
		hasChanged = markOwnChange(&s.namespaces, m, x, n, c) || hasChanged
	}
	for _, m := range marks {
		if k := t.Link(); k != nil && k.Serial == m.Serial {
			continue
		}
		x := s.steps.Steered[n.Name]
		isSteering := x != nil && x.Serial == m.Serial && m.IsSteeredBy(t, c, x.IsSteerable())
		isOwnTimer := s.Level >= since.SteeredLoops && strings.HasPrefix(t.Parent, m.ID+"/")
		if isSteering || isOwnTimer {
			continue
		}
		hasChanged = s.namespaces.MarkOtherWork(m, n, t, c, s.Order) || hasChanged
		if s.Level >= since.RecordedSetups {
			hasChanged = s.namespaces.MarkOtherVariables(m, n, t, c) || hasChanged
		}
	}
	if hasChanged {
		s.steps.PutMarks(n.Name, marks)
	}
}

// markOwnChange adds a change of the loop itself to its mark, and reports whether the mark has
// changed.
func markOwnChange(d *namespaces.Store, m *record.LoopMark, x *loops.Step, n *record.Namespace, c *record.Delta) (hasChanged bool) {
	hasChanged = m.Opened != x.Opened()
	if hasChanged { // the continued loop can read the new variables, so their next change counts
		m.Others = slices.DeleteFunc(m.Others, record.OtherVariable.IsNew)
	}
	m.Opened = x.Opened()
	add := func(key string) {
		at, isKnown := m.FindVariable(key)
		switch {
		case !strings.HasPrefix(key, record.VariablePrefix):
		case !isKnown && len(m.Variables) == record.MaxMarkedVariables:
			hasChanged = hasChanged || !m.IsPartial
			m.IsPartial = true
		case !isKnown:
			m.Variables = slices.Insert(m.Variables, at, record.MarkedVariable{Key: key, First: d.SumOfItem(n.Name, key)})
			hasChanged = true
		case m.Variables[at].Overwriter != "":
			v := &m.Variables[at]
			v.Absorbed = v.Overwriter
			v.ForgetOverwriter()
			hasChanged = true
		}
	}
	for _, key := range c.Delete {
		add(key)
	}
	for i := range c.Put {
		add(c.Put[i].Key)
	}
	return hasChanged
}

// Membership describes a namespace in the group of a running loop that orders the other work there.
type Membership struct {
	Loop        string // empty if there is no such loop
	WholeRounds bool   // AfterRounds shows the end of a round
	HidesTasks  bool   // it also shows no effect of the unfinished tasks

	isExposed bool // see GroupGate.Exposes
}

// Membership returns the role of a namespace in a running loop.
func (s *State) Membership(name string) Membership {
	x := s.steps.Steered[name]
	m := Membership{isExposed: s.gate.Exposes(name)}
	if x.IsSteerable() {
		m.Loop, m.WholeRounds = x.ID, x.ShowsWholeRounds()
		m.HidesTasks = m.WholeRounds && (!x.IsPausing() || x.Steering.Pause.IsOneChange)
	}
	return m
}

// considerFastPath lets the tasks of a round that has just begun open a fast-path run, if they can.
func (s *State) considerFastPath(x *loops.Step) {
	h := &x.StoreInterval
	mayPay := x.Round > h.Rest.Until && x.Round < x.LastOfStoreInterval()
	if s.Level < since.FastPathRounds || h.Phase != record.Computing || !mayPay {
		return
	}
	if !s.callsPassFreely(x) || !s.homeWorkers.CanUseFastPath(x, &s.access.Tokens) || x.MayLoseDirectMessageFiles(s.workers.List, s.Level) {
		return
	}
	s.Order++
	h.FastPath = record.FastPath{Phase: record.OpeningFastPath, Number: s.Order, First: x.Round}
}

// callsPassFreely reports whether the farm would accept and start each call of a loop as a task.
func (s *State) callsPassFreely(x *loops.Step) bool {
	for _, isPart := range []bool{true, false} {
		call := x.Task.In(x.ID, x.Group[0])
		call.Options = x.CallOptions(isPart)
		if s.placement.Queue(call.Options.QueueName()).Restricts(call.Options.Key) || s.permitsWork(x.By, call).Code != record.OK {
			return false
		}
	}
	return s.assignsTasks()
}
