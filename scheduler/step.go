package scheduler

import (
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// advanceStep does the work that events have made possible for an open step.
func (s *State) advanceStep(x *loops.Step) {
	if !s.steps.IsOpen(x) {
		return
	}
	defer s.homeWorkers.CountFastPathMembers(x)
	if x.StoreInterval.Phase == loops.Lost {
		s.revokeStoreInterval(x)
	}
	if s.pause.on && !x.Ending {
		s.putOffStep(x)
		return
	}
	if isDue := x.Wake != 0 && x.Wake <= s.Clock; isDue && s.mayDo(record.Stepping) {
		x.CheckAllGates() // an event has come before WakeDue, and takes its place
	}
	if x.IsIdle() && x.Active+record.ClientGracePeriod <= s.Clock {
		x.Seal()
	}
	if x.StoreInterval.Phase == loops.Discarding {
		s.dropStoreInterval(x)
	}
	switch {
	case x.StoreInterval.Phase == loops.Discarding:
	case x.Ending:
		s.slotReservations.ReleaseIfHalted(x, s.moment()) // afterwards a removed loop would look like a running one
		s.endTasksOf(x)
	case x.Undone:
	case x.IsLoop():
		s.resumeTasks(x)
		s.advanceLoop(x)
		if s.cutter.AdvanceCut(x, s.moment()) {
			s.cancelTasksOf(x)
		}
	default:
		s.resumeTasks(x)
		s.releaseBehindParts(x)
	}
	x.Gates, x.Stalled = nil, nil
	s.gate.Review(x, s.mayDo(record.Stepping), s.moment())
	s.slotReservations.ReleaseIfHalted(x, s.moment())
	switch {
	case !s.steps.IsOpen(x): // it was removed
	case x.IsOver(s.Clock):
		s.receipts.SaveRounds(x)
		x.ReleaseCode(&s.blobs, s.Clock)
		s.steps.Close(x, s.Clock)
	case !s.mayDo(record.Stepping), x.StoreInterval.Phase == loops.Committing:
		s.steps.SetWake(x, max(s.Clock, 1))
	default:
		s.steps.SetWake(x, x.NextTimeout(s.Clock))
	}
}

// linkToStep gives a new task its step, if it has one. parent can be nil.
func (s *State) linkToStep(t *record.Task, c *record.Submit, parent *record.Task) {
	switch {
	case parent == nil && c.Step != "" && !c.Scheduled:
		s.steps.LinkPart(t, c, s.Order+1, s.moment())
	case parent.Link() != nil && t.Origin() != "":
		x := s.steps.StepOf(parent)
		t.Options.Step = x.LinkFrom(parent, s.Order+1)
		t.RecordSending(parent.Namespace, !x.CanRestore(parent), s.Level)
		if x.IsLoop() {
			x.LendOptions(t, s.Level)
			x.FollowMessage(t, s.Level)
			s.homeWorkers.StoreBeforePausedMessage(x, t, s.Level)
			x.CountFastPathSupersteps(t, parent)
			s.deferredTasks.KeepOrderOfSending(t)
		}
	case parent != nil && parent.Link() == nil && s.Level >= since.RecordedSteps:
		mayBePart := parent.Parent == "" && parent.Namespace != ""
		isForOthers := t.Namespace != "" && t.Namespace != parent.Namespace
		if mayBePart && isForOthers && !t.StartsLate() {
			parent.EnsureOptions().SentUnordered = true
		}
	}
}

// linkReply makes a waiting reply a message of its request's open step. reply can be nil.
func (s *State) linkReply(reply, request *record.Task) {
	x := s.steps.StepOf(request)
	if x == nil || reply == nil || reply.Link() != nil {
		return
	}
	s.Order++
	reply.Options.Step = x.LinkFrom(request, s.Order)
	reply.RecordSending(request.Namespace, x.SenderStays(request, s.tasks), s.Level) // the asking object wants it
	s.steps.CountLive(reply, 1)
	if x.IsLoop() {
		s.changeDemand(reply, func() { x.LendOptions(reply, s.Level) })
	}
	s.touch(reply)
}

// changeDemand lets a function change the needs and resources of a task that waits for others.
func (s *State) changeDemand(t *record.Task, change func()) {
	s.namespaces.CountAwaiting(t, -1)
	s.placement.SetAvoided(&t.Placing, nil) // see placement.SetRequirement
	change()
	t.UpdateRequirement(s.placement)
	s.updateBars(t)
	if s.Level >= since.RevisedShares { // a replica that loads the task derives its share from the new demand
		s.updateSide(t)
	}
	s.namespaces.CountAwaiting(t, 1)
}

// leaveStep counts a task that has just become final.
func (s *State) leaveStep(t *record.Task) {
	x, k := s.steps.StepOf(t), t.Link()
	if x == nil {
		return
	}
	s.steps.LeaveStep(x, t, s.moment())
	position, inGroup := x.Positions[t.Namespace]
	switch {
	case k.Void:
	case k.Dismissed:
		t.Options.Step = nil
	case t.StallsLoop():
		x.Failed++
		x.Stalled = append(x.Stalled, t.Namespace)
	case t.IsSpentMessage():
		t.Options.Keep = record.MinKeep
	case x.IsLoop() || !inGroup || t.State != record.Succeeded:
	case t.IsPart():
		x.Members[position] |= loops.PartSucceeded
	default:
		t.MarkCreatedFiles(s.Level)
		x.MarkIfOvertaken(position, t, s.tasks)
	}
}
