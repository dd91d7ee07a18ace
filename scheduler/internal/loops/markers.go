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
// Receipts have replaced the markers, so these rules serve only the replay of logs, and the data of
// release 0.11 and earlier until its adoption.
//
// A loop keeps its round, and its namespaces keep the results of the rounds. Other work can
// separate the two. Suppose that a script declares day := 0, and runs a loop of 40 rounds with
// day++. The user stops it after round 5, and starts the script again. The loop would then end on
// day 35.
//
// So the marker of a loop tracks the variables that the loop has changed. UpdateMarkers records
// each change, and VariablesAllowRepeat judges the repeated command of the loop:
//
//	other work has                                     the loop's command
//	overwritten some of these variables                warns, and continues
//	given all of them their content before round 1     is refused, if a setup has run again
//	put back the values that the loop had left         continues
//
// From the level SteeredLoops on, the marker of a running or failed loop records only a repeated
// setup. A setup is the work that has prepared the variables before round 1.
//
// A loop that still runs builds on a reset value at once. So the reset counts until other work
// changes the variable again, or until a command has continued the loop in spite of the warning.

// HasMarkers reports whether the farm remembers a loop, and has not replaced the markers by
// receipts.
func (s *Store) HasMarkers() bool {
	return s.Adoption.KeepsMarks() && (len(s.loops) > 0 || s.closed[loopClass].bytes > 0)
}

// addMarkerForPart gives a member the marker of its loop in the first round. A namespace that the
// loop never changes needs the marker too, because the marker keeps the tasks of its setup from
// expiring.
func (s *Store) addMarkerForPart(step *Step, position int, level uint64) {
	if level < since.RestartedScripts || step.Round != 1 || !s.Adoption.KeepsMarks() {
		return
	}
	name := step.Group[position]
	if markers := s.MarkersIn(name); MarkerOf(markers, step) == nil {
		s.putMarkers(name, withMarker(markers, step, position))
	}
}

// withMarker adds the marker of a loop to the markers of a namespace in its group. Beyond MaxMarks,
// the oldest marker goes.
func withMarker(markers []*record.LoopMarker, step *Step, position int) []*record.LoopMarker {
	// The new marker misses the changes from before the level RestartedScripts, and those of an
	// earlier marker that has been pushed out.
	missesChanges := step.Members[position]&MemberChanged != 0
	markers = append(markers, &record.LoopMarker{ID: step.ID, Serial: step.Serial, Opened: step.lastOpenOrder(), IsPartial: missesChanges})
	return markers[max(len(markers)-record.MaxMarks, 0):]
}

// lastOpenOrder returns Counters.Order at the newest command that has begun or continued a loop.
func (s *Step) lastOpenOrder() uint64 { return max(s.Serial, s.Continued) }

// UpdateMarkers updates the loop markers of a namespace before a task changes it.
func (s *Store) UpdateMarkers(nsStore *namespaces.Store, ns *record.Namespace, task *record.Task, delta *record.Delta, tasks active.Tasks,
	counters *record.Counters) {
	if counters.Level < since.RestartedScripts || !s.HasMarkers() || delta.Empty() {
		return
	}
	markers := s.MarkersIn(ns.Name)
	hasChanged := false
	// The task of a loop adds its variables to the marker of that loop.
	if loop := s.StepOf(task); loop != nil && loop.IsLoop() && loop.Has(ns.Name) {
		if MarkerOf(markers, loop) == nil {
			markers = withMarker(markers, loop, loop.Positions[ns.Name])
			hasChanged = true
		}
		marker := MarkerOf(markers, loop)
		isFirstChange := len(marker.Variables) == 0 && !marker.IsPartial && !marker.KnowsSetups
		if counters.Level >= since.RecordedSetups && isFirstChange {
			marker.Setups = nsStore.FindSetups(ns.Name, markers, tasks)
			marker.KnowsSetups = true
			hasChanged = true
		}
		hasChanged = markOwnChange(nsStore, marker, loop, ns, delta) || hasChanged
	}
	for _, marker := range markers {
		if !s.isOtherWork(marker, ns, task, delta, counters.Level) {
			continue
		}
		hasChanged = nsStore.MarkOtherWork(marker, ns, task, delta, counters.Order) || hasChanged
		if counters.Level >= since.RecordedSetups {
			hasChanged = nsStore.MarkOtherVariables(marker, ns, task, delta) || hasChanged
		}
	}
	if hasChanged {
		s.putMarkers(ns.Name, markers)
	}
}

