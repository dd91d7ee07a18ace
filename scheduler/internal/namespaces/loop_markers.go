package namespaces

import (
	"slices"
	"strings"

	"farm/scheduler/internal/active"
	"farm/scheduler/record"
)

// A loop marker (record.LoopMarker) tells whether other work has changed the variables of a loop in
// one namespace. With it, the farm refuses a repeated script that would get a wrong result.
// Receipts replace the markers from the level NamespaceReceipts on. Package loops keeps the
// markers, and the functions here compare them with the items.

// SumOfItem returns the checksum of the present content of an item, or 0 if there is none.
func (s *Store) SumOfItem(namespace, key string) record.ContentSum {
	if it, _, there := s.Item(namespace, key); there {
		return record.SumOf(&it)
	}
	return 0
}

// MarkOtherWork records in the marker of a loop that a task outside the loop is about to change
// variables which the loop has written. It reports whether the marker has changed. order is the
// present value of Counters.Order.
func (s *Store) MarkOtherWork(m *record.LoopMarker, n *record.Namespace, t *record.Task, c *record.Delta, order uint64) (hasChanged bool) {
	resets := false
	for i := range m.Variables {
		v := &m.Variables[i]
		it, changes := c.OutcomeOf(v.Key)
		if !changes {
			continue
		}
		before, sum := *v, record.SumOf(it)
		// The first task that overwrites the variable records what the loop had left there. A task
		// that puts that content back ends the overwrite.
		if v.Overwriter == "" {
			v.Overwriter, v.Version, v.Left = t.ID, n.Version, s.SumOfItem(n.Name, v.Key)
		}
		if sum == v.Left {
			v.ForgetOverwriter()
		}
		v.ResetAt, v.RepeatedBy = 0, ""
		if v.Overwriter != "" && m.RepeatsSetup(t, v, sum) {
			v.RepeatedBy = t.ID
		}
		// First is the checksum of the content before the loop's first change.
		resets = resets || (sum == v.First && v.Overwriter != "")
		hasChanged = hasChanged || *v != before
	}
	if resets {
		s.markResetVariables(m, n, c, order)
	}
	return hasChanged || resets
}

// markResetVariables marks all variables that have their first content after a delta. That includes
// variables outside the delta, such as a sum that the loop sets to 0 at the end of each round.
func (s *Store) markResetVariables(m *record.LoopMarker, n *record.Namespace, c *record.Delta, order uint64) {
	for i := range m.Variables {
		v := &m.Variables[i]
		it, changes := c.OutcomeOf(v.Key)
		sum := record.SumOf(it)
		if !changes {
			sum = s.SumOfItem(n.Name, v.Key)
		}
		if sum == v.First {
			v.ResetAt = order
		}
	}
}

// A loop also depends on variables that it only reads. If a script changes its interest rate and
// starts again, the loop has the result for the old rate. The scheduler does not know what a part
// reads, so from the level RecordedSetups on, a marker lists all variables that other work has
// changed. No rule of these levels depends on that list.

// MarkOtherVariables adds the changes of another task to LoopMarker.Others, and reports whether
// that list has changed. A variable leaves the list when it gets its content back.
func (s *Store) MarkOtherVariables(m *record.LoopMarker, n *record.Namespace, t *record.Task, c *record.Delta) (hasChanged bool) {
	if t.Order < m.Serial { // submitted before the loop, as a setup that nobody has waited for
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
			if left := s.SumOfItem(n.Name, key); left != record.SumOf(it) {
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
// So from the level RecordedSetups on, a marker remembers the work that has prepared its namespace
// for round 1. Only a task that repeats this work leads to a refusal. The history of the namespace
// is the source, so a setup can be missing. Its repetition then gets a warning.

// maxSetups limits LoopMarker.Setups.
const maxSetups = 64

// FindSetups returns LoopMarker.Setups for a loop that is about to change a namespace for the first
// time. The search ends at the tasks of an earlier loop, whose own setup has prepared the namespace
// too.
func (s *Store) FindSetups(name string, marks []*record.LoopMarker, tasks active.Tasks) (sums []record.ContentSum) {
	add := func(sum record.ContentSum) {
		if len(sums) < maxSetups && !slices.Contains(sums, sum) {
			sums = append(sums, sum)
		}
	}
	for _, version := range s.History(name) {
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
			for _, it := range s.UndoOf(name, version.Number).Previous {
				if _, setAt, _ := s.Item(name, it.Key); setAt == version.Number { // otherwise it has set another value
					add(record.SetupSum(t, it.Key))
				}
			}
		}
	}
	return sums
}
