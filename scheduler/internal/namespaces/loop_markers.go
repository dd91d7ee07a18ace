package namespaces

import (
	"slices"
	"strings"

	"farm/scheduler/internal/active"
	"farm/scheduler/record"
)

// A loop marker (record.LoopMarker) tells whether other work has changed the variables of a loop in
// one namespace. Suppose that a script declares day := 0, and runs a loop with day++. If the user
// stops the loop and starts the script again, the declaration wipes out the rounds so far. The
// marker lets the farm refuse such a script. Receipts replace the markers from the level
// NamespaceReceipts on.
//
// Package loops keeps the markers, and the functions here compare them with the items. They compare
// checksums, of which a marker has two for each variable: First is the content before the loop's
// first change, and Left is the content that the loop has left. To reset a variable is to give it
// the content First again.

// SumOfItem returns the checksum of the present content of an item, or 0 if there is none.
func (s *Store) SumOfItem(namespace, key string) record.ContentSum {
	if item, _, exists := s.Item(namespace, key); exists {
		return record.SumOf(&item)
	}
	return 0
}

// MarkOtherWork records in the marker of a loop that a task outside the loop is about to change
// variables which the loop has written. It reports whether the marker has changed. order is the
// present value of Counters.Order.
func (s *Store) MarkOtherWork(marker *record.LoopMarker, ns *record.Namespace, task *record.Task, delta *record.Delta, order uint64) (hasChanged bool) {
	resetsSome := false
	for i := range marker.Variables {
		variable := &marker.Variables[i]
		item, isInDelta := delta.OutcomeOf(variable.Key)
		if !isInDelta {
			continue
		}
		before := *variable
		newSum := record.SumOf(item)
		// The first task that overwrites the variable records what the loop had left there. A task
		// that puts that content back ends the overwrite.
		if variable.Overwriter == "" {
			variable.Overwriter = task.ID
			variable.Version = ns.Version
			variable.Left = s.SumOfItem(ns.Name, variable.Key)
		}
		if newSum == variable.Left {
			variable.ForgetOverwriter()
		}
		isOverwritten := variable.Overwriter != ""
		// These two fields describe only the newest change of the variable.
		variable.ResetAt, variable.RepeatedBy = 0, ""
		if isOverwritten && marker.RepeatsSetup(task, variable, newSum) {
			variable.RepeatedBy = task.ID
		}
		resetsSome = resetsSome || (isOverwritten && newSum == variable.First)
		hasChanged = hasChanged || *variable != before
	}
	if resetsSome {
		s.markResetVariables(marker, ns, delta, order)
	}
	return hasChanged || resetsSome
}

// markResetVariables marks all variables that have their first content after a delta. That includes
// variables outside the delta, such as a sum that the loop sets to 0 at the end of each round.
func (s *Store) markResetVariables(marker *record.LoopMarker, ns *record.Namespace, delta *record.Delta, order uint64) {
	for i := range marker.Variables {
		variable := &marker.Variables[i]
		item, isInDelta := delta.OutcomeOf(variable.Key)
		sum := record.SumOf(item)
		if !isInDelta {
			sum = s.SumOfItem(ns.Name, variable.Key)
		}
		if sum == variable.First {
			variable.ResetAt = order
		}
	}
}

// A loop also depends on variables that it only reads. If a script changes its interest rate and
// starts again, the loop has the result for the old rate. The scheduler does not know what a part
// reads, so from the level RecordedSetups on, a marker lists all variables that other work has
// changed. No rule of the markers depends on that list. Package receipts reads it when it replaces
// a marker.

// MarkOtherVariables adds the changes of another task to LoopMarker.Others, and reports whether
// that list has changed. A variable leaves the list when it gets its content back.
func (s *Store) MarkOtherVariables(marker *record.LoopMarker, ns *record.Namespace, task *record.Task, delta *record.Delta) (hasChanged bool) {
	// A task that was submitted before the loop is a setup for which the script has not waited.
	if task.Order < marker.Serial {
		return false
	}
	compareKey := func(v record.OtherVariable, key string) int { return strings.Compare(v.Key, key) }
	mark := func(key string, item *record.Item) {
		if _, isOfLoop := marker.FindVariable(key); isOfLoop || !strings.HasPrefix(key, record.VariablePrefix) {
			return
		}
		i, isListed := slices.BinarySearchFunc(marker.Others, key, compareKey)
		switch {
		case isListed && record.SumOf(item) == marker.Others[i].Left:
			marker.Others = slices.Delete(marker.Others, i, i+1)
			hasChanged = true
		case !isListed && len(marker.Others) < record.MaxMarkedVariables:
			if oldSum := s.SumOfItem(ns.Name, key); oldSum != record.SumOf(item) {
				marker.Others = slices.Insert(marker.Others, i, record.OtherVariable{Key: key, Task: task.ID, Left: oldSum})
				hasChanged = true
			}
		}
	}
	for _, key := range delta.Delete {
		mark(key, nil)
	}
	for i := range delta.Put {
		mark(delta.Put[i].Key, &delta.Put[i])
	}
	return hasChanged
}

// Two kinds of script give the variables of a loop their first content again. One starts from the
// top, and repeats its setup `var samples []int`, which wipes out the rounds. The other fetches its
// samples, empties the list with `samples = nil`, and asks for more rounds. The content is the
// same, but the task is not.
//
// So from the level RecordedSetups on, a marker remembers the work that has prepared its namespace
// for round 1. Only a task that repeats this work leads to a refusal. The marker learns this work
// from the history of the namespace, which has only the last versions. The repetition of an older
// setup therefore gets only a warning.

// maxSetups limits LoopMarker.Setups.
const maxSetups = 64

// FindSetups returns LoopMarker.Setups for a loop that is about to change a namespace for the first
// time. The search ends at the tasks of an earlier loop, whose own setup has prepared the namespace
// too.
func (s *Store) FindSetups(namespace string, markers []*record.LoopMarker, tasks active.Tasks) (sums []record.ContentSum) {
	add := func(sum record.ContentSum) {
		if len(sums) < maxSetups && !slices.Contains(sums, sum) {
			sums = append(sums, sum)
		}
	}
	for _, version := range s.History(namespace) {
		// The IDs of a loop's tasks begin with the ID of the loop.
		madeVersion := func(m *record.LoopMarker) bool { return strings.HasPrefix(version.Task, m.ID+"/") }
		if i := slices.IndexFunc(markers, madeVersion); i >= 0 {
			for _, sum := range markers[i].Setups {
				add(sum)
			}
			break
		}
		// A version that has only emptied the variables of an earlier loop is no setup.
		wasEmptied := func(m *record.LoopMarker) bool { return m.WasEmptiedBy(version) }
		task := tasks.Find(version.Task)
		if task == nil || slices.ContainsFunc(markers, wasEmptied) {
			continue
		}
		if task.Kind == record.Run {
			add(record.SetupSum(task, ""))
			continue
		}
		// The task has run no code. It is the setup of each item that still has its value.
		for _, item := range s.UndoOf(namespace, version.Number).Previous {
			if _, lastChange, _ := s.Item(namespace, item.Key); lastChange == version.Number {
				add(record.SetupSum(task, item.Key))
			}
		}
	}
	return sums
}
