package scheduler_test

import (
	"regexp"
	"slices"
	"strings"

	"farm/internal/work/source"
	. "farm/scheduler"
)

// intendedDifference is a change that a level makes on purpose.
type intendedDifference struct {
	reason  string
	needs   string // the actions and features of a history that has the difference
	matches func(difference) bool
}

// levelPair is a level and the one before it.
type levelPair struct {
	newer       uint64
	newFeatures []string // the actions and features that the older level lacks
	rows        []intendedDifference
}

var levelPairs = []*levelPair{
	{newer: 10, rows: differencesOfLevel10,
		newFeatures: []string{"files of a round", "interrupted step", "paused restore", "run rounds", "skip a message", "store now and then"}},
	{newer: 11, rows: differencesOfLevel11},
}

var differencesOfLevel11 = []intendedDifference{}

// Let each row match as little as possible.
var differencesOfLevel10 = []intendedDifference{
	{"the parts of a batch keep its priority, so that they pass no other user",
		"map, batches, yield", func(d difference) bool {
			before, now := d.tasks()
			return d.aspect == priority && before != nil && now != nil && now.Job != "" && now.Priority < before.Priority
		}},
	{"the parts of a fold task keep its place and its results, which count as memory",
		"map, fold, batches, failure", func(d difference) bool {
			isPart := func(t *TaskRecord) bool { return d.seen.parts[t.ID] }
			before, now := d.tasks()
			isLive := before != nil && now != nil && !before.State.Final()
			startsInPlace := d.aspect == taskState && isLive && now.State == Running
			isHurried := d.aspect == priority && isLive && now.Priority == before.Priority+1 // as in a full memory
			isRefused := d.aspect == answers && strings.Contains(d.newest.refusals, "takes no new work")
			isOutrun := d.aspect == taskState && isLive && now.State == Queued && strings.Contains(d.newest.s.WaitsFor(now), "runs alone")
			lacksMemory := d.aspect == taskState && now != nil && strings.HasPrefix(d.newest.s.WaitsFor(now), "memory of the nodes")
			comesFromParts := startsInPlace || isHurried || isRefused || isOutrun || lacksMemory
			return comesFromParts && slices.ContainsFunc(d.newest.live(), isPart)
		}},
	{"later tasks stay behind the messages that a step withholds",
		"step, killed client, call a sender, message", func(d difference) bool {
			isBehind := d.aspect == obstacle && d.before == ""
			return isBehind || (d.aspect == lineOrder && (differsInTimers(d) || swapsWithheld(d)))
		}},
	{"a loop keeps the order of sending after one of its messages has waited or expired",
		"loop, burst of messages, wait for a change", func(d difference) bool {
			isAffected := func(id string) bool {
				loop, _, isOfLoop := strings.Cut(id, "/r")
				return isOfLoop && d.seen.passings[loop]
			}
			return d.aspect == lineOrder && slices.ContainsFunc(strings.Fields(d.before+d.now), isAffected)
		}},
	{"an undo keeps the messages of senders that it does not restore",
		"step, undo a step, message, failure, prepared namespaces", func(d difference) bool {
			before, now := d.tasks()
			isGone := before == nil || before.State == Cancelled
			return d.aspect == taskState && isGone && now != nil && now.Parent != "" && isOfUndoneStep(d.newest, now)
		}},
	{"a resumed message keeps its own resources",
		"loop, message, message with options, resources, failure, resumption", func(d difference) bool {
			before, now := d.tasks()
			isMessage := before != nil && now != nil && now.Origin() != ""
			if d.aspect != limits || !isMessage {
				return false
			}
			return !bookedFor(before).Covers(bookedFor(now)) || durationOf(now) > durationOf(before)
		}},
	{"a deployed call takes turns by the needs that its loop gives it",
		"loop, objects, deploy, request, resources", func(d difference) bool {
			before, now := d.tasks()
			isLive := before != nil && now != nil && !before.State.Final() && !now.State.Final()
			isRevised := func(t *TaskRecord) bool {
				isReply := t.Source() == source.Reply && t.Deployment() != nil && strings.Contains(t.Origin(), "/r")
				return isReply && !strings.HasPrefix(d.newest.s.WaitsFor(t), "the answer")
			}
			hadTurn := func(t *TaskRecord) bool {
				isReply := t.Source() == source.Reply && strings.Contains(t.Origin(), "/r")
				return isReply && d.newest.s.DeploymentOf(t.Namespace) == now.Deployment()
			}
			followsReply := isLive && now.Deployment() != nil && slices.ContainsFunc(d.newest.finished(), hadTurn)
			meetsReply := isLive && slices.ContainsFunc(d.newest.live(), isRevised)
			return d.aspect == taskState && (meetsReply || followsReply)
		}},
	{"a resumption gives corrected code to a part that has a checkpoint",
		"loop, objects, checkpoint, failure, resumption, second method", func(d difference) bool {
			before, now := d.tasks()
			isPart := before != nil && now != nil && now.Parent == ""
			if !isPart || !d.released.s.HasCheckpoint(before.ID) {
				return false
			}
			loop, _, _ := strings.Cut(now.ID, "/r")
			x := d.newest.s.StepInfo(loop, nil)
			isRefused := d.aspect == taskState && now.State.Final() && x != nil && x.Refusal != "" // the new part cannot be created
			return isRefused || (d.aspect == taskBody && !d.newest.s.HasCheckpoint(now.ID))
		}},
	{"the messages of a loop get its retries, and resumed tasks get a backoff with theirs",
		"loop, message, retries", func(d difference) bool {
			before, now := d.tasks()
			if d.aspect != limits || before == nil || now == nil {
				return false
			}
			isMessage := strings.Contains(now.Origin(), "/r") || messageOfLoop.MatchString(d.name) // a retry removes its origin
			hasLentRetries := isMessage && before.Retries == 0
			mayBeResumed := IsOfStep(now) && d.seen.resumed
			hasLentBackoff := mayBeResumed && backoffOf(before) == 0 && backoffOf(now) > 0
			return now.Retries > 0 && (hasLentRetries || (hasLentBackoff && now.Retries == before.Retries))
		}},
	{"a loop keeps its setup, refuses to continue after a reset, and is undone with its repair",
		"loop, prepared namespaces, wait for days", func(d difference) bool {
			isFinished := d.now == Succeeded.String() || d.now == Failed.String()
			isKept := d.aspect == taskState && d.before == "" && isFinished
			isSetup := isKept && !strings.Contains(d.name, "/") && d.newest.tookEffect["loop"]
			isReset := d.aspect == answers && strings.Contains(d.newest.refusals, "back to their content")
			_, now := d.tasks()
			savesMore := d.aspect == taskState && now != nil && IsPostponed(now) // for the undo, so its report exceeds the portion
			isUndo := d.aspect == answers && d.action == "undo a loop"
			isRepaired := (isUndo || savesMore) && hasLoop(d.newest, func(x *StepDetails) bool { return x.Repaired })
			return isSetup || isReset || isRepaired
		}},
	{"a loop passes a wave that has lost all its tasks",
		"loop, objects, request, relative deadline, wait for days", func(d difference) bool {
			isStalled := func(t *TaskRecord) bool {
				return (stableID(t.ID) == d.name || t.Namespace == d.name) && isInStalledLoop(d.released, t)
			}
			return (d.aspect == taskState || d.aspect == lineOrder) && slices.ContainsFunc(d.released.live(), isStalled)
		}},
	{"deployments and hand-overs are refused if they would fail a loop",
		"loop, objects, deploy, deployment with fewer methods, second method", func(d difference) bool {
			isChecked := slices.Contains([]string{"deploy", "remove a deployment", "hand over a token"}, d.action)
			return d.aspect == answers && isChecked && strings.Contains(d.newest.refusals, "loop ")
		}},
	{"loops and open jobs keep the rights of a token that has expired",
		"secured farm, expiring token, loop, failure, replace a token, wait for days", func(d difference) bool {
			if d.aspect != token || d.before != "" {
				return false
			}
			expires := d.newest.s.Token(d.name).Expires
			return OwnsLoopOrJob(d.newest.s, d.name) && expires != 0 && expires < d.newest.s.Clock
		}},
	{"the removal of job j leaves the tasks of an unrelated loop or task j.0 alone",
		"map, remove a job, loop, borrowed ID", func(d difference) bool {
			return slices.ContainsFunc([]string{"j.0", "j.1"}, func(id string) bool {
				isKept := d.aspect == taskState && d.before == "" && strings.HasPrefix(d.name, id+"/")
				wasRefused := d.aspect == answers && strings.Contains(d.released.refusals, "has submitted task "+id+"/")
				loop := d.newest.s.StepInfo(id, nil)
				isLoop := loop != nil && loop.Rounds > 0
				isUnrelated := isLoop || d.seen.borrowed[id]
				return (isKept || wasRefused) && isUnrelated
			})
		}},
	{"each fold task keeps its results",
		"map, fold, failure, keep, retry a job", func(d difference) bool {
			isFolded := func(t *TaskRecord) bool { return t.FoldOf == d.name }
			return d.aspect == taskState && d.before == "" && slices.ContainsFunc(d.newest.live(), isFolded)
		}},
	{"a job keeps the record of a removed failure",
		"map, failure, remove", func(d difference) bool {
			_, now := d.tasks()
			return d.aspect == taskState && d.before == "" && now != nil && now.Handling() == Dismissed
		}},
	{"a failure that a retry has replaced is no problem",
		"map, failure, retry a job", func(d difference) bool {
			isReplaced := func(t *TaskRecord) bool { return t.Handling() == Replaced }
			isSolved := d.aspect == statusLine && d.name == "of the kind failed" && d.now == strings.TrimPrefix(d.before, "tasks; ")
			return isSolved && slices.ContainsFunc(d.newest.finished(), isReplaced)
		}},
}