// isOtherWork reports whether a marker records the change of a task as other work. The tasks and
// timers of its own loop do not count, and neither does a change that steers the later rounds.
func (s *Store) isOtherWork(marker *record.LoopMarker, ns *record.Namespace, task *record.Task, delta *record.Delta, level uint64) bool {
	if link := task.Link(); link != nil && link.Serial == marker.Serial {
		return false
	}
	loop := s.steeredByMember[ns.Name]
	isSteering := loop != nil && loop.Serial == marker.Serial && marker.IsSteeredBy(task, delta, loop.IsSteerable())
	isOwnTimer := level >= since.SteeredLoops && strings.HasPrefix(task.Parent, marker.ID+"/")
	return !isSteering && !isOwnTimer
}

// markOwnChange adds a change of the loop itself to its marker, and reports whether the marker has
// changed.
func markOwnChange(nsStore *namespaces.Store, marker *record.LoopMarker, step *Step, ns *record.Namespace, delta *record.Delta) (hasChanged bool) {
	if wasContinued := marker.Opened != step.lastOpenOrder(); wasContinued {
		// The continued loop can read the variables that other work has created. They leave the
		// list, so that their next change is recorded.
		marker.Others = slices.DeleteFunc(marker.Others, record.OtherVariable.IsNew)
		marker.Opened = step.lastOpenOrder()
		hasChanged = true
	}
	add := func(key string) {
		if !strings.HasPrefix(key, record.VariablePrefix) {
			return
		}
		i, isListed := marker.FindVariable(key)
		switch {
		case !isListed && len(marker.Variables) == record.MaxMarkedVariables:
			hasChanged = hasChanged || !marker.IsPartial
			marker.IsPartial = true
		case !isListed:
			marker.Variables = slices.Insert(marker.Variables, i, record.MarkedVariable{Key: key, First: nsStore.SumOfItem(ns.Name, key)})
			hasChanged = true
		case marker.Variables[i].Overwriter != "":
			variable := &marker.Variables[i]
			// Overwriter is the task of other work that has changed the variable. The loop now
			// builds on that value, which Absorbed records.
			variable.Absorbed = variable.Overwriter
			variable.ForgetOverwriter()
			hasChanged = true
		}
	}
	for _, key := range delta.Delete {
		add(key)
	}
	for i := range delta.Put {
		add(delta.Put[i].Key)
	}
	return hasChanged
}

