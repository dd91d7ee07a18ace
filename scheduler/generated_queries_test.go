package scheduler_test

import (
	"math"
	"reflect"
	"slices"

	"farm/internal/chunk"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

// look is a user who asks every node about everything. No query may panic, and the answer of a
// replica must not depend on its restart.
func (h *history) look() bool {
	h.nextEntry()
	token := h.s.Token(h.actor)
	var views []map[string]any
	for _, r := range h.replicas {
		r.state.Settle() // some queries read the records
		views = append(views, h.queryAll(r.state, token))
	}
	for name, answer := range views[0] {
		a, b := describeValue(reflect.ValueOf(answer)), describeValue(reflect.ValueOf(views[len(views)-1][name]))
		if a != b {
			h.abort(diverged, "%s is %s, and after a restart %s", name, a, b)
		}
	}
	return true
}

// queryAll returns answers by the name of their question. The token can be nil.
func (h *history) queryAll(s *State, token *Token) map[string]any {
	answers := map[string]any{}
	note := func(name string, values ...any) { answers[name] = values }

	chunks := map[chunk.Hash]bool{}
	for _, text := range chunkTexts {
		chunks[UploadOf(text).Hash] = true
	}
	note("the farm", s.Counts(), s.RestoredFrom(), s.LastBackup(), s.NextSchedule(), s.Room(DefaultQueue, "n0"), s.FileSpace().Room())
	note("the limits", s.LimitUsages(), s.LimitUsagesSeenBy(token), s.RealRetention(s.Clock), s.ExpiredFailures(s.Clock))
	note("the queues", s.Queues(), s.QueueCounts(), s.Queue("q"))
	note("the audit log", s.AuditEvents(0, 20))
	note("the users of chunks", pair(s.ChunkUsers(chunks, "")))
	note("the names", len(s.Namespaces("", math.MaxInt)), len(s.Jobs("", math.MaxInt)))
	for _, name := range allNamespaces {
		due, failed := s.MessagesTo(name, 9)
		note("namespace "+name, due, idsOf(failed), s.History(name), s.ChangedItems(name, 9), idsOf(s.Timers(name)),
			pair(s.OpenRequests(name, func(*Task) bool { return true })), s.TaskWithPrefix(name, "t") != nil)
	}
	for _, id := range slices.Concat(plainStepIDs, loopIDs) {
		live, failed, expired := s.MessagesFrom(id+"-0", 9)
		note("step "+id, live, idsOf(failed), expired, s.LoopWaitsFor(id, token), s.StepDetails(id, token) != nil)
	}
	for _, w := range s.Workers() {
		var crowded []string // a node may choose any call of such a deployment
		for _, t := range w.SlotHolders(s.Clock) {
			crowded = append(crowded, t.Deployment().Pattern)
		}
		slices.Sort(crowded)
		note("worker "+w.ID, crowded, w.LoneTask(), s.QuarantinedFor(w), s.Awaited(w), w.Booked().String())
		if d := s.DeploymentOf("o1"); d != nil {
			note("reads on "+w.ID, s.TakesRead(w, d, "o1"))
		}
	}
	tasks := s.Live("", "", math.MaxInt)
	reasons := s.WaitReasons()
	for _, t := range tasks {
		if t.State == Queued {
			note("the reason of task "+t.ID, reasons.Of(t))
		}
	}
	for _, t := range append(tasks, s.Finished("", "", 10)...) {
		note("task "+t.ID, s.WaitsFor(t), t.QueuedIn(), t.ReadCauses(), t.ReadEarlier(), t.StoredBytes(), t.Requester(), s.RunAt(t),
			pair(s.CheckpointsOf(t.ID)), t.DuplicateSubtasks(), t.State == Running && s.MessageWithOtherProgram(t) != "", s.Superseded(t), t.FailedBeside(),
			token != nil && s.FeedsHandlerOf(token, t.ID), s.AwaitsConsent(t, s.Clock), s.LendingAllowed(h.actor, &Retry{ID: t.ID}))
	}
	return answers
}

func pair(a, b any) []any { return []any{a, b} }
