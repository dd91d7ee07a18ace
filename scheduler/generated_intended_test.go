package scheduler_test

import (
	"bytes"
	"slices"
	"strings"

	"farm/internal/work/source"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

// openLevel has all in which the open level differs from the level of the last release. A release
// empties it.
var openLevel = levelChange{
	newFeatures: []string{cutRound, requestStores, setGroup},
	intended: []intendedDifference{{
		reason:     "a message with the ID of a part does not pass for that part",
		transcript: "namesakes",
		needs:      "step, killed client, message, subtasks, subtask with an ID, borrowed ID, private task",
		occurs:     takesIDOfAPart,
	}, {
		reason:     "a loop has stretches by default, and keeps their rounds until they are stored",
		transcript: "defaultintervals",
		needs:      "loop, run rounds, " + defaultStoreEvery,
		occurs:     opensLoopWithStoreIntervals,
	}, {
		reason:     "a stopping loop gives up a round for which the farm has no worker",
		transcript: "stops",
		needs:      "loop, stop a loop, lose a worker",
		occurs:     stopsWithoutWorker,
	}, {
		reason:     "a loop books no more than its share while other work waits",
		transcript: "shares",
		needs:      "loop, run rounds, resources, map, short attempt",
		occurs:     waitsBesideALoop,
	}, {
		reason:     "other work sees and changes the group of a running loop only between two rounds",
		transcript: "steering",
		needs:      "loop, step, set, fork, " + loopInBusyGroup,
		occurs:     meetsRunningLoop,
	}, {
		reason:     "a loop keeps the files that its messages create within its group",
		transcript: "messagefiles",
		needs:      "loop, objects, message, files of a round",
		occurs:     createsFilesInMessageOfLoop,
	}, {
		reason:     "a failed message, timer or subtask outside a job stays, and has a limit of its own",
		transcript: "keptfailures",
		needs:      "submit, subtasks, permanent failure, wait for days, few kept tasks, keep",
		occurs:     losesFailedSubtask,
	}, {
		reason:     "the success of an input dismisses its failures in earlier jobs",
		transcript: "repairedinputs",
		needs:      "map, reuse, failure",
		occurs:     repairsInput,
	}, {
		reason:     "a removal ends the timers of its namespace, and those of others refuse it",
		transcript: "timers",
		needs:      "remove a namespace, submit, delay",
		occurs:     removesBesideTimers,
	}},
	avoided: []string{defaultStoreEvery, "store now and then", "model loop", "run rounds", "step in a loop", loopInBusyGroup, "few kept tasks", "keep"},
}

// losesFailedSubtask reports whether a failed subtask outside a job has expired, or counts for a
// small limit.
func losesFailedSubtask(h *history, _ *event) bool {
	hasExpired := slices.ContainsFunc(h.failedSubtasks, func(t *Task) bool {
		keep := Retention
		if t.Options != nil && t.Options.Keep != 0 {
			keep = t.Options.Keep
		}
		return t.Finished+keep <= h.s.Clock
	})
	h.failedSubtasks = slices.DeleteFunc(h.finished(), func(t *Task) bool { return !isFailedSubtask(t) })
	if !h.crowded || len(h.failedSubtasks) == 0 {
		return hasExpired
	}
	const keptFailures, otherFailures = 2, 5 // the limits of a crowded farm
	return hasExpired || len(h.failedSubtasks) >= keptFailures || len(h.failed()) >= otherFailures
}

func isFailedSubtask(t *Task) bool { return t.State == Failed && t.Parent != "" && t.Job == "" }

// repairsInput reports whether an event is the success of an input that has failed in an earlier
// job of the same token. A failure that nobody has heard counts only if all of the work is equal.
func repairsInput(h *history, e *event) bool {
	return slices.ContainsFunc(e.effects, func(x Effect) bool {
		if x.Kind != TaskEnded || !x.Task.Reusable() {
			return false
		}
		return slices.ContainsFunc(h.failed(), func(failed *Task) bool { return isRepairedBy(failed, x.Task) })
	})
}

func isRepairedBy(failed, t *Task) bool {
	if !failed.Parked() || failed.Options.FingerprintOrNil() == nil {
		return false
	}
	isOfEarlierJob := failed.By == t.By && failed.Job != t.Job && failed.Finished <= t.Submitted
	hasSameInput := sumOfInput(failed.InputSpan().First) == sumOfInput(t.InputSpan().First)
	hasSameWork := failed.Options.Fingerprint.Sum == t.Options.Fingerprint.Sum
	isHeard := failed.Hearing() != source.Unheard
	return isOfEarlierJob && hasSameInput && (hasSameWork || isHeard)
}

// removesBesideTimers reports whether an event asks for a removal, or carries one out, in a
// namespace that has timers or messages from itself.
func removesBesideTimers(h *history, e *event) bool {
	removed := map[string]bool{}
	if c, submits := e.command.(*Submit); submits && c.Kind == Drop {
		removed[c.Namespace] = true
	}
	for _, effect := range e.effects {
		if effect.Kind == NamespaceRemoved {
			removed[effect.Namespace] = true
		}
	}
	return slices.ContainsFunc(h.live(), func(t *Task) bool {
		parent := h.s.Task(t.Parent)
		mayBeOwn := t.Parent != "" && (parent == nil || parent.Namespace == t.Namespace)
		return removed[t.Namespace] && (t.IsTimerOfNamespace() || mayBeOwn)
	})
}

// meetsRunningLoop reports whether other work uses the group of a loop that runs, or could notice
// the copies for its readers.
func meetsRunningLoop(h *history, e *event) bool {
	return slices.ContainsFunc(h.s.Loops(nil), func(x *StepInfo) bool {
		if x.State != Running {
			return false
		}
		if c, reports := e.command.(*Complete); reports && h.s.Memory().Max == MemoryForSmallWorkBudgets {
			if len(c.Delta.Put) > 0 && strings.HasPrefix(c.Task, x.ID+"/") { // the copies for readers can fill the entry
				return true
			}
		}
		if c, submits := e.command.(*Submit); submits {
			isOriginal := func(name string) bool { return c.Kind == Fork && bytes.Equal(c.Body, ForkBody(name)) }
			t := h.s.Task(c.ID)
			usesMember := t != nil && isOtherWork(t, x.ID, x.Group)
			if slices.Contains(x.Group, c.Namespace) || slices.ContainsFunc(x.Group, isOriginal) || usesMember {
				return true
			}
		}
		return h.hasOtherWork(x.ID, x.Group)
	})
}

// hasOtherWork reports whether a live task outside a loop uses a member of a group.
func (h *history) hasOtherWork(loop string, group []string) bool {
	return slices.ContainsFunc(h.live(), func(t *Task) bool { return isOtherWork(t, loop, group) })
}

func isOtherWork(t *Task, loop string, group []string) bool {
	isMember := func(name string) bool { return slices.Contains(group, name) }
	return StepOf(t) != loop && slices.ContainsFunc(t.Namespaces(), isMember)
}

// createsFilesInMessageOfLoop reports whether an event is the success of a loop's message that has
// created files in a member of the group. Only the newer farm then has their chunks.
func createsFilesInMessageOfLoop(h *history, e *event) bool {
	report, isReport := e.command.(*Complete)
	if !isReport || report.Files == nil {
		return false
	}
	return slices.ContainsFunc(e.effects, func(x Effect) bool {
		if x.Kind != TaskEnded || x.Task.ID != report.Task || x.Task.State != Succeeded || x.Task.IsPart() {
			return false
		}
		step := h.s.StepInfo(StepOf(x.Task), nil)
		return step != nil && step.Rounds > 0 && slices.Contains(step.Group, x.Task.Namespace)
	})
}

// waitsBesideALoop reports whether other work waits for a worker while a loop keeps slots.
func waitsBesideALoop(h *history, _ *event) bool {
	return slices.ContainsFunc(h.s.Loops(nil), func(x *StepInfo) bool {
		waits := func(t *Task) bool {
			isFirst := t.Namespace == "" || h.s.Head(t.Namespace) == t
			return isFirst && t.State == Queued && StepOf(t) != x.ID && h.s.Waiting(t)
		}
		return KeptSlots(h.s, x.ID) > 0 && slices.ContainsFunc(h.live(), waits)
	})
}

// opensLoopWithStoreIntervals reports whether an event is the command of a loop that has not asked
// for ordinary rounds.
func opensLoopWithStoreIntervals(_ *history, e *event) bool {
	c, opens := e.command.(*OpenStep)
	if !opens || c.Rounds == 0 || c.Task == nil {
		return false
	}
	return c.StoreEvery != 0 || c.Task.Options == nil || c.Task.Options.FailAfterLosses <= 0
}

// stopsWithoutWorker reports whether a stopping loop has a task that cannot start until somebody
// acts.
func stopsWithoutWorker(h *history, _ *event) bool {
	return slices.ContainsFunc(h.s.Loops(nil), func(x *StepInfo) bool { return x.Stopping && h.s.LoopWaitsFor(x.ID, nil) != "" })
}

// takesIDOfAPart reports whether an event has given a message of a step the ID of one of its parts.
func takesIDOfAPart(h *history, e *event) bool {
	report, isReport := e.command.(*Complete)
	return isReport && slices.ContainsFunc(report.Submits, func(c *Submit) bool {
		t := h.s.Task(c.ID)
		if t == nil || t.Parent == "" {
			return false
		}
		x := h.s.StepDetails(StepOf(t), nil)
		return x != nil && slices.Contains(x.CellIDs, t.ID)
	})
}

// levelChange describes a level by comparison with the one before it.
type levelChange struct {
	newFeatures []string // the actions and features that the older level lacks
	intended    []intendedDifference

	// avoided has the features that occur only in the histories of an intended difference, because
	// they would excuse too many of the mixed histories.
	avoided []string

	planted func(Command) // imitates a rule by changing the commands of the newer farm, or is nil
}

// intendedDifference is a change that the open level makes on purpose. It says only when the levels
// may differ. Its transcript says how.
type intendedDifference struct {
	reason     string
	transcript string // shows the new rule, and the nearest use that the rule must not change
	needs      string // all actions and features of its own histories, separated by ", "

	// occurs reports whether the new rule applies to an event. It sees only the older farm, after
	// the event. From then on, the farms may differ.
	occurs func(older *history, e *event) bool
}

func (d *intendedDifference) subject() *subject {
	return &subject{name: d.needs, frequent: strings.Split(d.needs, ", "), isPure: true}
}