// RemovalOfMarked returns the delta for UpdateMarkers before a task removes a namespace.
func (s *Store) RemovalOfMarked(name string) *record.Delta {
	removal := &record.Delta{}
	if !s.HasMarkers() {
		return removal
	}
	for _, marker := range s.MarkersIn(name) {
		for _, variable := range marker.Variables {
			removal.Delete = append(removal.Delete, variable.Key)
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
func (s *Store) VariablesAllowRepeat(step *Step, hasEnded bool, nsStore *namespaces.Store, level uint64) record.Result {
	if level < since.RestartedScripts || s.Adoption.HasBegun() {
		return record.Result{Code: record.OK}
	}
	reset := s.findReset(step, nsStore)
	if reset == nil || (hasEnded && s.hasLoopSince(reset)) {
		return record.Result{Code: record.OK}
	}
	const (
		cause   = "task %s has put the variables of loop %s back to their content from before round 1, so its result would be wrong: "
		restart = "to begin again, give the loop a new ID; with an ID of its own, a setup runs only once"
	)
	if hasBuiltOnReset := reset.Overwriter == ""; hasBuiltOnReset {
		return record.Refuse(record.Conflict,
			cause+`the loop has run on since, so it is too late to take back that setup; stop it with "farm task cancel %[2]s", and `+restart,
			reset.Absorbed, step.ID)
	}
	takeBack := `take back that setup with "farm ns undo", or restore each namespace`
	if nsStore.GetOrEmpty(reset.namespace).Version > reset.Version { // a removal ends the history
		takeBack += fmt.Sprintf(` as in "farm ns restore --version %d %s"`, reset.Version, reset.namespace)
	}
	return record.Refuse(record.Conflict, cause+"to keep its rounds, %s, and repeat only the loop's command; "+restart,
		reset.Overwriter, step.ID, takeBack)
}

// overwrittenVariable is a variable of a loop that other work has changed.
type overwrittenVariable struct {
	record.MarkedVariable
	namespace string
}

// findReset returns one of the overwritten variables if other work has given all variables of a
// loop their first content, and a setup has run again. Otherwise it returns nil. It prefers a
// variable on which the loop has built since.
func (s *Store) findReset(step *Step, nsStore *namespaces.Store) (reset *overwrittenVariable) {
	for position, name := range step.Group {
		marker := MarkerOf(s.MarkersIn(name), step)
		if marker == nil && step.Members[position]&MemberChanged == 0 {
			continue
		}
		// Without a complete list of the loop's variables, no reset is certain.
		if marker == nil || marker.IsPartial {
			return nil
		}
		for _, variable := range marker.Variables {
			// First is the checksum of the content before the loop's first change, and ResetAt is
			// Counters.Order when other work has put that content back.
			wasReset := variable.ResetAt >= step.lastOpenOrder()
			if !wasReset && nsStore.SumOfItem(name, variable.Key) != variable.First {
				return nil
			}
			isPreferred := reset == nil || variable.Overwriter == ""
			// Culprit is the task that has overwritten the variable. RepeatedBy is set if a
			// repeated setup has changed it last.
			isBySetup := variable.Culprit() != "" && (variable.RepeatedBy != "" || !marker.KnowsSetups)
			if wasReset && isBySetup && isPreferred {
				reset = &overwrittenVariable{MarkedVariable: variable, namespace: name}
			}
		}
	}
	return reset
}

// hasLoopSince reports whether another loop has begun in the namespace of a variable since its
// reset.
func (s *Store) hasLoopSince(reset *overwrittenVariable) bool {
	return slices.ContainsFunc(s.MarkersIn(reset.namespace), func(marker *record.LoopMarker) bool { return marker.Serial > reset.ResetAt })
}

// RemoveMarkers removes the markers of a loop, and returns their number.
func (s *Store) RemoveMarkers(step *Step) (count int) {
	for _, name := range step.Group {
		markers := s.MarkersIn(name)
		if marker := MarkerOf(markers, step); marker != nil {
			s.putMarkers(name, slices.DeleteFunc(markers, func(other *record.LoopMarker) bool { return other == marker }))
			count++
		}
	}
	return count
}

// MarkersIn returns a copy of the markers in a namespace. It panics if their record is damaged.
func (s *Store) MarkersIn(namespace string) []*record.LoopMarker {
	b := s.records.Get(record.MarkersPrefix + namespace)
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
func MarkerOf(markers []*record.LoopMarker, step *Step) *record.LoopMarker {
	for _, marker := range markers {
		if marker.Serial == step.Serial {
			return marker
		}
	}
	return nil
}

func (s *Store) putMarkers(namespace string, markers []*record.LoopMarker) {
	if len(markers) == 0 {
		s.records.Delete(record.MarkersPrefix + namespace)
		return
	}
	b := wire.AppendUint([]byte{record.RecordVersion}, uint64(len(markers)))
	for _, marker := range markers {
		b = wire.AppendString(b, marker.ID)
		b = wire.AppendUint(b, marker.Serial)
		b = wire.AppendUint(b, marker.Opened)
		b = wire.AppendBool(b, marker.IsPartial)
		b = wire.AppendUint(b, uint64(len(marker.Variables)))
		for _, variable := range marker.Variables {
			b = wire.AppendString(b, variable.Key)
			b = wire.AppendUint(b, uint64(variable.First))
			b = wire.AppendString(b, variable.Overwriter)
			b = wire.AppendUint(b, variable.Version)
			b = wire.AppendUint(b, uint64(variable.Left))
			b = wire.AppendString(b, variable.Absorbed)
			b = wire.AppendUint(b, variable.ResetAt)
		}
	}
	// The fields of the level RecordedSetups follow only if some marker uses them.
	if slices.ContainsFunc(markers, func(m *record.LoopMarker) bool { return m.KnowsSetups || len(m.Others) > 0 }) {
		for _, marker := range markers {
			b = marker.AppendSetups(b)
		}
	}
	s.records.Put(record.MarkersPrefix+namespace, b)
}

// DecodeMarkers reads a record with record.MarkersPrefix.
func DecodeMarkers(b []byte) (markers []*record.LoopMarker, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return nil, &record.VersionError{What: "record of a namespace's loops", Got: v, Want: record.RecordVersion}
	}
	for range r.Count() {
		marker := &record.LoopMarker{ID: r.String(), Serial: r.Uint(), Opened: r.Uint(), IsPartial: r.Bool()}
		for range r.Count() {
			variable := record.MarkedVariable{Key: r.String(), First: record.ContentSum(r.Uint())}
			variable.Overwriter, variable.Version, variable.Left = r.String(), r.Uint(), record.ContentSum(r.Uint())
			variable.Absorbed, variable.ResetAt = r.String(), r.Uint()
			marker.Variables = append(marker.Variables, variable)
		}
		markers = append(markers, marker)
	}
	if len(r.Rest()) > 0 {
		for _, marker := range markers {
			marker.ReadSetups(r)
		}
	}
	return markers, r.Done()
}
