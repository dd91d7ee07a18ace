package mutations

import "farm/chaos/internal/mutate"

// promise is a promise of farm with the faults that break it.
type promise struct {
	name      string
	mutations []mutation
}

// mutation is a deliberate fault in farm.
type mutation struct {
	name     string
	fault    string
	caughtBy any // a simulation, a test or a scenario
	edits    []edit
}

// edit is a local type, so that its literals need no field names.
type edit mutate.Edit

// simulation catches a fault with a check of package sim.
type simulation struct {
	histories string // a kind of generated histories, or the name of a transcript
	checks    string // regular expression for the names of the checks that may report the fault
}

// The kinds of generated histories.
const (
	tasks     = "tasks"
	objects   = "objects"
	steps     = "steps"
	pipelines = "pipelines"
)

// test catches a fault by failing.
type test struct{ folder, name string }

// scenario catches a fault on real nodes, with "farm chaos".
type scenario struct {
	name    string
	report  string // regular expression for the broken promise that the report must name
	minutes int    // minimum duration; 0 means each fault once
}

// acceptAnyAttempt lets a report pass if any attempt of its task is running.
var acceptAnyAttempt = edit{"scheduler/report.go",
	"task.Attempt == report.Attempt && task.Worker == report.Worker && task.Incarnation == report.Incarnation", "true"}

