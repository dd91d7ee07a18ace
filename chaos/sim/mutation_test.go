package sim_test

import (
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"farm/chaos/sim"
	"farm/internal/dev/mutate"
)

var allMutations = flag.Bool("mutations", false, "test all mutations, not only those marked quick")

// mutation is a deliberate fault in farm. It replaces text in source files. The simulation
// must find the fault with one of the expected checks.
type mutation struct {
	name   string
	quick  bool // runs without the flag -mutations
	edits  []edit
	checks []string // names of the checks that may find it
	begin  string   // seed of the first history, or name of a transcript in testdata
}

type edit mutate.Edit

// These words precede the seed in mutation.begin, and choose the kind of the histories.
const (
	objectSeeds = "objects "
	stepSeeds   = "steps "
)

// mutations contains all faults. The tests run only those marked quick, unless -mutations is
// set.
var mutations = []mutation{
	{"farm accepts the report of a replaced attempt", true, []edit{{"scheduler/task_attempt.go",
		`t.State != Running || t.Attempt != c.Attempt || t.Worker != c.Worker || t.Incarnation != c.Incarnation {`,
		`t.State != Running {`}}, []string{"fence"}, "1"},
	{"farm accepts a report that is based on an old version", false, []edit{{"scheduler/task_attempt.go",
		`(n.tasks[0] != t || n.Epoch != c.Epoch || n.Version != c.BaseVersion)`,
		`n.tasks[0] != t`}}, []string{"fence"}, "20"},
	{"both attempts commit when they finish at once", false, []edit{{"scheduler/task_attempt.go",
		`	t := s.tasks.byID[c.Task]
	if t.SecondAttempt() != nil {`,
		`	t := s.tasks.byID[c.Task]
	if x := s.Task(c.Task); t == nil && x != nil && x.race().highest > 0 {
		return Result{Code: OK}
	}
	if t.SecondAttempt() != nil {`}}, []string{"fence"}, "second-attempts.txt"},
	{"the slower attempt is not stopped", false, []edit{{"scheduler/task_second.go",
		`	s.emit(Effect{Kind: kind,`,
		`	_ = (Effect{Kind: kind,`}}, []string{"second"}, "second-attempts.txt"},
	{"a new leader has lost the second attempt", false, []edit{{"scheduler/task_second.go",
		`	if a := x.second; a != nil {`,
		`	if a := x.second; false {`}}, []string{"replicas"}, "second-attempts.txt"},
	{"the loss of one of two workers queues the task", false, []edit{{"scheduler/task_second.go",
		`if s.hasRival(a) && !kept[a] {`,
		`if s.hasRival(a) && !kept[a] && a != s.tasks.byID[a.ID] {`}}, []string{"second"}, "second-attempts.txt"},
	{"the failure of one of two attempts counts", false, []edit{{"scheduler/task_second.go",
		`return t.race().hasFailed`,
		`return true`}}, []string{"second"}, "second-attempts.txt"},
	{"a later attempt gets the number of the second one", false, []edit{{"scheduler/task_second.go",
		`max(t.Attempt, t.race().highest) + 1`,
		`t.Attempt + 1`}}, []string{"fence"}, "second-attempts.txt"},
	{"a cancelled job keeps its second attempts", false, []edit{{"scheduler/task_attempt.go",
		`	s.revokeSecond(t, "")
`,
		``}}, []string{"second"}, "second-attempts.txt"},
	{"jobs prepare second attempts beside old nodes", false, []edit{{"scheduler/job.go",
		`s.Level >= Speculation`,
		`true`}}, []string{"second"}, "second-attempts.txt"},
	{"the leader never sends a second attempt", false, []edit{{"replica/leases/leases.go",
		`e.Task.LiveAttempt(e.Attempt); t != nil`,
		`e.Task.LiveAttempt(e.Attempt); t == e.Task`}}, []string{"live"}, "second-attempts.txt"},
	{"a second attempt ignores the limit of its job", false, []edit{{"scheduler/job_speculation.go",
		` || !t.placing.BelowLimits(now)`,
		``}}, []string{"limit"}, "second-attempts.txt"},
	{"a second attempt does not give way", false, []edit{{"scheduler/job_speculation.go",
		`if s.mustGiveWay(t, s.Clock) {`,
		`if t == nil {`}}, []string{"second"}, "second-attempts.txt"},
	{"a second attempt runs beside the first one", false, []edit{{"scheduler/task_second.go",
		`w.ID != t.Worker && `,
		``}}, []string{"second"}, "second-attempts.txt"},
	{"the attempt that is behind replaces the checkpoint", false, []edit{{"scheduler/checkpoint.go",
		`lead > 0 {`,
		`lead > CheckpointBurst {`}}, []string{"progress"}, "second-attempts.txt"},
	{"a signal uses a retry", false, []edit{{"scheduler/task_attempt.go",
		`case Unfit, Disturbed:`,
		`case Unfit:`}}, []string{"fault"}, "sick-workers.txt"},
	{"the first unfit worker fails a task", false, []edit{{"scheduler/task_fault.go",
		`!t.Cancelling && !s.hasFitWorker(t)`,
		`!t.Cancelling`}}, []string{"fault"}, "sick-workers.txt"},
	{"a task that no worker can start never fails", false, []edit{{"scheduler/task_fault.go",
		`!t.Cancelling && !s.hasFitWorker(t)`,
		`false`}}, []string{"fault"}, "sick-workers.txt"},
	{"a retry does not wait for a healthy worker", false, []edit{{"scheduler/task_assign.go",
		`case s.health.hold(t, w):`,
		`case false:`}}, []string{"avoid"}, "sick-workers.txt"},
	{"a retry does not prefer another worker", false, []edit{{"scheduler/task_assign.go",
		`, Unwanted: t.setbacks().workers()`,
		``}}, []string{"avoid"}, "sick-workers.txt"},
	{"no worker is set aside", false, []edit{{"scheduler/worker_health.go",
		`if differs && !d.aside {`,
		`if false {`}}, []string{"aside"}, "sick-workers.txt"},
	{"failures alone set a worker aside", false, []edit{{"scheduler/worker_health.go",
		`case d.pause > 0 && !d.aside:`,
		`case !d.aside:`}}, []string{"aside"}, "sick-workers.txt"},
	{"a worker that is set aside gets new tasks", false, []edit{{"scheduler/task_fault.go",
		`rules = append(rules, placement.Avoid{Mark: work.mark(asideMark)})`,
		``}}, []string{"aside"}, "sick-workers.txt"},
	{"a worker is never tried again", false, []edit{{"scheduler/apply.go",
		`s.health.review(s.workers.list, s.Clock)`,
		``}}, []string{"aside"}, "sick-workers.txt"},
	{"no worker cools down", false, []edit{{"scheduler/worker_streak.go",
		`h.beginCooldown(x, firstCooldown, s.Clock)`,
		``}}, []string{"cooldown"}, "resting-worker.txt"},
	{"one failure lets a worker cool down", false, []edit{{"scheduler/worker_streak.go",
		`x.failures > x.tolerated()`,
		`x.failures > 0`}}, []string{"cooldown"}, "resting-worker.txt"},
	{"a worker cools down although none does better", false, []edit{{"scheduler/worker_streak.go",
		`case !s.hasBetterWorker(j, t):`,
		`case false:`}}, []string{"cooldown"}, "resting-worker.txt"},
	{"a cooling worker gets new tasks", false, []edit{{"scheduler/task_fault.go",
		`work.mark(cooldownMark)`,
		`work.mark(asideMark)`}}, []string{"cooldown"}, "resting-worker.txt"},
	{"a probe fills all slots", false, []edit{{"scheduler/task_life.go",
		`s.health.recordProbe(t, w, s.Clock)`,
		``}}, []string{"cooldown"}, "resting-worker.txt"},
	{"a worker without results gets tasks in advance", false, []edit{{"scheduler/task_assign.go",
		`case s.jobs.isUntriedAdvance(t, w.Owner.(*Worker), s.Level),`,
		`case`}}, []string{"cooldown"}, "resting-worker.txt"},
	{"a restart forgets which workers cool down", false, []edit{{"scheduler/worker_health_record.go",
		`h.streaks[w] = append(h.streaks[w], x)`,
		``}}, []string{"replicas"}, "resting-worker.txt"},
	{"a restart forgets which workers fail", false, []edit{{"scheduler/worker_health_record.go",
		`d.reviewAt != 0)
	}
	h.mark(w)
`,
		`d.reviewAt != 0)
	}
`}}, []string{"replicas"}, "sick-workers.txt"},
	{"a worker is overbooked", false, []edit{{"scheduler/internal/placement/booking.go",
		`	if by > 0 {`,
		`	if r = nothing; by > 0 {`}}, []string{"book"}, "1"},
	{"work in advance overbooks a worker", false, []edit{{"scheduler/internal/placement/worker.go",
		`w.requirements > 0 || w.reserved != nil`,
		`w.reserved != nil`}}, []string{"book"}, "1"},
	{"a task follows one with a requirement in its slot", false, []edit{{"scheduler/task_assign.go",
		`before.Requirements() == nil && `,
		``}}, []string{"book"}, "16"},
	{"a task gets a worker that ends too soon", false, []edit{{"scheduler/worker_offer.go",
		`placement.Offer(o))`,
		`placement.Offer{Amounts: o.Amounts})`}, {"scheduler/worker_list.go",
		`placement.Offer(w.Offer))`,
		`placement.Offer{Amounts: w.Offer.Amounts})`}}, []string{"lifetime"}, "18"},
	{"a large requirement reserves no worker", false, []edit{{"scheduler/internal/placement/reserve.go",
		`const maxReservations = 8`,
		`const maxReservations = 0`}}, []string{"starve"}, "reserved-worker.txt"},
	{"a large requirement reserves the worker that is empty last", false, []edit{{"scheduler/worker_offer.go",
		`	busy.All = max(busy.All, end)`,
		`	busy.All = min(busy.All, -end)`}}, []string{"starve"}, "reserved-worker.txt"},
	{"the offer of a worker that registered at a lower level stays unknown", false, []edit{{"replica/leases/offer.go",
		`	if o.Check() != nil || `,
		`	if o.Check() == nil || `}}, []string{"live"}, "offer-before-its-level.txt"},
	{"a replaced attempt saves a checkpoint", false, []edit{{"scheduler/checkpoint.go",
		`!t.LiveAttempt(a.Attempt).runsOn(a.Worker, a.Incarnation):`,
		`t == nil:`}}, []string{"progress"}, "1"},
	{"an older checkpoint replaces a newer one", false, []edit{{"scheduler/checkpoint.go",
		`c.Number <= last.number:`,
		`c.Number == last.number:`}}, []string{"progress"}, "1"},
	{"a checkpoint is loaded after a change of its namespaces", false, []edit{{"scheduler/checkpoint.go",
		` && x.basis == basis {`,
		` && (x.basis == basis || true) {`}}, []string{"progress"}, "1"},
	{"a checkpoint outlives the success of its task", false, []edit{{"scheduler/retention.go",
		`if t.State == Succeeded {`,
		`if false {`}}, []string{"progress"}, "1"},
	{"a checkpoint is acknowledged before it is stored", false, []edit{{"replica/leases/checkpoint.go",
		`r.Code != scheduler.OK {`,
		`r.Code != scheduler.OK || q.Number%4 == 0 {`}}, []string{"progress"}, "1"},
	{"an attempt does not learn of its checkpoint", false, []edit{{"scheduler/checkpoint.go",
		`byTask[task]) > 0 }`,
		`byTask[task]) > 1 }`}}, []string{"progress"}, "1"},
	{"a finished task can be submitted again", false, []edit{{"scheduler/task_submit.go",
		`if t := existing; t != nil {`,
		`if t := existing; t != nil && !t.State.Final() {`}}, []string{"durable", "once"}, "1"},
	{"a change is applied twice", false, []edit{{"scheduler/task_attempt.go",
		`		s.keepChanges(n, t, c)`,
		`		s.keepChanges(n, t, c)
		s.keepChanges(n, t, c)`}}, []string{"once"}, "1"},
	{"tasks of a lost worker are enqueued in map order", true, []edit{{"scheduler/query.go",
		`	slices.SortFunc(out, func(a, b *TaskRecord) int { return cmp.Compare(a.seq, b.seq) })`,
		``}}, []string{"replicas", "once", "blame"}, "15"},
	{"a waiting task loses an attempt with its worker", true, []edit{{"scheduler/worker.go",
		`guess && taken[o] <= w.place.SlotsIn(o)`,
		`taken[o] > 0`}}, []string{"blame"}, "1"},
	{"a task that may kill its workers does not run alone", false, []edit{{"scheduler/worker_suspect.go",
		`(t.Losses >= t.aloneFrom() ||`,
		`(t.Losses >= 1e6 ||`}}, []string{"blame"}, "1"},
	{"an attempt counts as started because of an earlier one", false, []edit{{"scheduler/worker.go",
		`		named[a] = true`,
		`		named[AttemptRef{a.Task, 0}] = true`}, {"scheduler/worker.go",
		`named[AttemptRef{t.ID, t.Attempt}]`,
		`named[AttemptRef{t.ID, 0}]`}}, []string{"blame"}, "retry-not-begun.txt"},
	{"a task that kills its workers is never parked", false, []edit{{"scheduler/worker.go",
		`if t.settleLoss(tasks) {`,
		`if t.settleLoss(tasks) && t.Losses > 1e6 {`}}, []string{"blame", "live"}, "1"},
	{"log time runs backwards", false, []edit{{"scheduler/apply.go",
		`s.Clock = max(s.Clock, now)`,
		`s.Clock = now`}, {"replica/logtime/logtime.go",
		`if c.calendar && c.certain {`,
		`if c.running = false; false {`}}, []string{"clock"}, "1"},
	{"a delayed task starts early", false, []edit{{"scheduler/task_delay.go",
		`t.NotBefore <= s.Clock;`,
		`t.NotBefore <= s.Clock+second;`}}, []string{"delay"}, "1"},
	{"a delayed task is lost", false, []edit{{"scheduler/task_delay.go",
		`		s.arrive(t)
`,
		``}}, []string{"live"}, "6"},
	{"the calendar time is never corrected", false, []edit{{"replica/logtime/logtime.go",
		`	case low > Tolerance:`,
		`	case true:
		return 0
	case low > Tolerance:`}}, []string{"live"}, "1"},
	{"a schedule repeats a time after a correction of the calendar time", false, []edit{{"scheduler/schedule.go",
		`c.Next > x.Last && s.Level >= Calendar`,
		`s.Level >= Calendar`}, {"chaos/sim/calendar.go", `max(n.today(), x.Last)`, `n.today()`}}, []string{"tick"}, "18"},
	{"farm ignores deadlines", false, []edit{{"scheduler/apply.go",
		`	s.failOverdue()
`,
		``}}, []string{"deadline"}, "1"},
	{"a retry ignores its backoff", false, []edit{{"scheduler/task_backoff.go",
		`	wait := t.backoff()`,
		`	wait := -t.backoff()`}}, []string{"delay"}, "1"},
	{"a task starts after its first dependency", false, []edit{{"scheduler/task_dependency.go",
		`o.AfterWhen == AllFinished && live == 0,`,
		`o.AfterWhen == AllFinished && live < all,`}}, []string{"after"}, "1"},
	{"a task never starts after its dependencies", false, []edit{{"scheduler/task_dependency.go",
		`		switch o.evaluate() {
		case conditionHolds:
			s.stopWaiting(t)`,
		`		switch o.evaluate() {
		case conditionHolds:
			continue
			s.stopWaiting(t)`}}, []string{"live", "replicas"}, "1"},
	{"a slot does not become free", true, []edit{{"scheduler/task_life.go",
		`shared = n.running > 0`,
		`shared = true`}}, []string{"slots"}, "1"},
	{"the result of a retried task is not folded", false, []edit{{"scheduler/job.go",
		`	case j.Fold == "":`,
		`	case j.Fold == "" || t.Attempt > 1:`}}, []string{"job"}, "1"},
	{"a retry folds a result that is already folded", false, []edit{{"scheduler/job_retry.go",
		`	if replaced.Owed {`,
		`	if replaced.Owed || j.Fold != "" && t.FoldOf == "" {`}}, []string{"job", "once"}, "1"},
	{"a replaced task can be retried again", false, []edit{{"scheduler/job_retry.go",
		`	s.unfinished.remove(j.ID, t.Order)
	switch {`,
		`	switch {`}}, []string{"job", "once"}, "1"},
	{"the newest task of a namespace runs first", false, []edit{{"scheduler/task_life.go",
		`		s.joinLine(n, t)`,
		`		if len(n.tasks) > 0 && n.running == 0 {
			s.delayed.remove(n.tasks[0])
			s.placement.Dequeue(&n.tasks[0].placing)
		}
		n.tasks = append(n.tasks[:n.running:n.running], append([]*TaskRecord{t}, n.tasks[n.running:]...)...)
		s.namespaces.countLine(n)`}}, []string{"order", "line", "replicas"}, "1"},
	{"the state file contains a wrong index", true, []edit{{"fsm/flush.go",
		`	return m.generation - 1, m.pos, pageBytes
}`,
		`	p = m.pos
	p.Applied++
	return m.generation - 1, p, pageBytes
}`}}, []string{"replicas", "once", "disk", "durable"}, "1"},
	{"a changed record is not written to disk", false, []edit{{"fsm/store.go",
		`		for _, r := range records {`,
		`		for _, r := range records[:max(len(records)-1, 0)] {`}}, []string{"replicas", "disk", "durable", "once"}, "1"},
	{"entries are applied again after a restart", false, []edit{{"fsm/apply.go",
		`		if l.Index <= m.reached.Load() {
			continue
		}`,
		``}}, []string{"replicas"}, "1"},
	{"the log is deleted before the state is on disk", false, []edit{{"fsm/snapshots.go",
		`	if err := s.m.flushes.wait(context.Background(), s.generation); err != nil {
		return err
	}
	failpoint.Here("snapshot.write")`,
		`	_ = context.Background
	failpoint.Here("snapshot.write")`}, {"fsm/snapshots.go",
		`	return m.flush(context.Background())
}

func (p *position) applyClaim`,
		`	return nil
}

func (p *position) applyClaim`}}, []string{"disk"}, "38"},
	{"a worker does not learn of removed items", false, []edit{{"replica/leases/leases.go",
		` && have >= n.Cleared`,
		``}}, []string{"once"}, "10"},
	{"a new leader does not send earlier assignments", false, []edit{{"replica/leases/leases.go",
		`			x.assign(s, t)
			continue`,
		`			continue`}}, []string{"live"}, "1"},
	{"a cancelled task that is assigned again is not stopped", false, []edit{{"replica/leases/leases.go",
		`if t.Cancelling { // it was revoked`,
		`if false { // it was revoked`}}, []string{"stop"}, "cancelled-behind-another.txt"},
	{"a cancelled task that is revoked waits for a worker", false, []edit{{"scheduler/task_attempt.go",
		`t.Cancelling && s.Level >= revokedCancellations`,
		`false`}}, []string{"stop"}, "cancelled-behind-another.txt"},
	{"a new leader does not stop cancelled tasks", false, []edit{{"replica/leases/leases.go",
		`only just sent
		if t.Cancelling {`,
		`only just sent
		if false {`}}, []string{"stop"}, "1"},
	{"a new leader does not void old attempts", false, []edit{{"replica/leases/leases.go",
		`x.revoke(a.Task, a.Number, "")`,
		`_ = a`}}, []string{"stop"}, "16"},
	{"an assigned attempt counts as started", false, []edit{{"replica/leases/leases.go",
		`			continue
		}
		x.assigned[t.ID] = t.Attempt`,
		`			continue
		}
		x.assigned[t.ID] = t.Attempt
		x.began[t.ID] = t.Attempt`}}, []string{"blame"}, "held-not-begun.txt"},
	{"farm accepts the submissions of a refused report", true, []edit{{"scheduler/task_attempt.go",
		`	n := s.namespaces.get(t.Home())
	if n != nil && (n.tasks[0] != t`,
		`	for _, x := range c.Submits {
		if s.Task(x.ID) == nil {
			s.createTask(x, t, t.By)
		}
	}
	n := s.namespaces.get(t.Home())
	if n != nil && (n.tasks[0] != t`}}, []string{"once", "durable", "unique"}, "1"},
	{"farm accepts the submissions of a failed attempt", false, []edit{{"scheduler/task_attempt.go",
		`	default:
		t.Failures++
		f := decodeFailure(c.Cause)`,
		`	default:
		for _, x := range c.Submits {
			if s.Task(x.ID) == nil {
				s.createTask(x, t, t.By)
			}
		}
		t.Failures++
		f := decodeFailure(c.Cause)`}}, []string{"once", "durable"}, "1"},
	{"two submissions with the same ID run twice", false, []edit{{"scheduler/task_children.go",
		`holder, isChosen := s.Task(c.ID),`,
		`holder, isChosen := s.tasks.byID[c.ID],`}}, []string{"once", "durable"}, "1"},
	{"the submissions of a task are lost", false, []edit{{"scheduler/task_attempt.go",
		`			s.createTask(child, t, t.subtaskToken())`,
		`			_ = child`}}, []string{"once"}, "1"},
	{"submitted tasks ignore their dependencies", false, []edit{{"scheduler/task_children.go",
		`			take = append(take, c)`,
		`			x := *c
			if c.Options != nil {
				x.Options = c.Options.clone()
				x.Options.After, x.Options.AfterWhen = nil, 0
			}
			take = append(take, &x)`}}, []string{"after", "order"}, "1"},
	{"a worker does not learn that its success became a failure", false, []edit{{"replica/leases/leases.go",
		`		ref.Version = e.Version + 1`,
		``}}, []string{"once", "order"}, "refused-success.txt"},
	{"a rate forgets earlier starts", false, []edit{{"scheduler/internal/placement/limiter.go",
		`l.next = max(l.next, p.now) + b.Rate.Interval()`,
		`l.next = p.now`}}, []string{"limit"}, "1"},
	{"a paused queue continues", false, []edit{{"scheduler/internal/placement/limiter.go",
		`case l.paused():`,
		`case l.paused() && l.running == 0:`}}, []string{"limit"}, "1"},
	{"a queue exceeds its limit by one", false, []edit{{"scheduler/internal/placement/limiter.go",
		`l.running+coming >= int(b.Concurrency):`,
		`l.running+coming > int(b.Concurrency):`}}, []string{"limit"}, "1"},
	{"new tasks ignore the limit of their job", false, []edit{{"scheduler/task_assign.go",
		`JobLimit: j.limitOf(t), `,
		``}}, []string{"limit"}, "1"},
	{"a queue does not continue when its rate permits it", false, []edit{{"scheduler/internal/placement/limiter.go",
		`	if until > 0 && l.waiting > 0 {`,
		`	if until > 0 && l.waiting > 1 {`}}, []string{"live"}, "1"},
	{"a retry releases the unique key", false, []edit{{"scheduler/task_unique.go",
		`begun && u.While != WhileQueued {`,
		`begun && u.While != WhileQueued && t.Attempt < 2 {`}}, []string{"unique"}, "1"},
	{"a postponed task returns early", false, []edit{{"scheduler/task_attempt.go",
		`	t.NotBefore = s.Clock + wait
	if t.NotBefore > s.due() {`,
		`	t.NotBefore = s.Clock + wait/2
	if t.NotBefore > s.due() {`}}, []string{"delay"}, "1"},
	{"a postponed task counts as failed", false, []edit{{"scheduler/task_attempt.go",
		`		s.snooze(t, c.Wait)`,
		`		t.Failures++
		s.snooze(t, c.Wait)`}}, []string{"snooze"}, "1"},
	{"a draining worker receives tasks", false, []edit{{"scheduler/internal/placement/worker.go",
		`return !w.capacity.Drain && !w.Exclusive`,
		`return !w.Exclusive`}}, []string{"drain"}, "1"},
	{"a worker cannot reduce its slots", false, []edit{{"scheduler/worker_list.go",
		`	w.Slots = c.Slots
	l.changed(w)`,
		`	w.Slots = max(w.Slots, c.Slots)
	l.changed(w)`}}, []string{"slots"}, "1"},
	{"farm ignores the labels of workers", false, []edit{{"scheduler/internal/placement/worker.go",
		`if _, has := slices.BinarySearch(w.Has, n); !has && !w.maySee(n) && !w.servesAllocation(n) {`,
		`if _, has := slices.BinarySearch(w.Has, n); !has && !w.maySee(n) && !w.servesAllocation(n) && n[:min(len(n), 6)] != "label:" {`}}, []string{"labels"}, "16"},
	{"a retried task keeps its number of failures", false, []edit{{"scheduler/task_retry.go",
		`	t.Failures, t.Losses, t.Cancelling, t.Outcome, t.Finished = 0, 0, false, nil, 0`,
		`	t.Losses, t.Cancelling, t.Outcome, t.Finished = 0, false, nil, 0`}}, []string{"retry"}, "1"},
	{"a timer loses its next step to its own key", false, []edit{{"scheduler/task_children.go",
		`case s.passesKey(t, c):`,
		`case false:`}}, []string{"once"}, "timer-with-a-key.txt"},
	{"keys pass on beside old nodes", false, []edit{{"scheduler/task_duplicates.go",
		`s.Level < passedKeys || own == nil`,
		`own == nil`}}, []string{"unique"}, "timer-with-a-key.txt"},
	{"a pause leaves reserved places in their lines", false, []edit{{"scheduler/task_rules.go",
		`return t.Options.queue() == c.Name`,
		`return c.Name == ""`}}, []string{"held"}, "held-transactions.txt"},
	{"a claim does not count for the limit of its queue", false, []edit{{"scheduler/internal/placement/limiter.go",
		`l.kept+l.claimed`,
		`l.kept`}}, []string{"limit"}, "held-transactions.txt"},
	{"a handler starts without returning to its lines", false, []edit{{"scheduler/task_assign.go",
		`case t.standing() == aside:`,
		`case false:`}}, []string{"line"}, "held-transactions.txt"},
	{"a retried task does not take its unique key", false, []edit{{"scheduler/task_retry.go",
		`	s.uniqueKeys.holdAgain(t, s.Clock, s.Level)
`,
		``}}, []string{"unique"}, "150"},
	{"a job does not wait for a retried task", false, []edit{{"scheduler/task_retry.go",
		`		j.Failed--
`,
		``}}, []string{"job"}, "1"},
	{"a finished task does not keep its large result", false, []edit{{"scheduler/task_life.go",
		`	s.blobs.chunks.pin(t.LargeResult)
`,
		``}, {"scheduler/retention.go",
		`	r.blobs.chunks.unpin(t.LargeResult)
`,
		``}}, []string{"chunks"}, "1"},
	{"the large result of a removed task is never deleted", false, []edit{{"scheduler/retention.go",
		`	r.blobs.chunks.unpin(t.LargeResult)
`,
		``}}, []string{"chunks"}, "15"},
	{"a worker does not repeat its reports to a new leader", false, []edit{{"internal/run/agent/attempts/tracker.go",
		`		a.sent = false`,
		`		a.sent = a.sent && a.State == Reported`}}, []string{"live"}, "1"},
	{"a worker keeps the changes of a refused attempt", false, []edit{{"internal/run/agent/attempts/namespace.go",
		`			ns.apply(*a.undo)
`,
		``}}, []string{"once", "order"}, "1"},
	{"the leader forgets started attempts", false, []edit{{"replica/leases/leases.go",
		`	x.recordBegun(m.Began)
`,
		``}}, []string{"blame", "live"}, "1"},
	{"farm waits for no attempt", false, []edit{{"replica/leases/patience.go",
		`wait = min(age, limitOf(w))`,
		`wait = min(age, 0)`}}, []string{"patience"}, "26"},
	{"farm waits for young attempts", false, []edit{{"replica/leases/patience.go",
		`wait = min(age, limitOf(w))`,
		`wait = min(age+time.Minute, limitOf(w))`}}, []string{"patience"}, "1"},
	{"farm waits beyond the limit of a worker", false, []edit{{"replica/leases/patience.go",
		`wait = min(age, limitOf(w))`,
		`wait = age`}}, []string{"patience"}, "130"},
	{"the wait for an attempt never ends", false, []edit{{"replica/leases/patience.go",
		`time.Duration(a.Left) - waited`,
		`time.Duration(a.Left)`}}, []string{"patience"}, "18"},
	{"farm waits for a dead worker", false, []edit{{"replica/leases/patience.go",
		`x != nil && x.hungUp && !x.hasHandlers {`,
		`false {`}}, []string{"patience"}, "31"},
	{"a new leader does not know the age of an attempt", false, []edit{{"replica/leases/patience.go",
		`		v.recordTime()
`,
		``}}, []string{"patience"}, "long-task-outlives-nodes.txt"},
	{"the time without a leader counts against a silent worker", false, []edit{{"replica/leases/patience.go",
		`v.patience.now-k.savedAt`,
		`max(v.patience.now-k.savedAt, time.Duration(v.logTime-v.s.Clock))`}}, []string{"patience"}, "long-task-outlives-nodes.txt"},
	{"a silent worker receives tasks", false, []edit{{"scheduler/worker.go",
		`w.Drain || w.Silent()`,
		`w.Drain`}}, []string{"patience"}, "long-task-outlives-nodes.txt"},
	{"a cancellation waits for a silent worker", false, []edit{{"scheduler/task_attempt.go",
		`t.State == Running && s.workers.get(t.Worker).Silent() {`,
		`false {`}}, []string{"patience"}, "51"},
	{"the age of a task includes the tasks before it", false, []edit{{"scheduler/task_life.go",
		`s.restartAge(n.tasks[1])`,
		``}}, []string{"patience"}, "young-behind-long.txt"},
	{"a restart forgets that a worker is silent", false, []edit{{"scheduler/worker_patience.go",
		`w.Patience, w.awaited = r.Int(), readAwaited(r)`,
		`w.Patience, _ = r.Int(), readAwaited(r)`}}, []string{"replicas", "disk", "patience"}, "silent-worker-in-snapshot.txt"},
	{"the attempts of a returning worker start again", false, []edit{{"scheduler/worker.go",
		`&& s.resumeHeld(c) {`,
		`&& false {`}, {"replica/leases/leases.go",
		`case lostSinceHello(s, h):`,
		`case false:`}}, []string{"kept"}, "worker-returns-late.txt"},
	{"a frozen worker is told that its lost attempts are void", false, []edit{{"replica/leases/return.go",
		`if e.Task.Resumable(e.Worker, e.Incarnation, e.Attempt) {`,
		`if false {`}}, []string{"kept"}, "worker-returns-late.txt"},
	{"a lost attempt continues after the end and a retry of its task", false, []edit{{"scheduler/task_life.go",
		`	t.dropResumable()
	s.blocked`,
		`	s.blocked`}}, []string{"fence", "panic", "blame"}, "worker-returns-late.txt"},
	{"a lost attempt continues beside a new one", false, []edit{{"scheduler/task_life.go",
		`	t.dropResumable()
	t.Usage`,
		`	t.Usage`}, {"scheduler/worker_return.go",
		` && t.Attempt == attempt && t.Worker == worker && t.Incarnation == incarnation`,
		``}, {"scheduler/worker_return.go",
		`s.keepsTurn(t) && `,
		``}}, []string{"fence"}, "worker-returns-too-late.txt"},
	{"a loss counts although its attempt continues", false, []edit{{"scheduler/worker_return.go",
		`		t.Losses--
`,
		``}}, []string{"blame"}, "worker-returns-late.txt"},
	{"a lost attempt continues beyond the limit of its queue", false, []edit{{"scheduler/internal/placement/resume.go",
		`most == 0 || l.running+l.claimed < most`,
		`most >= 0`}}, []string{"limit"}, "worker-returns-to-a-limit.txt"},
	{"a drained worker gets no patience", false, []edit{{"replica/leases/patience.go",
		`!w.EndsWait() &&`,
		`!w.Drain &&`}}, []string{"patience"}, "drained-worker-returns.txt"},
	{"a restart ends a drain", false, []edit{{"scheduler/worker_order.go",
		`w.Drain = o.drained`,
		`w.Drain = false`}}, []string{"drain"}, "drained-worker-returns.txt"},
	{"a stopped worker registers again", false, []edit{{"scheduler/worker_order.go",
		`o.stopped && o.number == c.Incarnation`,
		`o.stopped && false`}}, []string{"drain"}, "drained-worker-returns.txt"},
	{"a stop counts as a loss", false, []edit{{"scheduler/worker_order.go",
		`s.returnAll(w)
		s.workerLost(&WorkerLost{`,
		`s.workerLost(&WorkerLost{Guess: true, `}}, []string{"blame"}, "drained-worker-returns.txt"},
	{"a commit does not validate its reads", true, []edit{{"scheduler/transaction_access.go",
		`	return d.outdated(a.Reads)
`,
		`	return ""
`}}, []string{"serial"}, "1"},
	{"a transaction commits only its first write", false, []edit{{"scheduler/transaction_access.go",
		`!w.Delta.Empty() {`,
		`i == 0 {`}}, []string{"money", "serial"}, "1"},
	{"a transaction writes without a place", false, []edit{{"scheduler/transaction_access.go",
		`first != nil && first != t {`,
		`first != nil && false {`}}, []string{"line"}, "1"},
	{"a change during an attempt does not wake its task", false, []edit{{"scheduler/transaction_rerun.go",
		`return true, s.Outdated(a.Reads), s.blocked.allows(t, `,
		`return true, "", s.blocked.allows(t, `}}, []string{"wake"}, "1"},
	{"a change does not wake a lone task", false, []edit{{"scheduler/transaction_blocked.go",
		`len(b.byNamespace[name]) > 0 {`,
		`len(b.byNamespace[name]) > 1 {`}}, []string{"wake"}, "1"},
	{"a drop wakes no task", false, []edit{{"scheduler/task_carryout.go",
		`	if n.Exists() {`,
		`	if false {`}}, []string{"wake"}, "128"},
	{"a task wakes without a change", false, []edit{{"scheduler/task_carryout.go",
		`	if c.Empty() {`,
		`	if c.Empty() {
		s.blocked.markChanged(n.Name)`}}, []string{"wake"}, "14"},
	{"a transaction leaves its lines when it starts", false, []edit{{"scheduler/task_assign.go",
		`			s.assign(t, w.Owner.(*Worker), false)`,
		`			s.assign(t, w.Owner.(*Worker), false)
			s.leavePlaces(t)`}}, []string{"line"}, "1"},
	{"a transaction returns to the end of its lines", false, []edit{{"scheduler/transaction_rerun.go",
		`	x.RerunBy = by`,
		`	x.RerunBy = by
	s.renew(t)`}}, []string{"line", "order"}, "1"},
	{"a transaction never queues for its reads", false, []edit{{"scheduler/task_line.go",
		`Sharing.Conflicts >= MaxConflicts`,
		`Sharing.Conflicts >= 1e6`}}, []string{"line", "starve"}, "1"},
	{"the end of a transaction does not start the next task", false, []edit{{"scheduler/task_line.go",
		`		s.enqueueNamespace(n)
`,
		``}}, []string{"live", "replicas"}, "1"},
	{"a series continues on changes that farm has refused", false, []edit{{"scheduler/transaction_series.go",
		` && sum == base`,
		``}}, []string{"serial"}, "1"},
	{"a series passes a transaction that runs again", false, []edit{{"scheduler/transaction_series.go",
		`len(series) > 1 && series[len(series)-1] != t;`,
		`false;`}}, []string{"line", "order", "slots"}, "114"},
	{"a series passes a task that waits", false, []edit{{"scheduler/transaction_series.go",
		` || len(b.byNamespace[n.Name]) > 0`,
		``}}, []string{"series"}, "21"},
	{"a worker that knows no series gets one", false, []edit{{"scheduler/transaction_series.go",
		`(w.Node != "" ||`,
		`(true ||`}}, []string{"series"}, "59"},
	{"a worker passes removed items on in a series", false, []edit{{"internal/run/agent/attempts/series.go",
		`replaced[key] = true`,
		`replaced[key] = false`}}, []string{"serial"}, "1"},
	{"a restart gives each transaction of a series a slot", false, []edit{{"scheduler/state.go",
		`shared = first != nil && first.State == Running`,
		`_ = first`}}, []string{"replicas", "disk"}, "15"},
	{"a transaction in a series does not get its checkpoint", false, []edit{{"scheduler/checkpoint.go",
		`s.namespaces.completeBasis(t, a.Basis)`,
		`a.Basis`}}, []string{"progress"}, "checkpoint-in-a-series.txt"},
	{"a restart wakes blocked tasks", false, []edit{{"scheduler/transaction.go",
		`uint64(x.Conflicts)), x.Blocked)`,
		`uint64(x.Conflicts)), false)`}}, []string{"replicas", "disk"}, "77"},
	{"objects: a running call commits with the old version", false, []edit{{"scheduler/deployment_calls.go",
		`case t.State != Running:`,
		`case t.State != Running, d == nil || d.pool == t.deployedPool():`}}, []string{"version"}, objectSeeds + "1"},
	{"objects: a waiting call keeps the old version", false, []edit{{"scheduler/deployment_calls.go",
		`		t.Options.deployment = d
`,
		`		if t.NotBefore == 0 || t.deployedPool() != d.pool {
			t.Options.deployment = d
		}
`}}, []string{"version"}, objectSeeds + "1"},
	{"objects: a service switches only its first pattern", false, []edit{{"scheduler/deployment_switch.go",
		`		s.switchPattern(p)
`,
		`		s.switchPattern(p)
		break
`}}, []string{"version"}, objectSeeds + "1"},
	{"objects: a wider pattern loses its versions", false, []edit{{"scheduler/deployment_switch.go",
		`s.rec.Put(d.key(), d.record())`,
		``}}, []string{"version"}, objectSeeds + "1"},
	{"objects: a typed pattern runs the waiting call of another type", false, []edit{{"scheduler/deployment_switch.go",
		`p.next.Type == "" || staysTheSame`,
		`true || staysTheSame`}}, []string{"version"}, objectSeeds + "1"},
	{"objects: services are deployed beside old nodes", false, []edit{{"scheduler/deployment_switch.go",
		`c.needsServices() && s.Level < services`,
		`false`}}, []string{"version"}, objectSeeds + "1"},
	{"objects: the removal of a deployment leaves its calls", false, []edit{{"scheduler/deployment.go",
		`calls := s.live.callsIn(c.Pattern)`,
		`calls := s.live.callsIn("none")`}}, []string{"timer"}, objectSeeds + "1"},
	{"objects: a waiting call keeps the slots of the old version", false, []edit{{"scheduler/deployment_calls.go",
		`s.placement.SetPool(&t.placing, t.deployedPool())`,
		``}}, []string{"slots"}, objectSeeds + "1"},
	{"objects: each pattern of a service has its own slots", false, []edit{{"scheduler/deployment_slots.go",
		`first = d.Together[0]`,
		``}}, []string{"slots"}, objectSeeds + "1"},
	{"objects: a slot of a deployment does not become free", false, []edit{{"scheduler/internal/placement/booking.go",
		`use.load += by`,
		`use.load += max(by, 0)`}}, []string{"slots"}, objectSeeds + "1"},
	{"objects: a cell follows a call in the slot of its deployment", false, []edit{{"scheduler/task_assign.go",
		`t.placing.Pool() != before.placing.Pool()`,
		`false`}}, []string{"slots"}, objectSeeds + "1"},
	{"objects: a restart forgets the durations in the slots of deployments", false, []edit{{"scheduler/worker_list.go",
		`= by, host, averages`,
		`= by, host, averages[:0]`}}, []string{"replicas"}, objectSeeds + "1"},
	{"objects: a call with the network runs on changes that have not committed", false, []edit{{"scheduler/worker_ahead.go",
		`s.Level >= committedSideEffects && t.canActOutside(w)`,
		`false`}}, []string{"outside"}, objectSeeds + "1"},
	{"objects: a replaced timer fires", false, []edit{{"scheduler/task_ties_report.go",
		`s.cancelTask(timer)`,
		``}}, []string{"timer"}, objectSeeds + "1"},
	{"objects: a named timer is assigned in advance", false, []edit{{"scheduler/task_assign.go",
		`if t.Source() == source.NamedTimer {`,
		`if false && t.Source() == source.NamedTimer {`}}, []string{"timer"}, objectSeeds + "1"},
	{"objects: a retry brings back a replaced timer", false, []edit{{"scheduler/task_ties.go",
		`case t.Source() == source.NamedTimer && !r.ties().holds(t):`,
		`case false:`}}, []string{"timer"}, objectSeeds + "1"},
	{"objects: a removal leaves named timers and replies", false, []edit{{"scheduler/namespace_timers.go",
		`s.endTies(n.Name, t)`,
		``}}, []string{"timer", "unseen"}, objectSeeds + "1"},
	{"objects: a retry brings back a timer that a removal has cancelled", false, []edit{{"scheduler/namespace_timers.go",
		`s.retention.ties().clear(n.Name)`,
		``}}, []string{"timer"}, objectSeeds + "1"},
	{"objects: a removal does not cancel the timers of clients", false, []edit{{"scheduler/task_life.go",
		`s.otherTimers.add(t)`,
		``}}, []string{"timer"}, objectSeeds + "1"},
	{"objects: a restore does not name the timers that it leaves", false, []edit{{"scheduler/task_carryout.go",
		`s.remarkOnContent(t)`,
		``}}, []string{"timer"}, objectSeeds + "1"},
	{"objects: a method that removes its object cancels the requests of others", false, []edit{{"scheduler/task_messages.go",
		`return !x.Options.ownMessage`,
		`return false`}}, []string{"timer"}, objectSeeds + "1"},
	{"objects: a retried reply revives a removed object", false, []edit{{"scheduler/task_ties.go",
		`case t.Source() == source.Reply && !r.ties().holds(t):`,
		`case false:`}}, []string{"timer"}, objectSeeds + "1"},
	{"objects: a reply does not wait for the repair of its request", false, []edit{{"scheduler/task_dependency.go",
		`t.Source() == source.Reply && !s.tasks.hasOutcomeFor(t)`,
		`false`}}, []string{"after"}, objectSeeds + "1"},
	{"objects: the reply to a removed request waits for ever", false, []edit{{"scheduler/task_retry.go",
		`s.dependencies.end(t)`,
		``}}, []string{"after"}, objectSeeds + "1"},
	{"objects: an expired request gets no reply", false, []edit{{"scheduler/task_reply.go",
		`verdict == source.Expired || `,
		``}}, []string{"answer"}, objectSeeds + "1"},
	{"objects: a request runs again after its reply", false, []edit{{"scheduler/task_ties.go",
		`case x.replied:`,
		`case false:`}}, []string{"reply"}, objectSeeds + "1"},
	{"objects: a request is removed before its reply has read it", false, []edit{{"scheduler/task_reply.go",
		`return hasOutcome &&`,
		`return false && hasOutcome &&`}}, []string{"reply"}, objectSeeds + "1"},
	{"objects: a reply takes a cancelled request for a success", false, []edit{{"replica/leases/reply.go",
		`, Error: "it was cancelled", Unanswered: true`,
		``}}, []string{"reply"}, objectSeeds + "1"},
	{"objects: a selection revives a removed object", false, []edit{{"scheduler/task_retry.go",
		`s.namespaces.outlastsObject(t):`,
		`false:`}}, []string{"timer"}, objectSeeds + "17"},
	{"objects: a selection retries a final answer", false, []edit{{"scheduler/task_retry.go",
		`case t.answerIsFinal():`,
		`case false:`}}, []string{"answer"}, objectSeeds + "1"},
	{"objects: the error of a detached call is not parked", false, []edit{{"scheduler/task_answer.go",
		`!t.callerIs(callerDetached)`,
		`true`}}, []string{"answer"}, objectSeeds + "1"},
	{"objects: the ID of a call decides its source", false, []edit{{"scheduler/task_source.go",
		`t.classify(c.scheduled,`,
		`t.classify(parent == nil && isScheduledID(t.ID),`}}, []string{"answer"}, objectSeeds + "1"},
	{"objects: farm advises repeating what a client has read", false, []edit{{"scheduler/task_await.go",
		`t.facts.awaited = true`,
		``}}, []string{"advice", "answer", "caution"}, objectSeeds + "1"},
	{"objects: a retried timer fires early", false, []edit{{"scheduler/task_retry.go",
		`at.level >= keptStarts &&`,
		`false &&`}}, []string{"delay"}, objectSeeds + "1"},
	{"objects: a failed reply expires", false, []edit{{"scheduler/task_ties.go",
		`at.level < wantedFailures`,
		`true`}}, []string{"unseen"}, objectSeeds + "1"},
	{"objects: a removal hides its open requests", false, []edit{{"scheduler/task_ties.go",
		`s.remarkOnEndedRequests(remover, namespace)`,
		``}}, []string{"unseen"}, objectSeeds + "1"},
	{"objects: a message to a removed object has no caution", false, []edit{{"scheduler/task_cautions.go",
		`return n == nil || !n.Exists()`,
		`return n != nil && n == nil`}}, []string{"caution"}, objectSeeds + "1"},
	{"a task with a unique key has no caution", false, []edit{{"scheduler/task_cautions.go",
		`t.Options.unique() != nil`,
		`false`}}, []string{"caution"}, "1"},
	{"objects: a restart forgets the running tasks that callers have pulled", false, []edit{{"scheduler/state.go",
		`s.updatePulled(s.namespaces.get(t.Namespace))`,
		``}}, []string{"replicas"}, "pulled-task-restarts.txt"},
	{"steps: a message does not wait for a missing part", false, []edit{{"scheduler/steps_order.go",
		`return x.sealed || x.members[position]&partExpected == 0`,
		`return true`}}, []string{"halo"}, stepSeeds + "1"},
	{"steps: a round does not wait for messages", false, []edit{{"scheduler/steps_loop.go",
		`x.live == 0 &&`,
		`x.parts == 0 &&`}}, []string{"round"}, stepSeeds + "1"},
	{"steps: later messages pass a failed one", false, []edit{{"scheduler/steps_tasks.go",
		`x.stalled = append(x.stalled, t.Namespace)`,
		``}}, []string{"unbroken"}, stepSeeds + "1"},
	{"steps: an undo leaves the failed tasks", false, []edit{{"scheduler/steps_end.go",
		`s.tasks.failedInStep(x, x.resumeFrom, failuresPerScan)`,
		`[]*TaskRecord{}`}}, []string{"undo"}, stepSeeds + "1"},
	{"steps: a loop keeps the parts of all rounds", false, []edit{{"scheduler/steps_loop.go",
		`s.retention.forgetPart(x, x.round-1, position, s.moment())`,
		``}}, []string{"growth"}, stepSeeds + "1"},
	{"stretches: a worker without the draft continues from the stored round", false, []edit{
		{"internal/run/agent/attempts/draft.go", `case a.stretch == t.drafts.lostStretch:
		return t.drafts.lostBecause
	case d == nil && a.draft == 0:`, `case d == nil:`},
		{"internal/run/agent/attempts/draft.go", `case d.stored || d.tasks != a.draft:`, `case d.stored:`},
		{"scheduler/steps_stretch_loss.go", `c.Status == Success && !continuesDraft:`, `c.Status == Success && !continuesDraft && false:`},
	}, []string{"stretch"}, stepSeeds + "120"},
	{"stretches: each member commits its own store", false, []edit{{"scheduler/steps_stretch_store.go",
		`s.retention.observer.Reported(t, c)`,
		`s.steps.takeStaged(x, x.positions[t.Namespace], s.blobs.chunks, func(c *Delta) { s.change(s.namespaces.get(t.Namespace), t, c) })`,
	}}, []string{"stretch"}, stepSeeds + "2"},
	{"stretches: a draining worker gets no task of its drafts", false, []edit{{"scheduler/steps_stretch_end.go",
		`return w != nil && w.Drain`,
		`return false`}}, []string{"stretch"}, stepSeeds + "2"},
	{"stretches: a draining worker does not wait for the store", false, []edit{{"internal/run/agent/attempts/drain.go",
		`if ns.hasUnreportedRounds() || awaitsAnswer {`,
		`if ns.hasUnreportedRounds() && awaitsAnswer {`}}, []string{"stretch"}, stepSeeds + "2"},
	{"stretches: a message leaves the group before the store", false, []edit{{"scheduler/steps_stretch.go",
		`x.stretch.wanted = byMessage`,
		`_ = x`}}, []string{"stretch"}, stepSeeds + "2"},
	{"stretches: another task runs between two stores", false, []edit{{"scheduler/steps_stretch_gate.go",
		`l.members[name] = x`,
		`_ = name`}}, []string{"stretch"}, stepSeeds + "2"},
	{"sprints: letters from other workers come first", false, []edit{{"internal/run/agent/attempts/sprintwave.go",
		`cmp.Compare(a[0].From, b[0].From)`,
		`cmp.Compare(0, 0)`}}, []string{"stretch"}, stepSeeds + "6"},
	{"sprints: a worker without calls in the last wave reports its delivered letters", false, []edit{{"internal/run/agent/attempts/sprintwave.go",
		`		s.forgetWave()
	default:`,
		`	default:`}}, []string{"stretch"}, stepSeeds + "90"},
	{"sprints: the report lacks the undelivered messages", false, []edit{{"internal/run/agent/attempts/sprintreport.go",
		`r.Submits, r.VotesToStop = m.sent, m.voted`,
		`r.VotesToStop = m.voted`}}, []string{"stretch"}, stepSeeds + "2"},
	{"sprints: a worker runs the first wave again for a new leader", false, []edit{{"internal/run/agent/attempts/sprintwave.go",
		`case !s.isFollowedBy(b):`,
		`case s.busy > 0:`}}, []string{"stretch", "live"}, stepSeeds + "140"},
	{"steps: a loop sleeps on when memory is free", false, []edit{{"scheduler/steps.go",
		`return now + second`,
		`return 0`}}, []string{"live"}, "loop-awaits-memory.txt"},
	{"memory: forks and removals come without portions", false, []edit{{"scheduler/portion.go",
		` || !s.mayDo(t.Kind.chore())`,
		``}}, []string{"portion"}, "1"},
	{"memory: a removal costs no bytes", false, []edit{{"scheduler/portion_bytes.go",
		`s.entry.spent[c] += s.namespaces.changedBytes - before`,
		`if c != dropping { s.entry.spent[c] += s.namespaces.changedBytes - before }`}}, []string{"portion"}, "large-changes.txt"},
	{"memory: a full farm refuses nothing", false, []edit{{"scheduler/memory_backlog.go",
		`return isLarge`,
		`return false && isLarge`}}, []string{"owner"}, "1"},
	{"memory: a stock gets only one share", false, []edit{{"scheduler/memory_backlog.go",
		`if s.isFarAboveLimit() {`,
		`if true {`}}, []string{"owner"}, "39"},
	{"memory: all deployments share one backlog", false, []edit{{"scheduler/memory_backloglist.go",
		`k.deployment = d.Pattern`,
		``}}, []string{"owner"}, objectSeeds + "51"},
	{"memory: free memory ends no wait", false, []edit{{"scheduler/apply.go",
		`s.endMemoryWaits(previous)`,
		`_ = previous`}}, []string{"release"}, "1"},
	{"memory: the status hides a wait for memory", false, []edit{{"scheduler/query_waitreason.go",
		`waiting.FreeMemory, Delayed: true, Stuck: true`,
		`waiting.FreeMemory, Delayed: true`}}, []string{"unseen"}, "1"},
	{"farm advises repeating a task whose client has waited", false, []edit{{"scheduler/task_source.go",
		`c.Awaited && !c.scheduled`,
		`false`}}, []string{"advice", "caution"}, "1"},
	{"the index misses that a client has read a failure", false, []edit{{"scheduler/observer.go",
		`o.Heard(t)`,
		`_ = o`}}, []string{"advice"}, "1"},
	{"objects: the role call runs a cell", false, []edit{{"scheduler/access_rights.go",
		`return s.permitsCall(t, call)`,
		`return s.coversSubmit(t, call)`}}, []string{"answer"}, objectSeeds + "1"},
}

