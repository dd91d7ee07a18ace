package scheduler

import (
	"slices"
	"strings"

	"farm/internal/work/kinds"
)

// Only committed state may act outside the group of a loop. A message waits for its wave anyway, so a store
// can come before it. But some effects begin with the report itself, and no drop could take them back.
// Below the level defaultStretches, they fail their task. From then on, see steps_stretch_effects.go.

// storeEveryAllowed checks OpenStep.StoreEvery for a loop with the given part.
func storeEveryAllowed(c *OpenStep, part *Submit, level uint64) Result {
	if c.StoreEvery == 0 {
		return Result{Code: OK}
	}
	switch {
	case level < storedStretches:
		return refuse(Invalid, "--store-every (StoreEvery) needs feature level %d", storedStretches)
	case c.Rounds == 0:
		return refuse(Invalid, "--store-every (StoreEvery) needs --rounds (Rounds)")
	case c.StoreEvery < 0 || c.StoreEvery > maxStoreEvery:
		return refuse(Invalid, "--store-every (StoreEvery) must be positive, and at most %d hours", maxStoreEvery/second/3600)
	}
	o := part.asStepTask().Options
	switch {
	case actsOutside(o.Needs):
		return refuse(Invalid, "with --store-every (StoreEvery) rounds can repeat, so they get no grant for the network or for writing: "+
			"leave out one of the two, or keep the files that the rounds create")
	case level >= defaultStretches: // such loops have ordinary rounds, see mayRepeat
	case len(o.imports()) > 0:
		return refuse(Invalid, "a loop with --store-every (StoreEvery) cannot import namespaces: send messages, or leave out the flag")
	case o.FailAfterLosses > 0:
		return refuse(Invalid, "with --store-every (StoreEvery) rounds repeat after each loss, so the losses can have no limit")
	}
	return Result{Code: OK}
}

// actsOutside reports whether needs include a grant to change something outside the farm.
func actsOutside(needs []string) bool {
	return kinds.MayWrite(needs) || slices.Contains(needs, kinds.Grant{Access: kinds.Network}.Capability())
}

// stretchesAllow checks the report of any task against the rules for the members of a loop with stretches.
func (l *stepStore) stretchesAllow(t *TaskRecord, c *Complete, at moment) Result {
	x := l.of(t)
	if x == nil || !x.has(t.Namespace) {
		return Result{Code: OK}
	}
	h := &x.stretch
	if h.every == 0 && !h.isOpen() {
		return Result{Code: OK}
	}
	if h.isOpen() && !x.isStoreTask(t) && !c.Delta.Empty() {
		return refuse(Invalid, "the worker reported variables between two stores")
	}
	if deed := earlyEffect(t, c, at); deed != "" && at.level < defaultStretches {
		return refuse(Invalid, "a loop with --store-every (StoreEvery) cannot %s: resume it without that flag", deed)
	}
	return Result{Code: OK}
}

// earlyEffect names something that a report would do before the next store, or returns "".
func earlyEffect(t *TaskRecord, c *Complete, at moment) string {
	switch {
	case c.Status == Blocked:
		return "wait in farm.Wait"
	case c.Status == Incomplete, c.Status == Success && c.Access != nil:
		return "import namespaces"
	case c.Status != Success:
		return ""
	case c.Removes:
		return "remove its namespaces"
	case len(c.Replies) > 0:
		return "send requests"
	case len(c.Timers) > 0:
		return "set or cancel timers"
	}
	for _, child := range c.Submits {
		switch {
		case child.isTimerLink(t, at):
			return "set or cancel timers"
		case !strings.Contains(child.ID, "/"):
			return "choose the IDs of tasks"
		case child.Options.unique() != nil:
			return "use unique keys"
		case child.Job != "":
			return "add tasks to jobs"
		}
	}
	return ""
}

// hasSource reports whether an encoded api.Work has source, and not only the call of a stored function.
func hasSource(body []byte) (has bool) {
	const sourceField = 1
	readFields(body, func(field uint64, _ []byte, _ bool) { has = has || field == sourceField })
	return has
}