var promises = []promise{
	{"durable", []mutation{
		{"early-cut", "the log is deleted before the state is on disk", simulation{tasks, "disk"}, []edit{
			{"fsm/snapshots.go", "s.m.flushes.wait(context.Background(), s.generation); err != nil {\n\t\treturn err\n\t}\n\tfailpoint.Here(\"snapshot.write\")",
				"error(nil); err != nil {\n\t\treturn err\n\t}\n\tfailpoint.Here(\"snapshot.write\")"},
			{"fsm/snapshots.go", "return m.flush(context.Background())\n}\n\nfunc (p *position) applyClaim", "return nil\n}\n\nfunc (p *position) applyClaim"},
		}},
		{"unsynced-chunk", "a chunk gets its name before its bytes are on disk", test{"internal/chunk/chunkdir", "TestChunksSurviveEveryCrash"}, []edit{
			{"internal/chunk/chunkdir/chunkdir.go", "f.Sync(), f.Close())", "f.Close())"},
		}},
		{"hasty-drain", "a worker that drains drops the finished rounds of a loop", test{"replica/internal/sim", "TestPlannedEndsCostNoFinishedRound"}, []edit{
			{"internal/agent/attempts/drain.go", "return a.earlierTasks > 0 && !t.DropsWorkingCopies", "return false"},
		}},
		{"stale-failure", "a loop that has failed shows its last store", test{"replica/internal/sim", "TestFailureShowsTheRoundBefore"}, []edit{
			{"scheduler/internal/loops/loss.go", "plan.targetRound, plan.misses = s.Round-1, 0", "plan.targetRound, plan.misses = s.Done, 0"},
		}},
		{"early-ack", "farm acknowledges a task before its commit", scenario{name: "partitions", report: "durable"}, []edit{
			{"replica/internal/service/submit.go", "\t\treturn\n\t}\n\ts.store.Propose(call.Request(cmd), func(result record.Result, err error) {\n",
				"\t\treturn\n\t}\n\ts.answerTask(call, &api.Task{Id: req.Id, Namespace: req.Namespace, State: record.Queued.String()})\n" +
					"\ts.store.Propose(call.Request(cmd), func(result record.Result, err error) {\n\t\tif true {\n\t\t\treturn\n\t\t}\n"},
		}},
	}},
	{"exactly once inside farm", []mutation{
		{"fence", "farm accepts the report of a replaced attempt", simulation{tasks, "fence"}, []edit{acceptAnyAttempt}},
		{"split-store", "each member of a loop commits its own store", simulation{steps, "stretch"}, []edit{
			{"scheduler/round.go", "s.retention.Observer.Reported(task, report)",
				"for i, name := range step.Group {\nif name == task.Namespace {\n" +
					"s.steps.TakeStaged(step, i, s.blobs.Chunks, func(c *record.Delta) { s.applyDelta(s.namespaces.Get(name), task, c) })\n}\n}"},
		}},
		{"early-effect", "a timer begins before the store of its round", test{"replica/internal/sim", "TestEffectsRepeatNoCall"}, []edit{
			{"scheduler/internal/loops/commit.go", "return at.Level >= since.DefaultStoreIntervals && (followsOthers", "return at.Level < since.OrderedFolds && (followsOthers"},
		}},
		{"zombie", "a replaced attempt goes on, and its changes commit", scenario{name: "zombies", report: "exactly once"}, []edit{
			acceptAnyAttempt,
			{"scheduler/report.go", " || ns.Epoch != report.Epoch || ns.Version != report.BaseVersion)", ")"},
			{"replica/internal/leases/leases.go", `s.revoke(attempt.Task, attempt.Number, "")`, "_ = attempt"},
		}},
	}},
	{"transactional", []mutation{
		{"half-commit", "a transaction commits only its first write", simulation{tasks, "money|serial"}, []edit{
			{"scheduler/transaction.go", "!write.Delta.Empty() {", "i == 0 {"},
		}},
		{"failed-submits", "farm accepts the submissions of a failed attempt", simulation{tasks, "once|durable"}, []edit{
			{"scheduler/report.go", "failure := record.DecodeFailure(report.Cause)",
				"for _, x := range report.Submits {\nif s.Task(x.ID) == nil {\ns.createTask(x, task, task.By)\n}\n}\nfailure := record.DecodeFailure(report.Cause)"},
		}},
		{"failed-write", "the writes of a failed cell stay in memory", test{"internal/value/track", "TestGeneratedHistories"}, []edit{
			{"internal/value/track/tracker.go", "if len(r.patch) > 0 ||", "if false ||"},
		}},
	}},
	{"serial namespaces, parallel farm", []mutation{
		{"unchecked-reads", "a commit does not validate its reads", simulation{tasks, "serial"}, []edit{
			{"scheduler/internal/namespaces/content_version.go", "return s.Outdated(a.Reads)", `return ""`},
		}},
		{"overtaking", "a transaction writes without a place in the namespace queue", simulation{tasks, "line"}, []edit{
			{"scheduler/internal/namespaces/content_version.go", "first != nil && first != t {", "first != nil && false {"},
		}},
		{"busy-slot", "the slot of a namespace does not become free", simulation{tasks, "slots"}, []edit{
			{"scheduler/report.go", "shared = ns.Running > 0", "shared = true"},
		}},
	}},
	{"faithful restore", []mutation{
		{"split-pointer", "a pointer into an object gets a copy of its target", test{"internal/value/codec", "TestRandomGraphs"}, []edit{
			{"internal/value/codec/region.go", "!r.isInner &&", ""},
		}},
		{"missed-write", "a write to a large object is not stored", test{"internal/value/track", "TestGeneratedHistories"}, []edit{
			{"internal/value/track/patcher.go", "h.takeSum() != pc.sum", "h.takeSum() != pc.sum && false"},
		}},
		{"removed-item", "a worker keeps an item that was removed elsewhere", simulation{tasks, "once|serial"}, []edit{
			{"replica/internal/leases/assign.go", " && copyVersion >= ns.Cleared", ""},
		}},
	}},
	{"linearizable reads", []mutation{
		{"no-quorum", "a read does not wait for a majority", test{"replica/internal/consensus", "TestReadBarrierWithoutMajority"}, []edit{
			{"replica/internal/consensus/reads.go", "batch := r.reads.joinNextRound()", "if true {\nreturn nil\n}\nbatch := r.reads.joinNextRound()"},
		}},
		{"old-term", "a busy follower confirms a deposed leader", test{"replica/internal/consensus", "TestBusyFollowerConfirmsOnlyItsTerm"}, []edit{
			{"replica/internal/consensus/busy.go", "req.Term != in.term()", "req.Term > in.term()"},
		}},
		{"stale-read", "a node reads without a check that it still leads", scenario{name: "pauses", report: "linearizable", minutes: 1}, []edit{
			{"replica/internal/route/router.go", "if err := r.store.Log.ReadBarrier(ctx); err != nil {", "if err := ctx.Err(); err != nil {"},
		}},
	}},
	{"deterministic", []mutation{
		{"unsorted", "the order of a worker's tasks depends on the replica", simulation{tasks, "replicas|once|blame"}, []edit{
			{"scheduler/record/query.go", "return cmp.Compare(a.Seq, b.Seq)", "return cmp.Compare(0, 0)"},
		}},
		{"applied-again", "a node applies entries again after a restart", simulation{tasks, "replicas"}, []edit{
			{"fsm/apply.go", "if l.Index <= m.reached.Load() {", "if false {"},
		}},
		{"split-commit", "the index reaches the disk before the changes", scenario{name: "crashes", report: "one state|exactly once"}, []edit{
			{"fsm/store.go", `if err := failpoint.Err("state.before-commit"); err != nil {`,
				"_ = s.db.Update(func(tx *bbolt.Tx) error { return putMeta(tx, &meta{p, s.durable.Load().totals}) })\n" +
					`if err := failpoint.Err("state.before-commit"); err != nil {`},
		}},
	}},
	{"repeatable requests", []mutation{
		{"second-task", "a repeated request runs again after its task has ended", simulation{tasks, "durable|once"}, []edit{
			{"scheduler/submit.go", "if existing != nil {", "if existing != nil && !existing.State.Final() {"},
		}},
		{"no-conflict", "the ID of other work is no conflict", test{"scheduler", "TestSubmitExistingID"}, []edit{
			{"scheduler/subtask.go", "if !same {", "if !same && false {"},
		}},
	}},
	{"bounded", []mutation{
		{"endless-backlog", "a farm with full memory refuses nothing", simulation{tasks, "owner"}, []edit{
			{"scheduler/memory_backlog.go", "return isLarge", "return false && isLarge"},
		}},
		{"endless-body", "the body of a task has no limit", test{"scheduler", "TestSubmitLimits"}, []edit{
			{"scheduler/submit.go", "case len(cmd.Body) > record.MaxBodyBytes:", "case false:"},
		}},
		{"leaked-result", "the large result of a removed task is never deleted", simulation{tasks, "chunks"}, []edit{
			{"scheduler/internal/retention/expire.go", "r.blobs.Chunks.Unpin(t.LargeResult)", ""},
		}},
	}},
	{"fair blame", []mutation{
		{"bystander", "a waiting task loses an attempt with its worker", simulation{tasks, "blame"}, []edit{
			{"scheduler/record/worker_loss.go", "guess && taken[pool] <= w.Place.SlotsIn(pool)", "taken[pool] > 0"},
		}},
		{"signal", "a signal to a worker uses a retry of its task", simulation{"sick-workers.txt", "fault"}, []edit{
			{"scheduler/report.go", "case record.Unfit, record.Disturbed:", "case record.Unfit:"},
		}},
	}},
	{"never wrong", []mutation{
		{"short-fold", "a fold lacks the results of retried tasks", simulation{tasks, "job"}, []edit{
			{"scheduler/job_fold.go", "\tcase job.Fold == \"\":", "\tcase job.Fold == \"\" || task.Attempt > 1:"},
		}},
		{"placed-messages", "the placement of a loop changes the order of its messages", simulation{steps, "stretch"}, []edit{
			{"internal/agent/attempts/fastpath_superstep.go", "cmp.Compare(a[0].From, b[0].From)", "0"},
		}},
		{"stale-product", "a stage reuses a result although its earlier product has changed", simulation{pipelines, "stage"}, []edit{
			{"scheduler/internal/active/pipeline_inputs.go", "found.Sum = product.HashAfter(found.Sum)", "_ = product.HashAfter(found.Sum)"},
		}},
		{"partial-total", "a stage over all inputs runs after a job that has failed", simulation{pipelines, "stage"}, []edit{
			{"scheduler/internal/active/pipeline_inputs.go", "case !earlier.HasSucceeded():", "case earlier.Cancelled:"},
		}},
		{"damaged-chunk", "a damaged file is read without a check", test{"internal/chunk/chunkdir", "TestFilesWithChecksumsAreChecked"}, []edit{
			{"internal/chunk/chunkdir/chunkdir.go", "if !c.Intact() {", "if false {"},
		}},
	}},
	{"never silently stopped", []mutation{
		{"hidden-wait", "the status hides a wait for memory", simulation{tasks, "unseen"}, []edit{
			{"scheduler/query_waiting.go", "waiting.FreeMemory, Delayed: true, Stuck: true", "waiting.FreeMemory, Delayed: true"},
		}},
		{"hidden-request", "the removal of an object hides its open requests", simulation{objects, "unseen"}, []edit{
			{"scheduler/timers.go", "s.remarkOnEndedRequests(remover, namespace)", ""},
		}},
		{"sleeping-loop", "a loop goes on waiting for memory that is free", simulation{"loop-awaits-memory.txt", "live"}, []edit{
			{"scheduler/internal/loops/step.go", "return now + record.Second", "return 0"},
		}},
	}},
	{"compatible", []mutation{
		{"early-rule", "a new rule applies to the log of an earlier release", test{"scheduler", "TestRecordedLogs"}, []edit{
			{"scheduler/subtask.go", "if level < since.SameIDSameWork {", "if level < since.SameIDSameWork && false {"},
		}},
		{"other-hash", "the log of an earlier release gets another hash", test{"fsm", "TestChainLeavesOutChunksFromItsLevel"}, []edit{
			{"fsm/meta.go", "if level < shortChainLevel {", "if false {"},
		}},
	}},
	{"one job, one outcome", []mutation{
		{"cut-input", "a job counts as whole although its client had not sent all inputs", test{"scheduler", "TestStopIsTheSameInEveryOrder"}, []edit{
			{"scheduler/record/job_retry.go", "j.Sealed, j.Resuming = !j.LacksEnd(), true", "j.Sealed, j.Resuming = true, true"},
		}},
		{"interrupted-step", "a step stays incomplete after an interruption of its client", test{"scheduler", "TestInterruptedStepRunsItsCancelledPartsAgain"}, []edit{
			{"scheduler/step_open.go", "\t\ts.removeInterruptedPart(step, position)\n", ""},
		}},
	}},
	{"kept as long as promised", []mutation{
		{"displaced-failure", "successes displace failed tasks", test{"scheduler", "TestMonth"}, []edit{
			{"scheduler/internal/retention/retain.go", "r.retainFailure(l, t.Options.QueueName(), at)", "r.retain(listedLarge, l.id, l.size, at)"},
		}},
		{"short-keep", "a task with Keep stays for at most the default time", test{"scheduler", "TestMonth"}, []edit{
			{"scheduler/internal/retention/retain.go", "r.extendKeepOfJob(t)\n\t\tr.classes.add(classEntry{l, l.at + keep,",
				"r.extendKeepOfJob(t)\n\t\tr.classes.add(classEntry{l, l.at + min(keep, record.Retention),"},
		}},
		{"silent-cut", "the status hides that results go early", test{"scheduler", "TestResultsDisplaceResults"}, []edit{
			{"scheduler/internal/retention/expire.go", "f.recordCut(&f.cutResults, l.at)", ""},
		}},
	}},
}