// messageOfLoop matches the stable ID of a loop's message.
var messageOfLoop = regexp.MustCompile(`/r\d+-\d+/`)

// isOfUndoneStep reports whether a message stems from a cell of a step that was undone.
func isOfUndoneStep(h *history, t *TaskRecord) bool {
	cell := t.Origin()
	loop, _, _ := strings.Cut(cell, "/r")
	return slices.ContainsFunc([]string{loop, cell[:max(strings.LastIndex(cell, "-"), 0)]}, func(id string) bool {
		x := h.s.StepInfo(id, nil)
		return x != nil && x.Undone
	})
}

// differsInTimers reports whether a line with a message differs only in the places of due timers. A timer can
// follow a withheld message within one command, so it shows no obstacle.
func differsInTimers(d difference) bool {
	hasMessage := false
	timers := map[string]bool{}
	for _, t := range d.newest.live() {
		if t.Namespace == d.name {
			hasMessage = hasMessage || t.Origin() != ""
			timers[stableID(t.ID)] = t.Parent != "" && t.Origin() == "" && t.NotBefore <= d.newest.s.Clock
		}
	}
	isTimer := func(id string) bool { return timers[id] }
	before := slices.DeleteFunc(strings.Fields(d.before), isTimer)
	now := slices.DeleteFunc(strings.Fields(d.now), isTimer)
	// The line shows only its running tasks and the next one, so a timer can hide a task.
	shared := min(len(before), len(now))
	hasTimer := slices.ContainsFunc(strings.Fields(d.before+d.now), isTimer)
	return hasMessage && hasTimer && slices.Equal(before[:shared], now[:shared])
}

