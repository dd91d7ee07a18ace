package namespaces

import (
	"slices"
	"strings"

	"farm/scheduler/internal/active"
	"farm/scheduler/record"
)

// SumOfItem returns the sum of the present content of an item.
func (d *Store) SumOfItem(namespace, key string) record.ContentSum {
	if it, _, there := d.Item(namespace, key); there {
		return record.SumOf(&it)
	}
	return 0
}

// MarkOtherWork adds the change of another task to the mark of a loop, and reports whether the mark
// has changed. order is Counters.Order.
func (d *Store) MarkOtherWork(m *record.LoopMarker, n *record.Namespace, t *record.Task, c *record.Delta, order uint64) (hasChanged bool) {
	resets := false
	for i := range m.Variables {
		v := &m.Variables[i]
		it, changes := c.OutcomeOf(v.Key)
		if !changes {
			continue
		}
		before, sum := *v, record.SumOf(it)
		if v.Overwriter == "" {
			v.Overwriter, v.Version, v.Left = t.ID, n.Version, d.SumOfItem(n.Name, v.Key)
		}
		if sum == v.Left {
			v.ForgetOverwriter()
		}
		v.ResetAt, v.RepeatedBy = 0, ""
		if v.Overwriter != "" && m.RepeatsSetup(t, v, sum) {
			v.RepeatedBy = t.ID
		}
		resets = resets || (sum == v.First && v.Overwriter != "")
		hasChanged = hasChanged || *v != before
	}
	if resets {
		d.markResetVariables(m, n, c, order)
	}
	return hasChanged || resets
}

// markResetVariables marks all variables that have their first content after a delta. That includes
// variables outside the delta, such as a sum that the loop sets to 0 at the end of each round.
func (d *Store) markResetVariables(m *record.LoopMarker, n *record.Namespace, c *record.Delta, order uint64) {
	for i := range m.Variables {
		v := &m.Variables[i]
		it, changes := c.OutcomeOf(v.Key)
		sum := record.SumOf(it)
		if !changes {
			sum = d.SumOfItem(n.Name, v.Key)
		}
		if sum == v.First {
			v.ResetAt = order
		}
	}
}

// A loop also depends on variables that it only reads. If a script changes its interest rate and
// starts again, the loop has the result for the old rate. The scheduler does not know what a part
// reads, so from the level RecordedSetups on, a mark lists all variables that other work has
// changed. No rule of these levels depends on that list.

// MarkOtherVariables adds the changes of another task to LoopMark.Others, and reports whether that
// list has changed. A variable leaves the list when it gets its content back.
func (d *Store) MarkOtherVariables(m *record.LoopMarker, n *record.Namespace, t *record.Task, c *record.Delta) (hasChanged bool) {
	if t.Order < m.Serial { // a setup that nobody has waited for
		return false
	}
	mark := func(key string, it *record.Item) {
		if _, isOwn := m.FindVariable(key); isOwn || !strings.HasPrefix(key, record.VariablePrefix) {
			return
		}
		at, isKnown := slices.BinarySearchFunc(m.Others, key, func(v record.OtherVariable, key string) int { return strings.Compare(v.Key, key) })
		switch {
		case isKnown && record.SumOf(it) == m.Others[at].Left:
			m.Others = slices.Delete(m.Others, at, at+1)
			hasChanged = true
		case !isKnown && len(m.Others) < record.MaxMarkedVariables:
			if left := d.SumOfItem(n.Name, key); left != record.SumOf(it) {
				m.Others = slices.Insert(m.Others, at, record.OtherVariable{Key: key, Task: t.ID, Left: left})
				hasChanged = true
			}
		}
	}
	for _, key := range c.Delete {
		mark(key, nil)
	}
	for i := range c.Put {
		mark(c.Put[i].Key, &c.Put[i])
	}
	return hasChanged
}

// Two scripts give the variables of a loop their first content again. One starts from the top, and
// repeats its setup `var samples []int`, which wipes out the rounds. The other fetches its samples,
// empties the list with `samples = nil`, and asks for more rounds. The content is the same, but the
// task is not.
//
// So from the level RecordedSetups on, a mark remembers the work that has prepared its namespace
// for round 1. Only a task that repeats this work leads to a refusal. The history of the namespace
// is the source, so a setup can be missing. Its repetition then gets a warning.

// maxSetups limits LoopMark.Setups.
const maxSetups = 64

// FindSetups returns LoopMark.Setups for a loop that is about to change a namespace for the first
// time. The search ends at the tasks of an earlier loop, whose own setup has prepared the namespace
// too.
func (d *Store) FindSetups(name string, marks []*record.LoopMarker, tasks active.Tasks) (sums []record.ContentSum) {
	add := func(sum record.ContentSum) {
		if len(sums) < maxSetups && !slices.Contains(sums, sum) {
			sums = append(sums, sum)
		}
	}
	for _, version := range d.History(name) {
		if at := slices.IndexFunc(marks, func(m *record.LoopMarker) bool { return strings.HasPrefix(version.Task, m.ID+"/") }); at >= 0 {
			for _, sum := range marks[at].Setups {
				add(sum)
			}
			break
		}
		t := tasks.Find(version.Task)
		switch {
		case t == nil, slices.ContainsFunc(marks, func(m *record.LoopMarker) bool { return m.WasEmptiedBy(version) }):
		case t.Kind == record.Run:
			add(record.SetupSum(t, ""))
		default:
			for _, it := range d.UndoOf(name, version.Number).Previous {
				if _, setAt, _ := d.Item(name, it.Key); setAt == version.Number { // otherwise it has set another value
					add(record.SetupSum(t, it.Key))
				}
			}
		}
	}
	return sums
}
