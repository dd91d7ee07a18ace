package loops

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A loop marker is a record in each member that remembers which variables the loop has changed.
// Receipts have replaced the markers, so these rules serve only the replay of logs, and farms with
// a node of release 0.11.
//
// A loop keeps its round, and its namespaces keep the results of the rounds. Other work can
// separate the two. Suppose that a script declares day := 0, and runs a loop of 40 rounds with
// day++. The user stops it after round 5, and starts the script again. The loop would then end on
// day 35.
//
// So the marker of a loop follows the variables that the loop has changed:
//
//	other work has                                     the loop's command
//	overwritten some of these variables                warns, and continues
//	given all of them their content before round 1     is refused, if a setup has run again
//	put back the values that the loop had left         continues
//
// From the level SteeredLoops on, the marker of a running or failed loop follows only a repeated
// setup.
//
// A loop that still runs builds on a reset value at once. So the reset counts until other work
// changes the variable again, or until a command has continued the loop in spite of the warning.

// HasMarkers reports whether the farm remembers a loop, and has not replaced the markers by
// receipts.
func (l *Store) HasMarkers() bool {
	return l.Adoption.KeepsMarks() && (len(l.loops) > 0 || l.closed[loopClass].bytes > 0)
}

// addMarkerForPart gives a member the marker of its loop in the first round. A namespace that the
// loop never changes needs the marker too, or its setup would expire.
func (l *Store) addMarkerForPart(x *Step, position int, level uint64) {
	if level < since.RestartedScripts || x.Round != 1 || !l.Adoption.KeepsMarks() {
		return
	}
	name := x.Group[position]
	if markers := l.MarkersIn(name); MarkerOf(markers, x) == nil {
		l.putMarkers(name, withMarker(markers, x, position))
	}
}

// withMarker adds the marker of a loop to the markers of a namespace in its group.
func withMarker(markers []*record.LoopMarker, x *Step, position int) []*record.LoopMarker {
	hasChangedIt := x.Members[position]&MemberChanged != 0 // before this level, or under a marker that MaxMarks has pushed out
	markers = append(markers, &record.LoopMarker{ID: x.ID, Serial: x.Serial, Opened: x.opened(), IsPartial: hasChangedIt})
	return markers[max(len(markers)-record.MaxMarks, 0):]
}

// opened returns Counters.Order at the newest command that has begun or continued a loop.
func (x *Step) opened() uint64 { return max(x.Serial, x.Continued) }

// UpdateMarkers updates the loop markers of a namespace before a task changes it.
func (l *Store) UpdateMarkers(d *namespaces.Store, n *record.Namespace, t *record.Task, c *record.Delta, tasks active.Tasks, counters *record.Counters) {
	if counters.Level < since.RestartedScripts || !l.HasMarkers() || c.Empty() {
		return
	}
	markers, hasChanged := l.MarkersIn(n.Name), false
	if x := l.StepOf(t); x != nil && x.IsLoop() && x.Has(n.Name) {
		if MarkerOf(markers, x) == nil {
			markers, hasChanged = withMarker(markers, x, x.Positions[n.Name]), true
		}
		m := MarkerOf(markers, x)
		isFirstChange := len(m.Variables) == 0 && !m.IsPartial && !m.KnowsSetups
		if counters.Level >= since.RecordedSetups && isFirstChange {
			m.Setups = d.FindSetups(n.Name, markers, tasks)
			m.KnowsSetups, hasChanged = true, true
		}
		hasChanged = markOwnChange(d, m, x, n, c) || hasChanged
	}
	for _, m := range markers {
		// The tasks of a loop are no other work for its own marker.
		if k := t.Link(); k != nil && k.Serial == m.Serial {
			continue
		}
		x := l.steered[n.Name]
		isSteering := x != nil && x.Serial == m.Serial && m.IsSteeredBy(t, c, x.IsSteerable())
		isOwnTimer := counters.Level >= since.SteeredLoops && strings.HasPrefix(t.Parent, m.ID+"/")
		if isSteering || isOwnTimer {
			continue
		}
		hasChanged = d.MarkOtherWork(m, n, t, c, counters.Order) || hasChanged
		if counters.Level >= since.RecordedSetups {
			hasChanged = d.MarkOtherVariables(m, n, t, c) || hasChanged
		}
	}
	if hasChanged {
		l.putMarkers(n.Name, markers)
	}
}

