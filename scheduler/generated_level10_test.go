package scheduler_test

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"farm/internal/resources"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	. "farm/scheduler"
)

var level10 = levelPair{
	newer:       10,
	newFeatures: []string{"files of a round", "interrupted step", "paused restore", "run rounds", "skip a message", "store now and then"},
	avoided: []string{"yield", "divided batch", "divided fold", "task behind a withheld message", "wait in a loop", "request in a loop",
		"loop with retries", "continued loop", "undo a loop", "borrowed ID", "removed failure of a job", "empty the samples"},
	rows: []intendedDifference{{
		reason:      "a part has the priority and the place of its batch",
		ordinaryUse: "TestPriorityOfAJobReachesItsTasks",
		needs:       "map, batches, yield, failure, divided batch, priority, scarce workers",
		expect:      expectPartsLikeTheirBatch,
	}, {
		reason:      "a part of a fold task has its place",
		ordinaryUse: "TestFoldWaitsBehindEarlierTasks",
		needs:       "map, fold, batches, failure, divided fold, scarce workers",
		expect:      expectFoldsInTheirPlace,
	}, {
		reason:      "a message waits behind an earlier one of its sender that a step withholds",
		ordinaryUse: "TestWithheldMessageDelaysNoOtherSender",
		needs:       "step, killed client, call a sender, message, task behind a withheld message",
		expect:      expectWaitsBehindWithheld,
	}, {
		reason:      "a loop keeps the order of sending after one of its messages has waited",
		ordinaryUse: "TestMessagesOfALoopRunByThePositionOfTheirSenders",
		needs:       "loop, message, burst of messages, set, wait for a change, wait in a loop, second loop",
		seed:        57,
		expect:      expectOrderOfSending,
	}, {
		reason:      "an undo keeps the messages of senders that it does not restore",
		ordinaryUse: "TestUndoRemovesTheMessagesOfItsGroup",
		needs:       "step, undo a step, message, burst of messages, failure, prepared namespaces, task behind a withheld message",
		seed:        15,
		expect:      expectMessagesAfterUndo,
	}, {
		reason:      "a resumed message keeps its own resources",
		ordinaryUse: "TestResumedMessageGetsTheResourcesOfItsLoop",
		needs:       "loop, message, message with options, resources, failure, resumption, continued loop",
		expect:      expectOwnResources,
	}, {
		reason:      "a deployed reply takes turns by the needs that its loop gives it",
		ordinaryUse: "TestRepliesOfALoopStartInTheirOrder",
		needs:       "loop, objects, early deployment, call, request, request in a loop, scarce workers",
		expect:      expectTurnsByLentNeeds,
	}, {
		reason:      "a resumption gives corrected code to a part that has a checkpoint",
		ordinaryUse: "TestCorrectedCodeReplacesAPartWithACheckpoint",
		needs:       "loop, objects, checkpoint, failure, resumption, second method, continued loop",
		expect:      expectCorrectedParts,
	}, {
		reason:      "a message without retries has those of its loop, with their backoff",
		ordinaryUse: "TestLoopLendsNoRetriesThatItLacks",
		needs:       "loop, message, message with options, retries, backoff, failure, resumption, continued loop, loop with retries",
		expect:      expectLentRetries,
	}, {
		reason:      "a loop keeps the tasks of its setup",
		ordinaryUse: "TestSetupStaysExactlyAsLongAsItsLoop",
		needs:       "loop, prepared namespaces, wait for days",
		expect:      expectSetups,
	}, {
		reason:      "a loop does not continue after a reset of all its variables",
		ordinaryUse: "TestLoopNamesOverwrittenVariables",
		needs:       "loop, remove a namespace, continued loop",
		expect:      expectRefusalAfterReset,
	}, {
		reason:      "a loop is undone with its repair",
		ordinaryUse: "TestUndoLosesNoWorkThatIsNoRepair",
		needs:       "loop, prepared namespaces, failure, set, retry, undo a loop",
		seed:        33,
		expect:      expectUndoWithRepair,
	}, {
		reason:      "a loop passes a wave that has lost all its tasks",
		ordinaryUse: "TestLoopWaitsForAWaveThatHasTasks",
		needs:       "loop, objects, request, request in a loop, relative deadline, wait for days",
		seed:        122,
		expect:      expectNextWave,
	}, {
		reason:      "a deployment is refused if a running loop could not call its method",
		ordinaryUse: "TestLoopsThatLetADeploymentPass",
		needs:       "loop, objects, deploy, remove a deployment, deployment with fewer methods, second method",
		seed:        20,
		expect:      expectRefusedDeployment,
	}, {
		reason:      "a hand-over is refused if the heir lacks a namespace of a loop",
		ordinaryUse: "TestHandOverChecksLoops",
		needs:       "secured farm, loop, failure, hand over a token",
		expect:      expectRefusedHandOver,
	}, {
		reason:      "loops and open jobs keep their expired tokens",
		ordinaryUse: "TestLoopsAndJobsKeepTheirExpiredTokens",
		needs:       "secured farm, expiring token, loop, failure, replace a token, wait for days",
		expect:      expectTokensOfLastingWork,
	}, {
		reason:      "the removal of job j leaves the tasks of a loop j.0 alone",
		ordinaryUse: "TestRemovalOfAJobTakesOnlyItsOwnSubtasks",
		needs:       "map, remove a job, loop, borrowed ID",
		expect:      expectNamesakes,
	}, {
		reason:      "each fold task keeps the results that it folds",
		ordinaryUse: "TestFoldedResultsExpire",
		needs:       "map, fold, failure, keep, retry a job",
		seed:        14,
		expect:      expectResultsOfFolds,
	}, {
		reason:      "a job keeps the record of a removed failure",
		ordinaryUse: "TestRemovalFreesTheIDInOtherJobs",
		needs:       "map, failure, remove, removed failure of a job",
		expect:      expectDismissedFailure,
	}, {
		reason:      "a failure that a retry has replaced is no problem",
		ordinaryUse: "TestReplacedFailureIsNotParked",
		needs:       "map, failure, retry a job",
		expect:      expectNoReplacedProblems,
	}},
}

