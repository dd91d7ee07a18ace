package scheduler

import (
	"slices"
	"strings"

	"farm/internal/work/group"
)

// Two scripts give the variables of a loop their first content again. One starts from the top, and
// repeats its setup `var samples []int`, which wipes out the rounds. The other fetches its samples,
// empties the list with `samples = nil`, and asks for more rounds. The content is the same, but the
// task is not.
//
// So from the level recordedSetups on, a mark remembers the work that has prepared its namespace for
// round 1. Only a task that repeats this work leads to a refusal. The history of the namespace is the
// source, so a setup can be missing. Its repetition then gets a warning.

// maxSetups limits loopMark.setups.
const maxSetups = 64

// setupSum identifies the work by which a task changes a variable. For a cell or method, it is the hash
// of the code and the arguments. For a set, it is the hash of the variable's key. The body of a set
// would not do, because it includes the version of the namespace, which differs in each run.
func setupSum(t *TaskRecord, key string) contentSum {
	if t.Kind == Run {
		return sumOfBytes(t.ReadBody())
	}
	return sumOfBytes([]byte(key))
}

// findSetups returns loopMark.setups for a loop that is about to change a namespace for the first time.
// The search ends at the tasks of an earlier loop, whose own setup has prepared the namespace too.
func (d *namespaceStore) findSetups(name string, marks []*loopMark, tasks taskTable) (sums []contentSum) {
	add := func(sum contentSum) {
		if len(sums) < maxSetups && !slices.Contains(sums, sum) {
			sums = append(sums, sum)
		}
	}
	for _, version := range d.history(name) {
		if at := slices.IndexFunc(marks, func(m *loopMark) bool { return strings.HasPrefix(version.Task, m.id+"/") }); at >= 0 {
			for _, sum := range marks[at].setups {
				add(sum)
			}
			break
		}
		t := tasks.find(version.Task)
		switch {
		case t == nil, slices.ContainsFunc(marks, func(m *loopMark) bool { return m.wasEmptiedBy(version) }):
		case t.Kind == Run:
			add(setupSum(t, ""))
		default:
			for _, it := range d.undoOf(name, version.Number).previous {
				if _, setAt, _ := d.item(name, it.Key); setAt == version.Number { // otherwise it has set another value
					add(setupSum(t, it.Key))
				}
			}
		}
	}
	return sums
}

// wasEmptiedBy reports whether a version has done nothing but empty the variables of a loop. Many
// scripts end with such a step. If the script then begins anew in the same namespace, that step must
// not count as the setup of the new loop.
//
// A task without an ID is different, because it can be the reset between two loops. It counts as a
// setup, unless the first loop has already continued after an earlier reset of that variable.
func (m *loopMark) wasEmptiedBy(version Version) bool {
	emptied := 0
	for _, v := range m.variables {
		isEmptied := v.overwriter == version.Task && v.resetAt != 0 && v.repeatedBy == ""
		mayBeReset := v.absorbed == "" && group.LacksName(version.Task)
		if isEmptied && !mayBeReset {
			emptied++
		}
	}
	return m.knowsSetups && emptied == version.Changed
}

// repeatsSetup reports whether a task that changes a variable repeats the work from before round 1. sum
// identifies the new content of the variable. The removal of a namespace always counts as such a
// repetition. Many scripts begin with a removal, and it leaves no history in which to look for it.
func (m *loopMark) repeatsSetup(t *TaskRecord, v *markedVariable, sum contentSum) bool {
	switch k := t.link(); {
	case !m.knowsSetups, k != nil && k.inLoop:
		return false
	case t.Kind == Drop:
		return true
	case t.Kind != Run && sum != v.first: // a set with another value
		return false
	}
	return slices.Contains(m.setups, setupSum(t, v.key))
}
