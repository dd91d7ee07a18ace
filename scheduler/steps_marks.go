package scheduler

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// From the level restartedScripts until AdoptWork, a loop leaves a mark in each namespace of its group. So these
// rules serve only the replay of logs, and farms with a node of release 0.11. The mark is for a script that starts again:
//
//	steps_overwrite.go   it shows whether other work has overwritten the loop's variables
//	steps_setups.go      it tells a repeated setup from other work
//	steps_changes.go     it lists the other variables that have changed
//	retention_setup.go   it keeps the named tasks from before the loop, so that they do not run again
//
// A mark lasts until the loop is forgotten, removed or undone. It outlasts its namespace, because
// many scripts begin with a removal.
const (
	marksPrefix = "Sm/" // + namespace: its marks, the oldest first

	maxMarks           = 8   // of a namespace
	maxMarkedVariables = 256 // of a mark
)

// loopMark is the mark of one loop in one namespace.
type loopMark struct {
	id        string
	serial    uint64
	opened    uint64 // stepRecord.opened when the loop last changed the namespace
	isPartial bool   // the loop has changed variables that the list lacks
	variables []markedVariable

	// From the level recordedSetups on.
	knowsSetups bool            // the loop has first changed the namespace at that level
	setups      []contentSum    // see setupSum
	others      []otherVariable // sorted by key, like variables
}

// findVariable returns the position of a key in the variables of a mark, and whether it is there.
func (m *loopMark) findVariable(key string) (at int, isKnown bool) {
	return slices.BinarySearchFunc(m.variables, key, func(v markedVariable, key string) int { return strings.Compare(v.key, key) })
}

// markedVariable is a variable that a loop has changed.
type markedVariable struct {
	key   string
	first contentSum // before the loop's first change

	// Other work has changed the variable, and the loop has not changed it since.
	overwriter string     // the first such task, or empty
	version    uint64     // of the namespace before that task
	left       contentSum // as the loop had left it

	absorbed string // an earlier overwriter, on whose value the loop has built
	resetAt  uint64 // counters.Order when other work left it with its first content, or 0

	repeatedBy string // the last other task that has changed it, if that task has repeated a setup
}

// opened returns counters.Order at the newest command that has begun or continued a loop.
func (x *stepRecord) opened() uint64 { return max(x.serial, x.continued) }

// hasMarks reports whether the farm remembers a loop, and has not replaced the marks by receipts.
func (l *stepStore) hasMarks() bool {
	return l.adoption.keepsMarks() && (len(l.loops) > 0 || l.closed[loopClass].bytes > 0)
}

// marksIn returns a copy of the marks in a namespace. It panics if their record is damaged.
func (l *stepStore) marksIn(namespace string) []*loopMark {
	b := l.rec.Get(marksPrefix + namespace)
	if b == nil {
		return nil
	}
	marks, err := decodeMarks(b)
	if err != nil {
		panic("scheduler: marks of loops: " + err.Error())
	}
	return marks
}

// markOf returns the mark of a loop in a list, or nil.
func markOf(marks []*loopMark, x *stepRecord) *loopMark {
	for _, m := range marks {
		if m.serial == x.serial {
			return m
		}
	}
	return nil
}

// withMark adds the mark of a loop to the marks of a namespace in its group.
func withMark(marks []*loopMark, x *stepRecord, position int) []*loopMark {
	hasChangedIt := x.members[position]&memberChanged != 0 // before this level, or under a mark that maxMarks has pushed out
	marks = append(marks, &loopMark{id: x.id, serial: x.serial, opened: x.opened(), isPartial: hasChangedIt})
	return marks[max(len(marks)-maxMarks, 0):]
}

// markForPart marks a namespace in the first round. A namespace that the loop never changes needs
// the mark too, or its setup would expire.
func (l *stepStore) markForPart(x *stepRecord, position int, level uint64) {
	if level < restartedScripts || x.round != 1 || !l.adoption.keepsMarks() {
		return
	}
	name := x.group[position]
	if marks := l.marksIn(name); markOf(marks, x) == nil {
		l.putMarks(name, withMark(marks, x, position))
	}
}

// removeMarks removes the marks of a loop, and returns their number.
func (l *stepStore) removeMarks(x *stepRecord) (count int) {
	for _, name := range x.group {
		marks := l.marksIn(name)
		if own := markOf(marks, x); own != nil {
			l.putMarks(name, slices.DeleteFunc(marks, func(m *loopMark) bool { return m == own }))
			count++
		}
	}
	return count
}

func (l *stepStore) putMarks(namespace string, marks []*loopMark) {
	if len(marks) == 0 {
		l.rec.Delete(marksPrefix + namespace)
		return
	}
	b := wire.AppendUint([]byte{recordVersion}, uint64(len(marks)))
	for _, m := range marks {
		b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, m.id), m.serial), m.opened)
		b = wire.AppendUint(wire.AppendBool(b, m.isPartial), uint64(len(m.variables)))
		for _, v := range m.variables {
			b = wire.AppendUint(wire.AppendString(b, v.key), uint64(v.first))
			b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, v.overwriter), v.version), uint64(v.left))
			b = wire.AppendUint(wire.AppendString(b, v.absorbed), v.resetAt)
		}
	}
	if slices.ContainsFunc(marks, func(m *loopMark) bool { return m.knowsSetups || len(m.others) > 0 }) {
		for _, m := range marks {
			b = m.appendSetups(b)
		}
	}
	l.rec.Put(marksPrefix+namespace, b)
}

// appendSetups appends the fields of the level recordedSetups.
func (m *loopMark) appendSetups(b []byte) []byte {
	b = wire.AppendUint(wire.AppendBool(b, m.knowsSetups), uint64(len(m.setups)))
	for _, sum := range m.setups {
		b = wire.AppendUint(b, uint64(sum))
	}
	for _, v := range m.variables {
		b = wire.AppendString(b, v.repeatedBy)
	}
	b = wire.AppendUint(b, uint64(len(m.others)))
	for _, v := range m.others {
		b = wire.AppendUint(wire.AppendString(wire.AppendString(b, v.key), v.task), uint64(v.left))
	}
	return b
}

func (m *loopMark) readSetups(r *wire.Reader) {
	m.knowsSetups = r.Bool()
	for range r.Count() {
		m.setups = append(m.setups, contentSum(r.Uint()))
	}
	for i := range m.variables {
		m.variables[i].repeatedBy = r.String()
	}
	for range r.Count() {
		m.others = append(m.others, otherVariable{key: r.String(), task: r.String(), left: contentSum(r.Uint())})
	}
}

func decodeMarks(b []byte) (marks []*loopMark, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return nil, &VersionError{"record of a namespace's loops", v, recordVersion}
	}
	for range r.Count() {
		m := &loopMark{id: r.String(), serial: r.Uint(), opened: r.Uint(), isPartial: r.Bool()}
		for range r.Count() {
			v := markedVariable{key: r.String(), first: contentSum(r.Uint())}
			v.overwriter, v.version, v.left = r.String(), r.Uint(), contentSum(r.Uint())
			v.absorbed, v.resetAt = r.String(), r.Uint()
			m.variables = append(m.variables, v)
		}
		marks = append(marks, m)
	}
	if len(r.Rest()) > 0 {
		for _, m := range marks {
			m.readSetups(r)
		}
	}
	return marks, r.Done()
}