// expectPartsLikeTheirBatch includes the consequence: other tasks can get the free slots.
func expectPartsLikeTheirBatch(e *evidence, want view) {
	c, isReport := e.accepted().(*Complete)
	if !isReport || len(partsIn(c)) == 0 || e.seen.tasks[c.Task].FoldOf != "" {
		return
	}
	for _, p := range partsIn(c) {
		if e.s.IsLive(p.ID) {
			want[fact{priority, p.ID}] = e.previous[fact{priority, c.Task}]
		}
	}
	priorityOf := func(t *TaskRecord) int {
		p, _ := strconv.Atoi(cmp.Or(want[factOf(priority, t)], e.older[factOf(priority, t)]))
		return p
	}
	e.wantStarts(want, func(a, b *TaskRecord) int {
		return cmp.Or(cmp.Compare(priorityOf(b), priorityOf(a)), e.comparePlaces(a, b))
	})
}

func (e *evidence) comparePlaces(a, b *TaskRecord) int {
	return cmp.Or(cmp.Compare(e.seen.of(a).place, e.seen.of(b).place), cmp.Compare(a.InputSpan().First, b.InputSpan().First))
}

func expectFoldsInTheirPlace(e *evidence, want view) {
	hasMoved := func(t *TaskRecord) bool { return t.FoldOf != "" && e.seen.of(t).place != t.Order }
	if slices.ContainsFunc(e.live(), hasMoved) {
		e.wantStarts(want, e.comparePlaces)
	}
}

// expectTurnsByLentNeeds lets the replies ask at once for the level that their loop adds later.
func expectTurnsByLentNeeds(e *evidence, want view) {
	isReplyInLoop := func(t *sighting) bool { return t.Source() == source.Reply && t.step != "" }
	if e.command == nil || !slices.ContainsFunc(slices.Collect(maps.Values(e.seen.tasks)), isReplyInLoop) {
		return
	}
	e.wantAll(want, e.replayed(func(h *history, command Command) {
		c, isReport := command.(*Complete)
		if !isReport || !h.s.IsLive(c.Task) || h.loopOf(h.s.Task(c.Task)) == nil {
			return
		}
		for _, child := range c.Submits {
			if slices.Contains(c.Replies, child.ID) {
				child.Options.Needs = kinds.WithLevel(child.Options.Needs, h.level)
			}
		}
	}))
}

