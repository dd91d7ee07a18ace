package scheduler

import (
	"fmt"
	"slices"
	"strings"
)

// A task is blocked if its code has found a condition to be false. It is then in no line and has no
// worker. The next change of one of its namespaces queues it again.
//
// A handler names its namespaces only in its report, and can add a time at which its wait ends in any case. Such a task
// is both blocked and delayed. The first of the two events ends both waits.

// MaxBlocked is the number of tasks that can wait for changes of one namespace.
const MaxBlocked = 10_000

// Blocked reports whether the task waits for a change of one of its namespaces.
func (t *TaskRecord) Blocked() bool {
	return t.Options != nil && t.Options.Sharing != nil && t.Options.Sharing.Blocked
}

// blockedTasks knows which tasks wait for which namespaces.
type blockedTasks struct {
	byNamespace map[string][]*TaskRecord // each list by TaskRecord.Order
	changed     []string                 // changed namespaces whose tasks are still blocked
	handOvers   []handOver               // likewise, see transaction_condition.go
	longest     fullest                  // lengths of the lists in byNamespace
}

func newBlockedTasks() blockedTasks {
	return blockedTasks{byNamespace: map[string][]*TaskRecord{}, longest: fullest{limit: MaxBlocked}}
}

// setList replaces the tasks that wait for a namespace.
func (b *blockedTasks) setList(name string, list []*TaskRecord) {
	b.longest.move(name, uint64(len(b.byNamespace[name])), uint64(len(list)))
	if len(list) == 0 {
		delete(b.byNamespace, name)
		return
	}
	b.byNamespace[name] = list
}

// allows checks that a task can be blocked. newNames has the namespaces that it is about to import.
func (b *blockedTasks) allows(t *TaskRecord, newNames ...string) Result {
	names := append(t.Namespaces(), newNames...)
	switch {
	case len(names) == 0:
		return refuse(Invalid, "the task would wait forever, because it uses no namespace: run it in one, or import one")
	case t.FoldOf != "":
		return refuse(Invalid, "a fold cannot wait, because later results would overtake it")
	}
	for _, name := range names {
		if len(b.byNamespace[name]) >= MaxBlocked {
			return refuse(Limit, "%d tasks wait for a change of namespace %s, which is the limit", MaxBlocked, name)
		}
	}
	return Result{Code: OK}
}

func (b *blockedTasks) add(t *TaskRecord) {
	t.sharing().Blocked = true
	if !t.isDelayed() {
		t.placing.CountDeferred(1)
	}
	for _, name := range t.Namespaces() {
		i, _ := slices.BinarySearchFunc(b.byNamespace[name], t, compareInLine)
		b.setList(name, slices.Insert(b.byNamespace[name], i, t))
	}
}

func (b *blockedTasks) remove(t *TaskRecord) {
	t.sharing().Blocked = false
	if !t.isDelayed() {
		t.placing.CountDeferred(-1)
	}
	for _, name := range t.Namespaces() {
		list := b.byNamespace[name]
		if i, found := slices.BinarySearchFunc(list, t, compareInLine); found {
			b.setList(name, slices.Delete(list, i, i+1))
		}
	}
}

// limitWait lets a task that has just been blocked run again at a calendar time. 0 means never.
func (s *State) limitWait(t *TaskRecord, until int64) {
	if until <= 0 || s.Level < WaitingHandlers || !t.IsTransaction() {
		return
	}
	t.NotBefore = max(s.moment().logTime(min(until, s.Today()+maxDelay)), s.Clock+1)
	t.Options.At = t.NotBefore          // it follows corrections of the calendar
	if s.pending.redating.contains(t) { // but this one is in its time already
		t.Options.At = 0
	}
	s.delayed.add(t)
}

// dropWaitLimit is the opposite of limitWait, for a wait that ends before its time.
func (d *delayedTasks) dropWaitLimit(t *TaskRecord) {
	if t.isDelayed() {
		d.remove(t)
		t.NotBefore, t.Options.At = 0, 0
	}
}

// markChanged records that a namespace has changed.
func (b *blockedTasks) markChanged(name string) {
	if len(b.byNamespace[name]) > 0 {
		b.changed = append(b.changed, name)
	}
}

// take removes and returns the tasks of a namespace that it selects.
func (b *blockedTasks) take(name string, selects func(*TaskRecord) bool) (taken []*TaskRecord) {
	left := slices.DeleteFunc(b.byNamespace[name], func(t *TaskRecord) bool {
		selected := selects(t)
		if selected {
			taken = append(taken, t)
		}
		return selected
	})
	b.setList(name, left)
	for _, t := range taken {
		b.remove(t)
	}
	return taken
}

// Numbers of tasks and namespaces that the search for a cycle examines.
const (
	maxCycleSteps   = 512
	shortCycleSteps = 32 // if it runs for every waiting task
)

// Cycle returns the IDs of blocked tasks that wait for each other, beginning with t, or nil. Each of
// them imports a namespace that the next one would change, and in which no task is in line. A new
// task can still end the cycle.
func (s *State) Cycle(t *TaskRecord) []string { return s.findCycle(t, maxCycleSteps) }

func (s *State) findCycle(t *TaskRecord, maxSteps int) []string {
	if !t.Blocked() || t.isDelayed() {
		return nil
	}
	steps, seen := 0, map[*TaskRecord]bool{}
	var search func(from *TaskRecord) []string
	search = func(from *TaskRecord) []string {
		seen[from] = true
		for _, im := range from.Options.imports() {
			steps++
			if steps > maxSteps || s.Head(im.Name) != nil {
				return nil
			}
			for _, next := range s.blocked.byNamespace[im.Name] {
				steps++
				switch {
				case steps > maxSteps:
					return nil
				case !next.supplies(im), next.isDelayed():
				case next == t:
					return []string{from.ID}
				case !seen[next]:
					if rest := search(next); rest != nil {
						return slices.Insert(rest, 0, from.ID)
					}
				}
			}
		}
		return nil
	}
	return search(t)
}

// supplies reports whether t would change the import of another task. Two tasks that both write an
// import, such as two readers of a mailbox, compete and do not supply each other.
func (t *TaskRecord) supplies(im Import) bool {
	i, found := t.findImport(im.Name)
	return t.Namespace == im.Name || found && !im.Written && t.Options.imports()[i].Written
}

// describeBlocked describes for people why a blocked task waits.
func (s *State) describeBlocked(t *TaskRecord) string {
	text := "a change of namespace " + someOf(t.Namespaces(), " or ")
	switch c := t.condition(); {
	case t.isDelayed():
		return text + ", or the end of its waiting time"
	case c.Closes:
		return "earlier messages of its sender, which wait for room in a channel"
	case c.Sent:
		text += "; the task sends a message before it waits, but nobody gets that message until the task has ended, so no answer can come: wait for it in a second task"
	}
	if ids := s.Cycle(t); ids != nil {
		slices.Sort(ids)
		text += "; tasks " + someOf(ids, " and ") + " wait for each other"
	}
	return text
}

// someOf lists the first names for people. last stands before the last part.
func someOf(names []string, last string) string {
	const named = 4
	switch n := len(names); {
	case n == 1:
		return names[0]
	case n <= named:
		return strings.Join(names[:n-1], ", ") + last + names[n-1]
	}
	return fmt.Sprintf("%s%s%d more", strings.Join(names[:named], ", "), last, len(names)-named)
}