// TestMutations checks that the simulation finds deliberate faults.
func TestMutations(t *testing.T) {
	flags := buildFlags(t)
	for i := range mutations {
		m := &mutations[i]
		t.Run(strings.ReplaceAll(m.name, " ", "-"), func(t *testing.T) {
			if !m.quick && !*allMutations {
				t.Skip("only with -mutations")
			}
			t.Parallel()
			out := m.simulate(t, flags[i])
			found := regexp.MustCompile(`(?m)^(?:#|[0-9]\S*s) +([a-z]+): .*`).FindAllStringSubmatch(out, -1)
			last := func(x []string) bool { return slices.Contains(m.checks, x[1]) }
			if !slices.ContainsFunc(found, last) {
				t.Fatalf("caught by no check of %q:\n%s", m.checks, out)
			}
			t.Logf("%.240s", found[slices.IndexFunc(found, last)][0])
			if first := strings.SplitN(out, "\n", 3); len(first) > 1 && m.begin != "" {
				t.Log(first[1])
			}
			m.checkWithoutFault(t, out)
		})
	}
}

// checkWithoutFault repeats the failed history with the real code. A history that fails there too says
// nothing about the mutation. TestTranscripts does the same for transcripts.
func (m *mutation) checkWithoutFault(t *testing.T, out string) {
	t.Helper()
	if strings.HasSuffix(m.begin, ".txt") {
		return
	}
	var failedSeed uint64
	_, verdict, _ := strings.Cut(out, "the history of seed ")
	if _, err := fmt.Sscan(verdict, &failedSeed); err != nil {
		t.Fatalf("the output names no seed: %v\n%s", err, out)
	}
	draw := sim.Draw
	switch {
	case strings.HasPrefix(m.begin, objectSeeds):
		draw = sim.DrawObjects
	case strings.HasPrefix(m.begin, stepSeeds):
		draw = sim.DrawSteps
	}
	if err := sim.Run(draw(failedSeed), false).Err; err != nil {
		t.Errorf("the history of seed %d also fails without the mutation: %v", failedSeed, err)
	}
}