// precedes reports whether a message was sent before another one, with the same sender and receiver.
func (t *sighting) precedes(other *sighting) bool {
	return t.sender != "" && t.sender == other.sender && t.Namespace == other.Namespace && t.sent < other.sent
}

// expectWaitsBehindWithheld ends a line before the first message that has passed a withheld one.
// The rest of the line has arrived later still, so it waits too.
func expectWaitsBehindWithheld(e *evidence, want view) {
	hasPassed := func(t *sighting) bool {
		return slices.ContainsFunc(e.live(), func(m *TaskRecord) bool {
			return IsWithheld(m) && e.loopOf(m) == nil && e.seen.of(m).precedes(t)
		})
	}
	for _, name := range allNamespaces {
		line := e.line(name)
		first := slices.IndexFunc(line, hasPassed)
		if first < 0 {
			continue
		}
		e.wantLine(want, name, line[:first])
		for _, t := range line[first:] {
			want[factOf(taskState, t.TaskRecord)] = Queued.String()
			want[factOf(obstacle, t.TaskRecord)] = behindMessages
		}
	}
}

// expectOrderOfSending moves each message of a loop behind the last one that precedes it.
func expectOrderOfSending(e *evidence, want view) {
	for _, name := range allNamespaces {
		line := e.line(name)
		bySending := slices.SortedFunc(slices.Values(line), func(a, b *sighting) int { return cmp.Compare(a.sent, b.sent) })
		for _, t := range bySending {
			from, to := slices.Index(line, t), -1
			for i, earlier := range line {
				if earlier.precedes(t) && earlier.step == t.step {
					to = i
				}
			}
			if from < to && e.loopOf(t.TaskRecord) != nil {
				line = slices.Insert(slices.Delete(line, from, from+1), to, t)
				e.wantLine(want, name, line)
			}
		}
	}
}

// expectMessagesAfterUndo follows the table in steps_undo.go.
func expectMessagesAfterUndo(e *evidence, want view) {
	c, changesStep := e.accepted().(*ChangeStep)
	if !changesStep || c.Change != UndoStep {
		return
	}
	group := e.s.StepInfo(c.ID, nil).Group
	stays := func(t *sighting) bool { return t.step == c.ID && t.sender != "" && !slices.Contains(group, t.sender) }
	for _, t := range e.removed() {
		switch wasLive := e.previous[factOf(taskState, t.TaskRecord)] == Queued.String(); {
		case !stays(t):
		case wasLive && slices.Contains(group, t.Namespace):
			want[factOf(taskState, t.TaskRecord)] = Failed.String()
		default:
			e.wantUnchanged(want, t.TaskRecord)
		}
	}
	for _, name := range allNamespaces {
		var line []*sighting
		for id := range strings.FieldsSeq(e.previous[fact{lineOrder, name}]) {
			if t := e.seen.tasks[id]; t.step != c.ID || (stays(t) && !slices.Contains(group, name)) {
				line = append(line, t)
			}
		}
		e.wantLine(want, name, line)
	}
}

// stepTaskOf returns the task with which the step of a task in a namespace runs or is resumed, or nil.
func (e *evidence) stepTaskOf(t *TaskRecord) *Submit {
	if x := e.s.StepInfo(StepOf(t), nil); x != nil && t.Namespace != "" {
		return x.Task
	}
	return nil
}

func expectOwnResources(e *evidence, want view) {
	for _, t := range e.live() {
		asked, step := e.seen.of(t).asked, e.stepTaskOf(t)
		if asked == nil || step == nil || !e.seen.steps[StepOf(t)].isResumed {
			continue
		}
		if own, given := asked.Options.Requires, step.Options.Requires; own != nil && given != nil {
			want[factOf(demand, t)] = demandText(resources.Max(own.Amounts, given.Amounts), max(own.Duration, given.Duration))
		}
	}
}

func expectCorrectedParts(e *evidence, want view) {
	c, opens := e.accepted().(*OpenStep)
	if !opens || !c.Resume || c.Rounds == 0 {
		return
	}
	for _, t := range e.live() {
		hasFailed := e.previous[factOf(taskState, t)] == Failed.String()
		if hasFailed && StepOf(t) == c.ID && t.Parent == "" && e.s.HasCheckpoint(t.ID) {
			want[factOf(taskBody, t)] = string(c.Task.Body)
		}
	}
}

