package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A loop keeps its round, and its namespaces keep the results of the rounds. Other work can
// separate the two. Suppose that a script declares day := 0, and runs a loop of 40 rounds with day++.
// The user stops it after round 5, and starts the script again. The loop would then end on day 35.
//
// So the mark of a loop follows the variables that the loop has changed:
//
//	other work has                                     the loop's command
//	overwritten some of these variables                warns, and continues
//	given all of them their content before round 1     is refused, if a setup has run again (steps_setups.go)
//	put back the values that the loop had left         continues
//
// From the level steeredLoops on, the mark of a running or failed loop follows only a repeated setup.
//
// A loop that still runs builds on a reset value at once. So the reset counts until other work
// changes the variable again, or until a command has continued the loop in spite of the warning.

// sumOfItem returns the sum of the present content of an item.
func (d *namespaceStore) sumOfItem(namespace, key string) contentSum {
	if it, _, there := d.item(namespace, key); there {
		return sumOf(&it)
	}
	return 0
}

// outcomeOf reports whether a delta changes an item, and returns the new item, or nil for a removal.
func (c *Delta) outcomeOf(key string) (it *Item, changes bool) {
	at, isPut := slices.BinarySearchFunc(c.Put, key, func(it Item, key string) int { return strings.Compare(it.Key, key) })
	if isPut {
		return &c.Put[at], true
	}
	_, isDeleted := slices.BinarySearch(c.Delete, key)
	return nil, isDeleted
}

// followLoops updates the marks of a namespace before a task changes it.
func (s *State) followLoops(n *NamespaceRecord, t *TaskRecord, c *Delta) {
	if s.Level < restartedScripts || !s.steps.hasMarks() || c.Empty() {
		return
	}
	marks, hasChanged := s.steps.marksIn(n.Name), false
	if x := s.steps.of(t); x != nil && x.isLoop() && x.has(n.Name) {
		if markOf(marks, x) == nil {
			marks, hasChanged = withMark(marks, x, x.positions[n.Name]), true
		}
		m := markOf(marks, x)
		isFirstChange := len(m.variables) == 0 && !m.isPartial && !m.knowsSetups
		if s.Level >= recordedSetups && isFirstChange {
			m.setups = s.namespaces.findSetups(n.Name, marks, s.tasks)
			m.knowsSetups, hasChanged = true, true
		}
		hasChanged = s.namespaces.markOwnChange(m, x, n, c) || hasChanged
	}
	for _, m := range marks {
		if k := t.link(); k != nil && k.serial == m.serial {
			continue
		}
		x := s.steps.steered[n.Name]
		isSteering := x != nil && x.serial == m.serial && m.isSteeredBy(t, c, x.isSteerable())
		isOwnTimer := s.Level >= steeredLoops && strings.HasPrefix(t.Parent, m.id+"/")
		if isSteering || isOwnTimer {
			continue
		}
		hasChanged = s.namespaces.markOtherWork(m, n, t, c, s.Order) || hasChanged
		if s.Level >= recordedSetups {
			hasChanged = s.namespaces.markOtherVariables(m, n, t, c) || hasChanged
		}
	}
	if hasChanged {
		s.steps.putMarks(n.Name, marks)
	}
}

// isSteeredBy reports whether a change in a running or failed loop is meant for its later rounds. The journal has such
// a change, and the mark does not. The setup of a script that starts again is no steering. After a failure that setup
// has often been edited, so each change of the loop's own variables counts then.
func (m *loopMark) isSteeredBy(t *TaskRecord, c *Delta, isRunning bool) bool {
	repeatsSetup := func(v markedVariable) bool {
		it, changes := c.outcomeOf(v.key)
		return changes && (!isRunning || !m.knowsSetups || m.repeatsSetup(t, &v, sumOf(it)))
	}
	return !slices.ContainsFunc(m.variables, repeatsSetup)
}

// removalOfMarked returns the delta for followLoops before a task removes a namespace.
func (l *stepStore) removalOfMarked(name string) *Delta {
	removal := &Delta{}
	if !l.hasMarks() {
		return removal
	}
	for _, m := range l.marksIn(name) {
		for _, v := range m.variables {
			removal.Delete = append(removal.Delete, v.key)
		}
	}
	removal.Sort()
	return removal
}

// markOwnChange adds a change of the loop itself to its mark, and reports whether the mark has changed.
func (d *namespaceStore) markOwnChange(m *loopMark, x *stepRecord, n *NamespaceRecord, c *Delta) (hasChanged bool) {
	hasChanged = m.opened != x.opened()
	if hasChanged { // the continued loop can read the new variables, so their next change counts
		m.others = slices.DeleteFunc(m.others, otherVariable.isNew)
	}
	m.opened = x.opened()
	add := func(key string) {
		at, isKnown := m.findVariable(key)
		switch {
		case !strings.HasPrefix(key, variablePrefix):
		case !isKnown && len(m.variables) == maxMarkedVariables:
			hasChanged = hasChanged || !m.isPartial
			m.isPartial = true
		case !isKnown:
			m.variables = slices.Insert(m.variables, at, markedVariable{key: key, first: d.sumOfItem(n.Name, key)})
			hasChanged = true
		case m.variables[at].overwriter != "":
			v := &m.variables[at]
			v.absorbed = v.overwriter
			v.forgetOverwriter()
			hasChanged = true
		}
	}
	for _, key := range c.Delete {
		add(key)
	}
	for i := range c.Put {
		add(c.Put[i].Key)
	}
	return hasChanged
}