// TestMutationsApply checks that every mutation fits the source.
func TestMutationsApply(t *testing.T) {
	buildFlags(t)
}

// buildFlags returns the flags of the go command for each mutation.
func buildFlags(t *testing.T) [][]string {
	t.Helper()
	faults := make([][]mutate.Edit, len(mutations))
	for i, m := range mutations {
		for _, e := range m.edits {
			faults[i] = append(faults[i], mutate.Edit(e))
		}
	}
	flags, err := mutate.Flags("../..", t.TempDir(), faults)
	if err != nil {
		t.Fatal(err)
	}
	return flags
}

// simulate builds the simulation with the flags of the mutation, and runs it.
func (m *mutation) simulate(t *testing.T, flags []string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "simulate")
	build := exec.Command("go", slices.Concat([]string{"build"}, flags, []string{"-o", program, "./simulate"})...)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	// The number of histories ends the search, so that a busy machine gives the same verdict.
	words := strings.Split(m.begin, " ")
	args := []string{"-seed", words[len(words)-1], "-histories", "1000", "-seconds", "3600", "-shrink", "0"}
	if len(words) > 1 {
		args = append(args, "-"+words[0])
	}
	if strings.HasSuffix(m.begin, ".txt") {
		args = []string{filepath.Join("testdata", m.begin)}
	}
	out, err := exec.Command(program, args...).Output()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 1 {
		t.Fatalf("not caught: %v\n%s", err, out)
	}
	return string(out)
}