func expectLentRetries(e *evidence, want view) {
	for _, t := range e.live() {
		if step := e.stepTaskOf(t); step != nil && step.Retries > 0 && !e.seen.of(t).hadRetries {
			want[factOf(retries, t)] = retriesText(step.Retries, cmp.Or(backoffOf(t), step.Options.BackoffMax))
		}
	}
}

// expectSetups includes a loop that the event removes, if it cancels tasks of that loop first. These
// tasks can displace a setup while the loop still exists.
func expectSetups(e *evidence, want view) {
	isRemembered := func(loop string) bool {
		cancelsItsTask := func(x Effect) bool {
			return x.Kind == TaskEnded && x.Task.State == Cancelled && e.seen.of(x.Task).step == loop
		}
		return e.s.StepInfo(loop, nil) != nil || slices.ContainsFunc(e.effects, cancelsItsTask)
	}
	for _, t := range e.expired() {
		isOfClient := t.Source() == source.Client || t.Source() == source.Call
		hasShortKeep := t.Options != nil && t.Options.Keep != 0 && t.Options.Keep < Retention
		hasRun := t.State == Succeeded || t.Outdated()
		if isOfClient && hasRun && !hasShortKeep && slices.ContainsFunc(t.setupOf, isRemembered) {
			e.wantUnchanged(want, t.TaskRecord)
		}
	}
}

// expectRefusalAfterReset knows one kind of reset: the removal of namespaces that the loop has created.
func expectRefusalAfterReset(e *evidence, want view) {
	c, opens := e.command.(*OpenStep)
	if opens && e.seen.steps[c.ID].isWiped() {
		e.wantRefusal(want, Conflict)
	}
}

func expectUndoWithRepair(e *evidence, want view) {
	c, changesStep := e.command.(*ChangeStep)
	if !changesStep || c.Change != UndoStep || e.result.Code != Conflict {
		return
	}
	x := e.s.StepDetails(c.ID, nil)
	isBusy := slices.ContainsFunc(e.live(), func(t *TaskRecord) bool { return slices.Contains(x.Group, t.Namespace) })
	if isBusy || x.Rounds == 0 || len(e.seen.steps[c.ID].repairs) == 0 {
		return
	}
	for _, phase := range e.seen.steps[c.ID].repairs {
		if phase == overwritten || (phase == repaired && x.Failures > 0) {
			return
		}
	}
	e.wantAnswer(want, OK)
	want[fact{loopState, c.ID}] = ""
	for _, t := range x.Failed {
		want[factOf(taskState, t)] = ""
	}
}

// expectNextWave admits the messages of a loop in which nothing else is left, and starts the first
// of each line. It knows no limits of workers.
func expectNextWave(e *evidence, want view) {
	for _, x := range e.s.Loops(nil) {
		own := slices.DeleteFunc(e.live(), func(t *TaskRecord) bool { return StepOf(t) != x.ID })
		if x.State != Running || slices.ContainsFunc(own, func(t *TaskRecord) bool { return !IsWithheld(t) }) {
			continue
		}
		for _, t := range own {
			line := fact{lineOrder, t.Namespace}
			ahead := cmp.Or(want[line], e.older[line])
			if ahead == "" {
				want[factOf(taskState, t)] = runningOn("w0")
			}
			want[line] = ahead + stableID(t.ID) + " "
		}
	}
}

// loopsThatCall returns the tasks of the loops that will call a method in a namespace of a pattern.
func (e *evidence) loopsThatCall(pattern string) (tasks []*Submit) {
	isMissing := func(id string) bool { return e.s.Task(id) == nil }
	for _, x := range e.s.Loops(nil) {
		hasFurtherRound := x.Failures == 0 && !x.Stopping && x.Done+1 < x.Rounds
		createsParts := hasFurtherRound || slices.ContainsFunc(e.s.StepDetails(x.ID, nil).CellIDs, isMissing)
		isInPattern := slices.ContainsFunc(x.Group, func(name string) bool { return matchesAny([]string{pattern}, name) })
		if x.State == Running && createsParts && isInPattern && x.Task.Options.Work != "" {
			tasks = append(tasks, x.Task)
		}
	}
	return tasks
}

func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matches, _ := path.Match(pattern, name)
		return matches
	})
}

