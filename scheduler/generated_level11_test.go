package scheduler_test

import (
	"bytes"
	"slices"
	"strings"

	"farm/internal/work/kinds"
	"farm/internal/work/source"
	. "farm/scheduler"
)

var level11 = levelPair{
	newer:       11,
	avoided:     []string{"ID of a removed task", "removal of last files", "empty the samples", changingWorkers, sprints, keptSlots},
	newFeatures: []string{"receive files", "free files", "shortage of a worker", "awaited stretch", "model loop"},
	// No turn may change anything if slots are plenty, if all work has one owner, or among single tasks.
	// Turns still reorder the starts of one command. A line then gets other tasks in advance if one of
	// these starts asks for resources. A retry that is put off holds up only the tasks of its own owner.
	// Turns also use up serial numbers, which are part of the IDs of a loop's tasks.
	avoidedInTurn: [][]string{
		{"scarce workers", "resources", putOffRetries, shortenedBackoffs},
		{"loop", "run rounds", "secured farm"},
		{"loop", "run rounds", "map", "map of a colleague", "add a task to a job", putOffRetries},
	},
	rows: []intendedDifference{{
		reason:      "the ID of a removed task that is no batch is as good as a new one",
		ordinaryUse: "TestJobKeepsItsRemovedFailure",
		needs:       "add a task to a job, removed failure of a job, ID of a removed task, subtasks, subtask with an ID, subtask in the job, scarce workers",
		expect:      expectFreedIDs,
	}, {
		reason:      "other work with the ID of a removed batch is refused",
		ordinaryUse: "TestRemovedBatchOrResultKeepsItsID",
		needs:       "map, failure, remove, removed failure of a job, submit, borrowed ID, ID of a removed task",
		expect:      expectRefusedID,
	}, {
		reason:      "the error that a request returns uses only the retries of its sender",
		ordinaryUse: "TestErrorsOfOtherTasksUseLentRetries",
		needs:       "loop, objects, message, request, request in a loop, message with options, retries, loop with retries, failure, scarce workers",
		expect:      expectSingleAnswer,
	}, {
		reason:      "an interrupted step keeps a cancelled part that may have begun, and must not run twice",
		ordinaryUse: "TestInterruptedStepRunsItsCancelledPartsAgain",
		needs:       "step, interrupted step, repetition after Ctrl-C, part that runs once, scarce workers",
		expect:      expectUnrepeatedParts,
	}, {
		reason:      "the removal of a loop includes its last parts with files",
		ordinaryUse: "TestRemovalOfALoopLeavesItsPartsWithoutFiles",
		needs:       "loop, objects, files of a round, remove a loop, removal of last files",
		expect:      expectRemovedFiles,
	}, {
		reason:      "a draining worker finishes the round of a stretch, and stores it",
		ordinaryUse: "TestFirstTaskOfAStretchLeavesADrainingWorker",
		needs:       "loop, run rounds, store now and then, drain a holder, " + changingWorkers,
		expect:      expectStoreAtADrain,
	}, {
		reason:      "a loop stores while a round and a store still fit into the lifetime of its worker",
		ordinaryUse: "TestWorkerKeepsDraftsUntilItsEndIsNear",
		needs:       "loop, run rounds, store now and then, worker with an end, " + changingWorkers,
		expect:      expectStoreBeforeAnEnd,
	}, {
		reason:      "a loop stores early to use a further worker",
		ordinaryUse: "TestWorkerThatCannotHelpCausesNoStore",
		needs:       "loop, run rounds, store now and then, long interval, join a worker, scarce workers, kept slots, " + changingWorkers,
		seed:        63,
		expect:      expectStoreForASpareWorker,
	}, {
		reason:      "a stretch lays its members out in proportion to the slots",
		ordinaryUse: "TestLargeMembersMoveOnlyForAGain",
		needs:       "loop, run rounds, store now and then, join a worker, prepared namespaces, scarce workers, kept slots, " + changingWorkers,
		expect:      expectLayout,
	}, {
		reason:      "a running loop keeps its slots from a lower priority",
		ordinaryUse: "TestHaltedLoopKeepsNothing",
		needs:       "loop, task below a loop, scarce workers, kept slots",
		expect:      expectKeptSlots,
	}, {
		reason:      "tasks outside jobs take turns with the jobs of other tokens",
		ordinaryUse: "TestEverybodyGetsATurn",
		needs:       "secured farm, map, map of a colleague, batches, submit, private task, step, priority, scarce workers",
		expect:      expectTurnsOfSingles,
	}, {
		reason:      "a loop that has begun takes turns with all other work",
		ordinaryUse: "TestEverybodyGetsATurn",
		needs:       "secured farm, loop, second loop, message, map, batches, submit, private task, priority, scarce workers",
		expect:      expectTurnsOfLoops,
	}, {
		reason:      "the rounds of a stretch have no tasks, except for those that open and report a sprint",
		ordinaryUse: "TestLoopsThatDoNotSprint",
		needs:       "loop, run rounds, store now and then, " + sprints,
		expect:      expectOpeningTasks,
	}, {
		reason:      "a loop is not refused after a task that has emptied its variables, and is no setup",
		ordinaryUse: "TestOnlyARepeatedSetupRefusesItsLoop",
		needs:       "stop a loop, empty the samples",
		expect:      expectEmptiedSamples,
	}, {
		reason:      "a message that knows its sender counts for more in the account of memory",
		ordinaryUse: "TestAccountFollowsTheHeap",
		needs:       "add a task to a job, message, burst of messages, limit the memory",
		seed:        15,
		expect:      expectCountedSenders,
	}, {
		reason:      "the undo and the removal of a loop do not overlap",
		ordinaryUse: "TestUndoneLoopCanBeRemoved",
		needs:       "loop, undo a loop, remove a loop, message, failure, busy entry, shared entry, small portions",
		expect:      expectSeparateEnds,
	}},
}

