package record

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// A transaction can wait outside its namespace queues for three reasons: its code waits for a
// [Condition], a limit holds it back ([Standing]), or no worker could run it ([Task.Strands]).

// Blocked reports whether the task waits for a change of one of its namespaces.
func (t *Task) Blocked() bool {
	return t.Options != nil && t.Options.Sharing != nil && t.Options.Sharing.Blocked
}

// Supplies reports whether t would change the import of another task. Two tasks that both write an
// import, such as two readers of a mailbox, compete and do not supply each other.
func (t *Task) Supplies(im Import) bool {
	i, found := t.FindImport(im.Name)
	return t.Namespace == im.Name || (found && !im.Written && t.Options.Imports()[i].Written)
}

// SomeOf lists names for people, as in "a, b, c, d and 3 more". last is the conjunction, with its
// spaces.
func SomeOf(names []string, last string) string {
	const named = 4
	switch n := len(names); {
	case n == 1:
		return names[0]
	case n <= named:
		return strings.Join(names[:n-1], ", ") + last + names[n-1]
	}
	return fmt.Sprintf("%s%s%d more", strings.Join(names[:named], ", "), last, len(names)-named)
}

// Condition describes for what an attempt waits, and how it has used channels.
type Condition struct {
	// Guard is equal for attempts that wait under the same circumstances. 0 means unknown.
	Guard uint64
	// GuardIn is the only namespace on which the guard depends, and which the task changes after
	// its wait. If it is empty, the guard depends on all namespaces of the task.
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
	c, err := DecodeCommandOfType(r, t)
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

// Condition returns the condition for which a task waits, or for which it has waited until it was
// woken.
func (t *Task) Condition() Condition {
	if t.Options == nil || t.Options.Sharing == nil {
		return Condition{}
	}
	return t.Options.Sharing.Condition
}

// GuardIn returns the guard of a task if it depends on a namespace, and otherwise 0.
func (t *Task) GuardIn(name string) uint64 {
	if c := &t.Options.Sharing.Condition; c.GuardIn == "" || c.GuardIn == name {
		return c.Guard
	}
	return 0
}

// IsMessage reports whether another task has submitted the task to a namespace.
func (t *Task) IsMessage() bool { return t.Parent != "" && t.Namespace != "" }

// PassesWoken reports whether t would overtake an older task in the queue of n that has waited for
// a channel, and has been woken. Once t has had MaxConflicts conflicts, that task counts only if a
// namespace of t has woken it. A busy import could otherwise wake it during each attempt of t.
func (t *Task) PassesWoken(n *Namespace) bool {
	patient := t.Options == nil || t.Options.Sharing == nil || t.Options.Sharing.Conflicts < MaxConflicts
	for _, o := range n.Tasks[n.Running:] {
		if o.Order > t.Order && !o.HoldsPlaces() {
			break
		}
		// RerunBy is the namespace that has woken o.
		if c := o.Condition(); o != t && (c.Room || c.Closes) && (patient || t.Uses(o.Options.Sharing.RerunBy)) {
			return true
		}
	}
	return false
}

// Standing is the relation of a queued transaction to its namespace queues and its limits. A
// running one keeps its last standing.
type Standing uint8

// The standings. A place in a namespace queue is reserved if the transaction has taken it after a
// conflict or a wait, and not to keep the order of cells. A claim counts against the limits of the
// queue, key and job like a running attempt, so that the transaction can start at its turn. Records
// have these numbers.
const (
	InNamespaceQueues Standing = iota // it has all its places and no claim
	Aside                             // it has no reserved place
	Claiming                          // it has all its places and a claim
	Returned                          // like Claiming, for a handler that has stood aside
	Unpassable                        // it has returned, and is first in all its namespace queues now
)

// Claims reports whether a transaction with this standing holds a claim within its limits.
func (x Standing) Claims() bool { return x >= Claiming }

// Standing returns the standing of a transaction, and InNamespaceQueues for other tasks.
func (t *Task) Standing() Standing {
	if t.Options == nil {
		return InNamespaceQueues
	}
	return t.Options.Standing
}

// isOrderedIn reports whether a task must run in the order of submission in an import. That holds
// for a written import, unless the task calls a handler.
func (t *Task) isOrderedIn(im Import) bool { return im.Written && !t.IsHandler() }

// IsHandler reports whether the task calls a handler that a worker has registered.
func (t *Task) IsHandler() bool { return t.Options.WorkKind().Name == kinds.Handler }

// NeedsClaim reports whether a queued transaction has limits and reserved places, but no claim.
func (t *Task) NeedsClaim(level uint64) bool {
	if level < since.HeldTransactions || !t.Placing.Joined() || !t.Placing.Limited() || t.Standing() != InNamespaceQueues {
		return false
	}
	return slices.ContainsFunc(t.Options.Imports(), func(im Import) bool { return t.wantsPlace(im) && !t.isOrderedIn(im) })
}

// MayClaim reports whether a transaction that is not first in its namespace queues can take a
// claim.
//
// One claim is enough for a limit of concurrency, because each attempt that ends leaves its share
// of the limit to the next task in the namespace queue. More claims would only stop the other tasks
// under that limit. A rate gets nothing back when an attempt ends. Without further claims, all
// waiting tasks would return and step aside again for each start.
func (t *Task) MayClaim() bool {
	rated := t.Placing.HasRate()
	for _, n := range t.Places {
		at := n.Position(t)
		if at == 0 {
			continue
		}
		ahead := n.Tasks[at-1]
		if followsClaim := rated && ahead.Placing.HasClaim(); !followsClaim && !ahead.HoldsPlaces() {
			return false
		}
	}
	return true
}

// Strands reports whether a transaction must stay out of its namespace queues, because no worker
// could run it.
func (t *Task) Strands(level uint64) bool {
	// Served is false if no worker with the task's needs accepts tasks.
	return level >= since.StrandedTransactions && t.State == Queued && t.Placing.Joined() && !t.Placing.Served() && len(t.PlaceNames()) > 0
}