func expectRefusedDeployment(e *evidence, want view) {
	switch c := e.accepted().(type) {
	case *RemoveDeployment:
		if !c.Force && len(e.loopsThatCall(c.Pattern)) > 0 {
			e.wantRefusal(want, Conflict)
		}
	case *Deploy:
		d := &c.Deployment
		cannotRun := func(t *Submit) bool {
			own := t.Options.Attached
			hasOtherCode := own != nil && !slices.Equal(own.Program[0].Content.Chunks, d.Attached.Program[0].Content.Chunks)
			return hasOtherCode || !slices.Contains(d.Methods, kinds.CallIn(t.Body))
		}
		if !c.Force && slices.ContainsFunc(e.loopsThatCall(d.Pattern), cannotRun) {
			e.wantRefusal(want, Conflict)
		}
	}
}

func expectRefusedHandOver(e *evidence, want view) {
	c, handsOver := e.accepted().(*HandOverToken)
	if !handsOver {
		return
	}
	isForbidden := func(name string) bool { return !matchesAny(e.s.Token(c.To).Namespaces, name) }
	for _, x := range e.s.Loops(nil) {
		used := slices.Clone(x.Group)
		if sharing := x.Task.Options.Sharing; sharing != nil {
			used = append(used, sharing.Imports[0].Name)
		}
		isInherited := e.seen.owner(e.seen.steps[x.ID].token) == c.To
		if isInherited && x.State != Cancelled && slices.ContainsFunc(used, isForbidden) {
			e.wantRefusal(want, Conflict)
		}
	}
}

func expectTokensOfLastingWork(e *evidence, want view) {
	if _, creates := e.accepted().(*CreateToken); !creates { // only then does the farm forget expired tokens
		return
	}
	var needed []string
	for _, x := range e.s.Loops(nil) {
		needed = append(needed, e.seen.steps[x.ID].token)
	}
	for _, j := range e.s.OpenJobs() {
		needed = append(needed, j.By)
	}
	for _, id := range needed {
		f := fact{token, e.seen.owner(id)}
		want[f] = e.previous[f]
	}
}

func expectNamesakes(e *evidence, want view) {
	c, removesJob := e.command.(*RemoveJob)
	if !removesJob {
		return
	}
	for _, t := range e.removed() {
		if t.root != c.ID {
			e.wantUnchanged(want, t.TaskRecord)
		}
	}
	// The older level refuses while a namesake is live.
	isOwn := func(t *TaskRecord) bool { return e.seen.of(t).root == c.ID }
	if j := e.s.Job(c.ID); e.result.Code != Conflict || j.Finished == 0 || slices.ContainsFunc(e.live(), isOwn) {
		return
	}
	e.wantAnswer(want, OK)
	want[fact{jobState, c.ID}] = ""
	for _, t := range e.finished() {
		if isOwn(t) {
			want[factOf(taskState, t)] = ""
		}
	}
}

func expectResultsOfFolds(e *evidence, want view) {
	isFolded := func(id string) bool {
		return id != "" && slices.ContainsFunc(e.live(), func(t *TaskRecord) bool { return t.FoldOf == id })
	}
	for _, t := range e.expired() {
		if isFolded(t.ID) {
			e.wantUnchanged(want, t.TaskRecord)
		}
	}
	if isFolded(e.removedByUser()) {
		e.wantRefusal(want, Conflict)
	}
}

func expectDismissedFailure(e *evidence, want view) {
	t := e.seen.tasks[stableID(e.removedByUser())]
	if t == nil || t.State == Succeeded {
		return
	}
	if j := e.s.Job(t.Job); j != nil && j.Inputs > 0 && j.Created <= t.Submitted {
		e.wantUnchanged(want, t.TaskRecord)
	}
}

func expectNoReplacedProblems(e *evidence, want view) {
	filter, problems := fact{selection, "--state unheard"}, fact{statusLine, "of the kind failed"}
	isReplaced := func(id string) bool { return e.seen.tasks[id].isReplaced }
	if !slices.ContainsFunc(strings.Fields(e.older[fact{selection, "--state failed"}]), isReplaced) { // a heard one counts too
		return
	}
	open := slices.DeleteFunc(strings.Fields(e.older[filter]), isReplaced)
	want[filter] = strings.Join(open, " ")
	if len(open) == 0 {
		want[problems] = strings.TrimPrefix(e.older[problems], "tasks; ")
	}
}
