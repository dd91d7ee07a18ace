package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
)

// A worker describes the condition for which an attempt waits. Step uses the description for two rules.
//
// Tasks with the same guard wait for the same thing, such as a value in one mailbox: if one of them has
// to wait, the others would too. So a change wakes only the oldest of them. When that task no longer waits
// for the guard, the next ones follow. All of them have a place in one line, so they could not run at
// the same time anyway.
//
// Later messages pass one that waits, because they may wake it. But a message that sends to a channel, or
// closes it, must not pass one that waits for space there.

// Condition describes for what an attempt waits, and how it has used channels.
type Condition struct {
	// Guard is equal for attempts that wait under the same circumstances. 0 means unknown.
	Guard uint64
	// GuardIn is the only namespace on which the guard depends, and which the task changes after its
	// wait. If it is empty, the guard depends on all namespaces of the task.
	GuardIn string
	Channel bool // the attempt has sent to a channel or closed one
	Closes  bool // it has closed a full channel
	Room    bool // it waits for space in a channel
	Sent    bool // it has sent a message before it waited
}

func (c *Condition) append(b []byte) []byte {
	b = wire.AppendString(wire.AppendUint(b, c.Guard), c.GuardIn)
	for _, flag := range []bool{c.Channel, c.Closes, c.Room, c.Sent} {
		b = wire.AppendBool(b, flag)
	}
	return b
}

func readCondition(r *wire.Reader) Condition {
	return Condition{r.Uint(), r.String(), r.Bool(), r.Bool(), r.Bool(), r.Bool()}
}

// decodeConditioned decodes a Condition and the Complete to which it belongs.
func decodeConditioned(r *wire.Reader) (Command, error) {
	condition, t := readCondition(r), r.Byte()
	if condition == (Condition{}) || t == cmdConditioned {
		return nil, wire.ErrCorrupt
	}
	c, err := decodeCommand(r, t)
	if err != nil {
		return nil, err
	}
	report, ok := c.(*Complete)
	if !ok {
		return nil, wire.ErrCorrupt
	}
	report.Condition = condition
	return report, nil
}

// condition returns the condition for which a task waits, or for which it has waited until it was woken.
func (t *TaskRecord) condition() Condition {
	if t.Options == nil || t.Options.Sharing == nil {
		return Condition{}
	}
	return t.Options.Sharing.condition
}

// guardIn returns the guard of a task if it depends on a namespace, and otherwise 0.
func (t *TaskRecord) guardIn(name string) uint64 {
	if c := &t.Options.Sharing.condition; c.GuardIn == "" || c.GuardIn == name {
		return c.Guard
	}
	return 0
}

// setCondition stores the condition of a task that is in no line and is about to be blocked.
func (b *blockedTasks) setCondition(t *TaskRecord, c Condition, level uint64) {
	if level < Conditions {
		return
	}
	if i, imported := t.findImport(c.GuardIn); imported && c.Guard != 0 {
		t.Options.Sharing.Imports[i].Written = true
	}
	hasLine := t.Namespace != "" || slices.ContainsFunc(t.Options.imports(), func(im Import) bool { return im.Written })
	if !hasLine || c.Guard == 0 || c.GuardIn != "" && !t.uses(c.GuardIn) {
		c.Guard, c.GuardIn = 0, ""
	}
	if old := t.condition(); old.Guard != c.Guard || old.GuardIn != c.GuardIn || old.Room != c.Room {
		b.dropCondition(t)
	}
	t.sharing().condition = c
}

// handOver names blocked tasks that may have waited only for the sake of another task.
type handOver struct {
	namespace string
	guard     uint64 // 0: the tasks that close a channel
}

// handOverTasks is the number of tasks with the same guard that follow one that has left. It is more
// than one, so that a guard that stays open soon fills the line.
const handOverTasks = 2

// dropCondition forgets the condition of a task, and lets the tasks go on that have relied on it.
func (b *blockedTasks) dropCondition(t *TaskRecord) {
	c := t.condition()
	if c == (Condition{}) {
		return
	}
	if c.Guard != 0 && !t.Blocked() {
		name := cmp.Or(c.GuardIn, t.Namespace, t.Namespaces()[0]) // one that all tasks with the guard use
		b.handOvers = append(b.handOvers, handOver{name, c.Guard})
	}
	if c.Room && t.isMessage() {
		b.handOvers = append(b.handOvers, handOver{namespace: t.Namespace})
	}
	t.Options.Sharing.condition = Condition{}
}

// wakeNext queues the tasks that a hand-over names.
func (s *State) wakeNext(h handOver) {
	left := handOverTasks
	s.wakeIf(h.namespace, func(t *TaskRecord) bool {
		if h.guard == 0 {
			return t.condition().Closes
		}
		if t.guardIn(h.namespace) != h.guard {
			return false
		}
		left--
		return left >= 0
	})
}

// isMessage reports whether another task has submitted the task to a namespace.
func (t *TaskRecord) isMessage() bool { return t.Parent != "" && t.Namespace != "" }

// keepChannelOrder checks a successful attempt. It returns the same as checkSharing: a message runs
// again if it would pass a woken task on its way into a channel, and it is blocked if it would close a
// channel before the values of its sender.
func (s *State) keepChannelOrder(t *TaskRecord, c Condition) (rerun bool, by string, r Result) {
	if s.Level >= Conditions && c.Channel && t.isMessage() {
		for _, name := range t.Namespaces() {
			if n := s.namespaces.get(name); n != nil && t.passesWoken(n) {
				return true, name, Result{Code: OK}
			}
		}
		if c.Closes && s.passesBlocked(t) {
			return true, "", s.blocked.allows(t)
		}
	}
	return false, "", Result{Code: OK}
}

// passesWoken reports whether a line has an older task that has waited for a channel. After MaxConflicts,
// only a task counts that a namespace of t has woken, because a busy import could wake it during each attempt.
func (t *TaskRecord) passesWoken(n *NamespaceRecord) bool {
	patient := t.Options == nil || t.Options.Sharing == nil || t.Options.Sharing.Conflicts < MaxConflicts
	for _, o := range n.tasks[n.running:] {
		if o.Order > t.Order && !o.holdsPlaces() {
			break
		}
		if c := o.condition(); o != t && (c.Room || c.Closes) && (patient || t.uses(o.Options.Sharing.RerunBy)) {
			return true
		}
	}
	return false
}

// passesBlocked reports whether an earlier message of the same sender waits for space in a channel.
func (s *State) passesBlocked(t *TaskRecord) bool {
	sender := s.Task(t.Parent)
	return slices.ContainsFunc(s.blocked.byNamespace[t.Namespace], func(o *TaskRecord) bool {
		if o.Order > t.Order || o.Namespace != t.Namespace || !o.isMessage() || !o.condition().Room {
			return false
		}
		if o.Parent == t.Parent || sender == nil { // a sender that is no longer kept can be the same
			return true
		}
		other := s.Task(o.Parent)
		return other == nil || other.Namespace != "" && other.Namespace == sender.Namespace
	})
}