// swapsWithheld reports whether a line first differs in that a withheld message is now ahead of a later one, or of a
// dependent or retried task. That task can follow the message within the command that admits both, so it shows no obstacle.
func swapsWithheld(d difference) bool {
	before, now := strings.Fields(d.before), strings.Fields(d.now)
	for i := range min(len(before), len(now)) {
		leader, follower := now[i], before[i]
		if leader == follower {
			continue
		}
		areOfLoops := messageOfLoop.MatchString(leader) && messageOfLoop.MatchString(follower)
		isLater := d.seen.withheld[follower] && d.seen.sent[follower] > d.seen.sent[leader]
		return d.seen.withheld[leader] && (isLater || d.seen.delayed[follower]) && !areOfLoops
	}
	return false
}

// hasLoop reports whether the farm remembers a loop that fulfils a condition.
func hasLoop(h *history, fulfils func(*StepDetails) bool) bool {
	return slices.ContainsFunc(slices.Concat(loopIDs, borrowedIDs), func(id string) bool {
		x := h.s.StepDetails(id, nil)
		return x != nil && x.Rounds > 0 && fulfils(x)
	})
}

// isInStalledLoop reports whether a message belongs to a running loop that withholds all its tasks.
func isInStalledLoop(h *history, message *TaskRecord) bool {
	id, _, _ := strings.Cut(message.Origin(), "/r")
	x := h.s.StepInfo(id, nil)
	if x == nil || x.State != Running || x.Cells > 0 {
		return false
	}
	return !slices.ContainsFunc(h.live(), func(t *TaskRecord) bool {
		return strings.HasPrefix(t.Origin(), id+"/r") && (t.State == Running || t.Blocked() || h.s.Waiting(t))
	})
}