func (v *markedVariable) forgetOverwriter() { v.overwriter, v.version, v.left = "", 0, 0 }

// culprit returns the task that has overwritten the variable, or "".
func (v *markedVariable) culprit() string { return cmp.Or(v.overwriter, v.absorbed) }

// markOtherWork adds the change of another task to the mark of a loop, and reports whether the mark has changed.
// order is counters.Order.
func (d *namespaceStore) markOtherWork(m *loopMark, n *NamespaceRecord, t *TaskRecord, c *Delta, order uint64) (hasChanged bool) {
	resets := false
	for i := range m.variables {
		v := &m.variables[i]
		it, changes := c.outcomeOf(v.key)
		if !changes {
			continue
		}
		before, sum := *v, sumOf(it)
		if v.overwriter == "" {
			v.overwriter, v.version, v.left = t.ID, n.Version, d.sumOfItem(n.Name, v.key)
		}
		if sum == v.left {
			v.forgetOverwriter()
		}
		v.resetAt, v.repeatedBy = 0, ""
		if v.overwriter != "" && m.repeatsSetup(t, v, sum) {
			v.repeatedBy = t.ID
		}
		resets = resets || (sum == v.first && v.overwriter != "")
		hasChanged = hasChanged || *v != before
	}
	if resets {
		d.markResetVariables(m, n, c, order)
	}
	return hasChanged || resets
}

// markResetVariables marks all variables that have their first content after a delta. That includes
// variables outside the delta, such as a sum that the loop sets to 0 at the end of each round.
func (d *namespaceStore) markResetVariables(m *loopMark, n *NamespaceRecord, c *Delta, order uint64) {
	for i := range m.variables {
		v := &m.variables[i]
		it, changes := c.outcomeOf(v.key)
		sum := sumOf(it)
		if !changes {
			sum = d.sumOfItem(n.Name, v.key)
		}
		if sum == v.first {
			v.resetAt = order
		}
	}
}

// overwrite is a variable of a loop that other work has changed.
type overwrite struct {
	markedVariable
	namespace string
}

// findReset returns one of the overwritten variables if other work has given all variables of a loop
// their first content, and a setup has run again. Otherwise it returns nil. It prefers a variable on
// which the loop has built since.
func (l *stepStore) findReset(x *stepRecord, namespaces *namespaceStore) (found *overwrite) {
	for position, name := range x.group {
		m := markOf(l.marksIn(name), x)
		if m == nil && x.members[position]&memberChanged == 0 {
			continue
		}
		if m == nil || m.isPartial {
			return nil
		}
		for _, v := range m.variables {
			wasReset := v.resetAt >= x.opened()
			if !wasReset && namespaces.sumOfItem(name, v.key) != v.first {
				return nil
			}
			isPreferred := found == nil || v.overwriter == ""
			isBySetup := v.culprit() != "" && (v.repeatedBy != "" || !m.knowsSetups)
			if wasReset && isBySetup && isPreferred {
				found = &overwrite{v, name}
			}
		}
	}
	return found
}

// precedesLoop reports whether another loop has begun in the namespace of a variable since its reset.
func (l *stepStore) precedesLoop(reset *overwrite) bool {
	return slices.ContainsFunc(l.marksIn(reset.namespace), func(m *loopMark) bool { return m.serial > reset.resetAt })
}

// variablesAllowRepeat refuses the command of a loop whose rounds other work has wiped out. hasEnded
// means that the command would run no round.
//
// A script can reset the variables on purpose between two loops, as after a warm-up. When it starts
// again, it must get past the first loop to reach the second.
func (l *stepStore) variablesAllowRepeat(x *stepRecord, hasEnded bool, namespaces *namespaceStore, level uint64) Result {
	if level < restartedScripts || l.adoption.hasBegun() {
		return Result{Code: OK}
	}
	reset := l.findReset(x, namespaces)
	if reset == nil || (hasEnded && l.precedesLoop(reset)) {
		return Result{Code: OK}
	}
	const (
		cause = "task %s has put the variables of loop %s back to their content from before round 1, so its result would be wrong: "
		again = "to begin again, give the loop a new ID; with an ID of its own, a setup runs only once"
	)
	if reset.overwriter == "" {
		return refuse(Conflict, cause+`the loop has run on since, so it is too late to take back that setup; stop it with "farm task cancel %[2]s", and `+again,
			reset.absorbed, x.id)
	}
	takeBack := `take back that setup with "farm ns undo", or restore each namespace`
	if namespaces.getOrEmpty(reset.namespace).Version > reset.version { // a removal ends the history
		takeBack += fmt.Sprintf(` as in "farm ns restore --version %d %s"`, reset.version, reset.namespace)
	}
	return refuse(Conflict, cause+"to keep its rounds, %s, and repeat only the loop's command; "+again, reset.overwriter, x.id, takeBack)
}
