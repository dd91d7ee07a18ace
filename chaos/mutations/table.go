package main

import (
	"slices"

	"farm/internal/dev/mutate"
)

// mutation is a deliberate fault in farm.
type mutation struct {
	name     string
	what     string // description of the fault
	promise  string // regular expression for the broken promise that the report must name
	scenario string // scenario that must fail; empty if test is set
	test     string // pattern of the tests that must fail, for faults that a scenario would rarely show
	pkg      string // folder of these tests
	onNodes  bool   // the tests start real nodes, so they get a farm command with the fault through their flag -farm
	minutes  int    // minimum duration of the scenario; 0 means each fault once
	edits    []edit
}

// edit is a local type, so that its literals need no field names.
type edit mutate.Edit

// mutations contains all mutations.
var mutations = append([]mutation{
	{
		name: "revoked", what: "the commands of a revoked token take effect", test: "TestWorkOfAnInvalidToken", pkg: "./scheduler",
		edits: []edit{{"scheduler/access_rights.go", "s.Permits(c.Token, c.Command)", `s.Permits("", c.Command)`}},
	},
	{
		name: "impersonation", what: "a client can name the token of its call", test: "TestPatternsHideObjects", pkg: "./replica",
		edits: []edit{{"replica/internal/security/authenticate.go", "if c.node && forwarded {", "if forwarded {"}},
	},
	{
		name: "removed-key", what: "nodes accept every certificate of the authority", test: "TestRemovedNodeIsRefusedDespiteTheAuthority", pkg: "./replica",
		edits: []edit{{"replica/internal/security/keyring.go", "return ErrNotMember", "return nil"}},
	},
	{
		name: "fence", what: "farm accepts the report of a replaced attempt", promise: "exactly once", scenario: "zombies",
		edits: []edit{
			{"scheduler/task_attempt.go", "t.State != Running || t.Attempt != c.Attempt || t.Worker != c.Worker || t.Incarnation != c.Incarnation {", "t.State != Running {"},
			{"scheduler/task_attempt.go", "n.tasks[0] != t || n.Epoch != c.Epoch || n.Version != c.BaseVersion)", "n.tasks[0] != t)"},
			{"replica/leases/leases.go", "		x.revoke(a.Task, a.Number, \"\")\n	}\n	for _, t := range assigned", "		_ = a\n	}\n	for _, t := range assigned"},
		},
	},
	{
		name: "split-commit", what: "the index reaches the disk before the changes", promise: "one state|exactly once", scenario: "crashes",
		edits: []edit{{"fsm/store.go", "	if err := failpoint.Err(\"state.before-commit\"); err != nil {",
			"	ahead := &meta{p, s.durable.Load().totals}\n	if err := s.db.Update(func(tx *bbolt.Tx) error { return putMeta(tx, ahead) }); err != nil {\n		return err\n	}\n	if err := failpoint.Err(\"state.before-commit\"); err != nil {"}},
	},
	{
		name: "early-ack", what: "farm acknowledges a task before its commit", promise: "durable", scenario: "partitions",
		edits: []edit{{"replica/internal/service/submit.go", "	n.store.Propose(c.Request(cmd), func(r scheduler.Result, err error) {\n		switch {\n		case err != nil:\n			n.router.Retry(c, err)\n		case r.Code == scheduler.OK:\n			n.answerNewTask(",
			"	n.answerTask(c, &api.Task{Id: s.Id, Namespace: s.Namespace, State: scheduler.Queued.String()})\n	n.store.Propose(c.Request(cmd), func(r scheduler.Result, err error) {\n		c := &route.Call{Call: c.Call, Reply: func(*api.Reply) {}}\n		switch {\n		case err != nil:\n		case r.Code == scheduler.OK:\n			n.answerNewTask("}},
	},
	{
		name: "stale-read", what: "the leader reads without a check that it still leads", promise: "linearizable", scenario: "pauses", minutes: 1,
		edits: []edit{{"replica/internal/route/router.go", "if err := n.store.Log.ReadBarrier(ctx); err != nil {", "if err := ctx.Err(); err != nil {"}},
	},
	{
		name: "blame", what: "waiting tasks lose an attempt with their worker", promise: "blame", scenario: "blame",
		edits: []edit{{"scheduler/worker.go", "guess && taken[o] <= w.place.SlotsIn(o)", "taken[o] > 0"}},
	},
	{
		name: "restart", what: "a task on another worker does not get its checkpoint", promise: "keep their work", scenario: "workers",
		edits: []edit{{"replica/leases/leases.go", "s.HasCheckpoint(t.ID)", "false"}},
	},
	{
		name: "old-save", what: "a replaced attempt can still save checkpoints", test: "TestOnlyTheCurrentAttemptSaves", pkg: "./scheduler",
		edits: []edit{{"scheduler/checkpoint.go", "!t.LiveAttempt(a.Attempt).runsOn(a.Worker, a.Incarnation):", "t == nil || t.State != Running:"}},
	},
	{
		name: "hoard", what: "the farm keeps the files of a dropped task", promise: "resource usage", scenario: "files",
		edits: []edit{{"scheduler/retention.go", "r.blobs.files.release(t.OutputFiles(), 0)", ""}},
	},
	{
		name: "dropped", what: "a new leader does not send earlier assignments", promise: "goes on", scenario: "upgrades",
		edits: []edit{{"replica/leases/leases.go", "t.Attempt}] {\n			x.assign(s, t)\n", "t.Attempt}] {\n"}},
	},
	{
		name: "map-order", what: "placement depends on the order of a Go map", promise: "one state", scenario: "zombies",
		edits: []edit{{"scheduler/internal/placement/placement.go", "	best := g.freest()\n", "	best := g.freest()\n	any := map[string]*Worker{}\n	for _, w := range g.workers {\n		any[w.ID] = w\n	}\n	for _, w := range any {\n		if w.hasCapacity() && w.freeSlots() == best.freeSlots() {\n			best = w\n		}\n	}\n"}},
	},
	{
		name: "submits", what: "farm accepts the submissions of a replaced attempt", promise: "exactly once", scenario: "zombies",
		edits: []edit{
			{"scheduler/task_attempt.go", "		return refuse(Stale, \"attempt %d of task %s is not the current one\", c.Attempt, c.Task)\n",
				"		for _, x := range c.Submits {\n			x.ID += \"/late\"\n			if t := s.Task(c.Task); t != nil && s.Task(x.ID) == nil {\n				s.createTask(x, t, t.By)\n			}\n		}\n		return refuse(Stale, \"attempt %d of task %s is not the current one\", c.Attempt, c.Task)\n"},
			{"replica/leases/leases.go", "	for _, a := range slices.SortedFunc(maps.Keys(outdated), compareAttempts) {\n", "	clear(outdated)\n	for _, a := range slices.SortedFunc(maps.Keys(outdated), compareAttempts) {\n"},
		},
	},
	{
		name: "twice", what: "a repeated request runs again after the first one ended", promise: "exactly once", scenario: "nodes",
		edits: []edit{{"scheduler/task_submit.go", "	if t := existing; t != nil {", "	if t := existing; t != nil && !t.State.Final() {"}},
	},
	{
		name: "unique", what: "a lost worker releases the unique key of its task", promise: "unique key", scenario: "queues",
		edits: []edit{{"scheduler/worker.go", "		if t.Home() == \"\" {\n			s.requeueWithSuccessors(t)\n", "		s.uniqueKeys.release(t, false)\n		if t.Home() == \"\" {\n			s.requeueWithSuccessors(t)\n"}},
	},
	{
		name: "limit", what: "retries ignore the limits of queues", promise: "limits of queues", scenario: "queues",
		edits: []edit{
			{"scheduler/internal/placement/booking.go", "\tShared bool\n", "\tShared bool\n\tRetry bool\n"},
			{"scheduler/internal/placement/booking.go", "count func(*limiter)) {\n", "count func(*limiter)) {\n\tif b.Retry {\n\t\tcount = func(*limiter) {}\n\t}\n"},
			{"scheduler/internal/placement/booking.go", "served uint64) {\n", "served uint64) {\n\tif b.Retry {\n\t\tp.book(Booking{Task: b.Task, Worker: b.Worker, Shared: true}, func(l *limiter) { l.running++ })\n\t}\n"},
			{"scheduler/worker_list.go", "l.running++\n\treturn placement.Booking{", "l.running++\n\treturn placement.Booking{Retry: t.Attempt > 1, "},
			{"scheduler/worker_list.go", "l.running--\n\treturn placement.Booking{", "l.running--\n\treturn placement.Booking{Retry: t.Attempt > 1, "},
		},
	},
	{
		name: "rate", what: "tasks start faster than the rate of their queue", promise: "limits of queues", scenario: "queues",
		edits: []edit{{"scheduler/internal/placement/limiter.go", "l.next = max(l.next, p.now) + b.Rate.Interval()", "l.next = p.now + b.Rate.Interval()/2"}},
	},
	{
		name: "pause", what: "a paused queue continues while one of its tasks runs", promise: "limits of queues", scenario: "queues",
		edits: []edit{{"scheduler/internal/placement/limiter.go", "case l.paused():", "case l.paused() && l.running == 0:"}},
	},
	{
		name: "rank", what: "the task with the lowest priority starts first", promise: "limits of queues", scenario: "queues",
		edits: []edit{{"scheduler/internal/placement/task.go", "return c.Task.priority > o.Task.priority", "return c.Task.priority < o.Task.priority"}},
	},
	{
		name: "delay", what: "a delayed task starts a little too early", promise: "times and dependencies", scenario: "queues",
		edits: []edit{{"scheduler/task_delay.go", "t.NotBefore <= s.Clock;", "t.NotBefore <= s.Clock+second/5;"}},
	},
	{
		name: "after", what: "a task starts after its first dependency", promise: "times and dependencies", scenario: "queues",
		edits: []edit{{"scheduler/task_dependency.go", "o.AfterWhen == AllFinished && live == 0,", "o.AfterWhen == AllFinished && live < all,"}},
	},
	{
		name: "tick", what: "a schedule misses times without a leader", promise: "a schedule submits once", scenario: "queues",
		edits: []edit{{"replica/apiconv/schedule.go", "case first > recent || policy == scheduler.CatchUpAll:", "case first > now-int64(time.Second):"},
			{"replica/apiconv/schedule.go", "recent := now - int64(missedAfter)", "recent := now - int64(time.Second)"}},
	},
	{
		name: "mixed-up", what: "a worker exchanges results after a change of leader", promise: "exactly once", scenario: "queues",
		edits: []edit{
			{"internal/run/agent/attempts/tracker.go", "func (t *Tracker) Resume() {\n", "func (t *Tracker) Resume() {\n	var first *api.Outcome\n"},
			{"internal/run/agent/attempts/tracker.go", "			t.sendReport(a)\n", "			first = cmp.Or(first, a.report.Outcome)\n			a.report.Outcome = first\n			t.sendReport(a)\n"},
		},
	},
	{
		name: "hasty", what: "a new leader declares workers lost before they can connect", promise: "blame", scenario: "silence",
		edits: []edit{{"replica/leases/leases.go", "			if nodeDead || now.Sub(r.leadingSince) > times.Lease {\n", "			if nodeDead || now.Sub(r.leadingSince) > 0 {\n"}},
	},
	{
		name: "encoding", what: "text that is not UTF-8 breaks the stream of a client", test: "TestInvalidTextInCalls", pkg: "./tasks/internal/conn",
		edits: []edit{{"tasks/internal/conn/session.go", ".Do(c.WithCluster(s.ctx), grpc.ForceCodecV2(text.NewCodec(c.refuseInvalid)))", ".Do(c.WithCluster(s.ctx))"}},
	},
	{
		name: "calendar", what: "the calendar time stays wrong after a clock was fast", promise: "goes on", scenario: "clock",
		edits: []edit{{"replica/internal/membership/calendar.go", "	correction := logtime.Correction(list)\n", "	correction := max(logtime.Correction(list), 0)\n"}},
	},
	{
		name: "sealed", what: "farm writes to a full segment of the log after a crash", test: "TestLogSurvivesEveryCrash", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/walstore.go", "	if err := repairTail(dir, meta, segmentSize); err != nil {", "	if err := error(nil); err != nil {"}},
	},
}, slices.Concat(testedMutations, chunkFileMutations, retentionMutations, changeMutations, objectMutations, levelMutations)...)