// isBatch reports whether a task has the ID of a batch of its job.
func isBatch(t *TaskRecord) bool { return strings.HasPrefix(t.ID, t.Job+".") }

// expectFreedIDs lets the older level create the tasks under other IDs. It knows no sealed jobs and
// no tasks with results for some inputs.
func expectFreedIDs(e *evidence, want view) {
	const mark = "renamed-"
	isFreed := func(c *Submit) bool { return e.isDismissed(c.ID) && !isBatch(e.s.Task(c.ID)) }
	if !slices.ContainsFunc(submissionsIn(e.command), isFreed) {
		return
	}
	renamed := e.replayedOnce(func(command Command) {
		for _, c := range submissionsIn(command) {
			if isFreed(c) {
				c.ID = mark + c.ID
			}
		}
	})
	for f, value := range renamed {
		isReplaced := renamed[fact{taskState, mark + f.name}] != ""
		if !isReplaced {
			want[fact{f.aspect, strings.TrimPrefix(f.name, mark)}] = strings.ReplaceAll(value, mark, "")
		}
	}
}

func expectRefusedID(e *evidence, want view) {
	c, submits := e.command.(*Submit)
	if !submits || e.result.Code != Duplicate || !e.isDismissed(c.ID) {
		return
	}
	if t := e.s.Task(c.ID); isBatch(t) && t.Job != c.Job {
		e.wantRefusal(want, Conflict)
	}
}

// expectSingleAnswer lets the older level get the error as one that allows no retry.
func expectSingleAnswer(e *evidence, want view) {
	c, isReport := e.accepted().(*Complete)
	if !isReport || c.Status != Failure || !strings.HasPrefix(c.Cause, kinds.ReturnedError) {
		return
	}
	t := e.seen.tasks[stableID(c.Task)]
	if t.Source() != source.Request || t.Failures <= t.asked.Retries {
		return
	}
	e.wantAll(want, e.replayedOnce(func(c Command) { c.(*Complete).Status = Permanent }))
}

func expectUnrepeatedParts(e *evidence, want view) {
	c, opens := e.accepted().(*OpenStep)
	if !opens {
		return
	}
	for _, t := range e.removed() {
		isCancelledPart := t.step == c.ID && t.Parent == "" && t.State == Cancelled
		if isCancelledPart && t.Attempt > 0 && t.Options.FailAfterLosses == 1 {
			e.wantUnchanged(want, t.TaskRecord)
		}
	}
}

func expectRemovedFiles(e *evidence, want view) {
	if c, changes := e.accepted().(*ChangeStep); changes && c.Change == RemoveStep {
		for _, t := range e.partsWithFiles(c.ID) {
			want[factOf(taskState, t)] = ""
		}
	}
}

// expectEmptiedSamples lets the older level forget the marks of a loop that it has refused for them. It
// knows two repetitions of a setup, after which the refusal must stay: the setup in emptySamples, and a removal.
func expectEmptiedSamples(e *evidence, want view) {
	c, opens := e.command.(*OpenStep)
	if !opens || !strings.Contains(e.result.Detail, "back to their content from before round 1") {
		return
	}
	if c.ID == samplesLoop && bytes.Equal(e.seen.tasks["samples-setup"].Body, e.seen.tasks["samples-last"].Body) {
		return
	}
	if e.seen.steps[c.ID].isWiped() {
		return
	}
	e.wantAll(want, e.replayed(func(h *history, _ Command) {
		if h.eventCount+1 == e.eventCount {
			ForgetMarks(h.s, c.ID)
		}
	}))
}

// expectCountedSenders gives the messages of the older level their senders, so that its memory is full as early.
func expectCountedSenders(e *evidence, want view) {
	if e.command != nil && e.s.Memory().Max != 0 {
		e.wantAll(want, e.replayedWith(func(*history, Command) {}, RecordSenders))
	}
}

// expectSeparateEnds expects a refusal if the older level was still ending the loop in the other way.
func expectSeparateEnds(e *evidence, want view) {
	c, changes := e.command.(*ChangeStep)
	if !changes {
		return
	}
	overlaps := false
	e.replayedWith(func(*history, Command) {}, func(s *State) { overlaps = OverlapsOtherEnd(s, c) })
	if overlaps {
		e.wantRefusal(want, Conflict)
	}
}
