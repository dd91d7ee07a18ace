package loops

import (
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Opened returns Counters.Order at the newest command that has begun or continued a loop.
func (x *Step) opened() uint64 { return max(x.Serial, x.Continued) }

// HasMarks reports whether the farm remembers a loop, and has not replaced the marks by receipts.
func (l *Store) HasMarkers() bool {
	return l.Adoption.KeepsMarks() && (len(l.loops) > 0 || l.closed[loopClass].bytes > 0)
}

// MarksIn returns a copy of the marks in a namespace. It panics if their record is damaged.
func (l *Store) MarkersIn(namespace string) []*record.LoopMarker {
	b := l.rec.Get(record.MarkersPrefix + namespace)
	if b == nil {
		return nil
	}
	marks, err := DecodeMarkers(b)
	if err != nil {
		panic("scheduler: marks of loops: " + err.Error())
	}
	return marks
}

// MarkOf returns the mark of a loop in a list, or nil.
func MarkerOf(marks []*record.LoopMarker, x *Step) *record.LoopMarker {
	for _, m := range marks {
		if m.Serial == x.Serial {
			return m
		}
	}
	return nil
}

// WithMark adds the mark of a loop to the marks of a namespace in its group.
func withMarker(marks []*record.LoopMarker, x *Step, position int) []*record.LoopMarker {
	hasChangedIt := x.Members[position]&MemberChanged != 0 // before this level, or under a mark that MaxMarks has pushed out
	marks = append(marks, &record.LoopMarker{ID: x.ID, Serial: x.Serial, Opened: x.opened(), IsPartial: hasChangedIt})
	return marks[max(len(marks)-record.MaxMarks, 0):]
}

// MarkForPart marks a namespace in the first round. A namespace that the loop never changes needs
// the mark too, or its setup would expire.
func (l *Store) addMarkerForPart(x *Step, position int, level uint64) {
	if level < since.RestartedScripts || x.Round != 1 || !l.Adoption.KeepsMarks() {
		return
	}
	name := x.Group[position]
	if marks := l.MarkersIn(name); MarkerOf(marks, x) == nil {
		l.putMarkers(name, withMarker(marks, x, position))
	}
}

// RemoveMarks removes the marks of a loop, and returns their number.
func (l *Store) RemoveMarkers(x *Step) (count int) {
	for _, name := range x.Group {
		marks := l.MarkersIn(name)
		if own := MarkerOf(marks, x); own != nil {
			l.putMarkers(name, slices.DeleteFunc(marks, func(m *record.LoopMarker) bool { return m == own }))
			count++
		}
	}
	return count
}

func (l *Store) putMarkers(namespace string, marks []*record.LoopMarker) {
	if len(marks) == 0 {
		l.rec.Delete(record.MarkersPrefix + namespace)
		return
	}
	b := wire.AppendUint([]byte{record.RecordVersion}, uint64(len(marks)))
	for _, m := range marks {
		b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, m.ID), m.Serial), m.Opened)
		b = wire.AppendUint(wire.AppendBool(b, m.IsPartial), uint64(len(m.Variables)))
		for _, v := range m.Variables {
			b = wire.AppendUint(wire.AppendString(b, v.Key), uint64(v.First))
			b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, v.Overwriter), v.Version), uint64(v.Left))
			b = wire.AppendUint(wire.AppendString(b, v.Absorbed), v.ResetAt)
		}
	}
	if slices.ContainsFunc(marks, func(m *record.LoopMarker) bool { return m.KnowsSetups || len(m.Others) > 0 }) {
		for _, m := range marks {
			b = m.AppendSetups(b)
		}
	}
	l.rec.Put(record.MarkersPrefix+namespace, b)
}

func DecodeMarkers(b []byte) (marks []*record.LoopMarker, err error) {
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
		marks = append(marks, m)
	}
	if len(r.Rest()) > 0 {
		for _, m := range marks {
			m.ReadSetups(r)
		}
	}
	return marks, r.Done()
}

// RemovalOfMarked returns the delta for followLoops before a task removes a namespace.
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
		if m == nil || m.IsPartial {
			return nil
		}
		for _, v := range m.Variables {
			wasReset := v.ResetAt >= x.opened()
			if !wasReset && namespaces.SumOfItem(name, v.Key) != v.First {
				return nil
			}
			isPreferred := found == nil || v.Overwriter == ""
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