// markOwnChange adds a change of the loop itself to its marker, and reports whether the marker has
// changed.
func markOwnChange(d *namespaces.Store, m *record.LoopMarker, x *Step, n *record.Namespace, c *record.Delta) (hasChanged bool) {
	hasChanged = m.Opened != x.opened()
	if hasChanged { // the continued loop can read the new variables, so their next change counts
		m.Others = slices.DeleteFunc(m.Others, record.OtherVariable.IsNew)
	}
	m.Opened = x.opened()
	add := func(key string) {
		at, isKnown := m.FindVariable(key)
		switch {
		case !strings.HasPrefix(key, record.VariablePrefix):
		case !isKnown && len(m.Variables) == record.MaxMarkedVariables:
			hasChanged = hasChanged || !m.IsPartial
			m.IsPartial = true
		case !isKnown:
			m.Variables = slices.Insert(m.Variables, at, record.MarkedVariable{Key: key, First: d.SumOfItem(n.Name, key)})
			hasChanged = true
		case m.Variables[at].Overwriter != "":
			v := &m.Variables[at]
			// Overwriter is the task of other work that has changed the variable. The loop now
			// builds on that value, which Absorbed records.
			v.Absorbed = v.Overwriter
			v.ForgetOverwriter()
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

// RemovalOfMarked returns the delta for UpdateMarkers before a task removes a namespace.
func (l *Store) RemovalOfMarked(name string) *record.Delta {
	removal := &record.Delta{}
	if !l.HasMarkers() {
		return removal
	}
	for _, m := range l.MarkersIn(name) {
		for _, v := range m.Variables {
			removal.Delete = append(removal.Delete, v.Key)
		}
	}
	removal.Sort()
	return removal
}

// VariablesAllowRepeat refuses the command of a loop whose rounds other work has wiped out.
// hasEnded means that the command would run no round.
//
// A script can reset the variables on purpose between two loops, as after a warm-up. When it starts
// again, it must get past the first loop to reach the second.
func (l *Store) VariablesAllowRepeat(x *Step, hasEnded bool, namespaces *namespaces.Store, level uint64) record.Result {
	if level < since.RestartedScripts || l.Adoption.HasBegun() {
		return record.Result{Code: record.OK}
	}
	reset := l.findReset(x, namespaces)
	if reset == nil || (hasEnded && l.precedesLoop(reset)) {
		return record.Result{Code: record.OK}
	}
	const (
		cause = "task %s has put the variables of loop %s back to their content from before round 1, so its result would be wrong: "
		again = "to begin again, give the loop a new ID; with an ID of its own, a setup runs only once"
	)
	if reset.Overwriter == "" {
		return record.Refuse(record.Conflict, cause+`the loop has run on since, so it is too late to take back that setup; stop it with "farm task cancel %[2]s", and `+again,
			reset.Absorbed, x.ID)
	}
	takeBack := `take back that setup with "farm ns undo", or restore each namespace`
	if namespaces.GetOrEmpty(reset.namespace).Version > reset.Version { // a removal ends the history
		takeBack += fmt.Sprintf(` as in "farm ns restore --version %d %s"`, reset.Version, reset.namespace)
	}
	return record.Refuse(record.Conflict, cause+"to keep its rounds, %s, and repeat only the loop's command; "+again, reset.Overwriter, x.ID, takeBack)
}

// overwrite is a variable of a loop that other work has changed.
type overwrite struct {
	record.MarkedVariable
	namespace string
}

// findReset returns one of the overwritten variables if other work has given all variables of a
// loop their first content, and a setup has run again. Otherwise it returns nil. It prefers a
// variable on which the loop has built since.
func (l *Store) findReset(x *Step, namespaces *namespaces.Store) (found *overwrite) {
	for position, name := range x.Group {
		m := MarkerOf(l.MarkersIn(name), x)
		if m == nil && x.Members[position]&MemberChanged == 0 {
			continue
		}
		// Without a complete list of the loop's variables, no reset is certain.
		if m == nil || m.IsPartial {
			return nil
		}
		for _, v := range m.Variables {
			// First is the checksum of the content before the loop's first change, and ResetAt is
			// Counters.Order when other work has put that content back.
			wasReset := v.ResetAt >= x.opened()
			if !wasReset && namespaces.SumOfItem(name, v.Key) != v.First {
				return nil
			}
			isPreferred := found == nil || v.Overwriter == ""
			// Culprit is the task that has overwritten the variable. RepeatedBy is set if a
			// repeated setup has changed it last.
			isBySetup := v.Culprit() != "" && (v.RepeatedBy != "" || !m.KnowsSetups)
			if wasReset && isBySetup && isPreferred {
				found = &overwrite{v, name}
			}
		}
	}
	return found
}

// precedesLoop reports whether another loop has begun in the namespace of a variable since its
// reset.
func (l *Store) precedesLoop(reset *overwrite) bool {
	return slices.ContainsFunc(l.MarkersIn(reset.namespace), func(m *record.LoopMarker) bool { return m.Serial > reset.ResetAt })
}

// RemoveMarkers removes the markers of a loop, and returns their number.
func (l *Store) RemoveMarkers(x *Step) (count int) {
	for _, name := range x.Group {
		markers := l.MarkersIn(name)
		if own := MarkerOf(markers, x); own != nil {
			l.putMarkers(name, slices.DeleteFunc(markers, func(m *record.LoopMarker) bool { return m == own }))
			count++
		}
	}
	return count
}

// MarkersIn returns a copy of the markers in a namespace. It panics if their record is damaged.
func (l *Store) MarkersIn(namespace string) []*record.LoopMarker {
	b := l.rec.Get(record.MarkersPrefix + namespace)
	if b == nil {
		return nil
	}
	markers, err := DecodeMarkers(b)
	if err != nil {
		panic("scheduler: marks of loops: " + err.Error())
	}
	return markers
}

// MarkerOf returns the marker of a loop in a list, or nil.
func MarkerOf(markers []*record.LoopMarker, x *Step) *record.LoopMarker {
	for _, m := range markers {
		if m.Serial == x.Serial {
			return m
		}
	}
	return nil
}

func (l *Store) putMarkers(namespace string, markers []*record.LoopMarker) {
	if len(markers) == 0 {
		l.rec.Delete(record.MarkersPrefix + namespace)
		return
	}
	b := wire.AppendUint([]byte{record.RecordVersion}, uint64(len(markers)))
	for _, m := range markers {
		b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, m.ID), m.Serial), m.Opened)
		b = wire.AppendUint(wire.AppendBool(b, m.IsPartial), uint64(len(m.Variables)))
		for _, v := range m.Variables {
			b = wire.AppendUint(wire.AppendString(b, v.Key), uint64(v.First))
			b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, v.Overwriter), v.Version), uint64(v.Left))
			b = wire.AppendUint(wire.AppendString(b, v.Absorbed), v.ResetAt)
		}
	}
	if slices.ContainsFunc(markers, func(m *record.LoopMarker) bool { return m.KnowsSetups || len(m.Others) > 0 }) {
		for _, m := range markers {
			b = m.AppendSetups(b)
		}
	}
	l.rec.Put(record.MarkersPrefix+namespace, b)
}

// DecodeMarkers reads a record with record.MarkersPrefix.
func DecodeMarkers(b []byte) (markers []*record.LoopMarker, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return nil, &record.VersionError{What: "record of a namespace's loops", Got: v, Want: record.RecordVersion}
	}
	for range r.Count() {
		m := &record.LoopMarker{ID: r.String(), Serial: r.Uint(), Opened: r.Uint(), IsPartial: r.Bool()}
		for range r.Count() {
			v := record.MarkedVariable{Key: r.String(), First: record.ContentSum(r.Uint())}
			v.Overwriter, v.Version, v.Left = r.String(), r.Uint(), record.ContentSum(r.Uint())
			v.Absorbed, v.ResetAt = r.String(), r.Uint()
			m.Variables = append(m.Variables, v)
		}
		markers = append(markers, m)
	}
	if len(r.Rest()) > 0 {
		for _, m := range markers {
			m.ReadSetups(r)
		}
	}
	return markers, r.Done()
}
