package record

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// A transaction can wait outside its namespace queues for three reasons: its code waits for a
// [Condition], a limit holds it back ([Standing]), or no worker could run it ([Task.ShouldBeStranded]).

// Blocked reports whether the task waits for a change of one of its namespaces.
func (t *Task) Blocked() bool {
	return t.Options != nil && t.Options.Sharing != nil && t.Options.Sharing.Blocked
}

// Supplies reports whether the task would change a namespace that another task imports. Two tasks
// that both write an import, such as two readers of a mailbox, compete and do not supply each
// other.
func (t *Task) Supplies(im Import) bool {
	i, found := t.FindImport(im.Name)
	writesIt := found && t.Options.Imports()[i].Written
	return t.Namespace == im.Name || (writesIt && !im.Written)
}

// Condition describes for what a Blocked attempt waits, and how it has used channels. Code waits
// with farm.Wait, or by an operation on a channel that is a variable of a namespace.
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
	return Condition{Guard: r.Uint(), GuardIn: r.String(), Channel: r.Bool(), Closes: r.Bool(), Room: r.Bool(), Sent: r.Bool()}
}

// decodeConditioned decodes a Condition and the Complete to which it belongs.
func decodeConditioned(r *wire.Reader) (Command, error) {
	condition, cmdType := readCondition(r), r.Byte()
	if condition == (Condition{}) || cmdType == cmdConditioned {
		return nil, wire.ErrCorrupt
	}
	report, err := decodeCompleteOfType(r, cmdType)
	if err != nil {
		return nil, err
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

// PassesWoken reports whether the task would overtake an older task in the queue of a namespace
// that has been woken after it waited to send to a full channel or to close one. After MaxConflicts
// conflicts of the task, the older task counts only if one of the task's namespaces has woken it. A
// busy import could otherwise wake the older task during each attempt.
func (t *Task) PassesWoken(ns *Namespace) bool {
	yieldsToAll := !t.hasManyConflicts()
	for _, other := range ns.Tasks[ns.Running:] {
		if other.Order > t.Order && !other.HoldsPlaces() {
			break // all further tasks are newer
		}
		condition := other.Condition()
		waitedForChannel := condition.Room || condition.Closes
		if other == t || !waitedForChannel {
			continue
		}
		wokenBy := other.Options.Sharing.RerunBy
		if yieldsToAll || t.Uses(wokenBy) {
			return true
		}
	}
	return false
}

// Standing is the relation of a queued transaction to its namespace queues, and to the limits of
// its queue, key and job. A running transaction keeps its last standing.
//
// A transaction that such a limit holds back would stop all tasks behind it. So it stands aside,
// which means that it gives up its reserved places. A place in a namespace queue is reserved if the
// transaction has taken it after a conflict or a wait, and not to keep the order of cells. To
// return, the transaction takes a claim. A claim counts against the limits like a running attempt,
// so that the transaction can start at its turn.
type Standing uint8

// The standings. Records have these numbers.
const (
	InNamespaceQueues Standing = iota // it has all its places and no claim
	Aside                             // it has no reserved place
	Claiming                          // it has all its places and a claim
	Returned                          // like Claiming, for a handler that has stood aside
	Unpassable                        // it has returned, and is first in all its namespace queues now
)

// Claims reports whether a transaction with this standing holds a claim within its limits.
func (s Standing) Claims() bool { return s >= Claiming }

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
	isReserved := func(im Import) bool { return t.wantsPlace(im) && !t.isOrderedIn(im) }
	return slices.ContainsFunc(t.Options.Imports(), isReserved)
}

// MayClaim reports whether a transaction that still waits for its turn can take a claim. In each
// queue it must be first, or stand right behind a task that holds its places. Under a rate it may
// also stand behind a task with a claim.
//
// One claim is enough for a limit of concurrency, because each attempt that ends leaves its share
// of the limit to the next task in the namespace queue. More claims would only stop the other tasks
// under that limit. A rate gets nothing back when an attempt ends. Without further claims, all
// waiting tasks would return and step aside again for each start.
func (t *Task) MayClaim() bool {
	hasRate := t.Placing.HasRate()
	for _, ns := range t.Places {
		i := ns.Position(t)
		if i == 0 {
			continue
		}
		ahead := ns.Tasks[i-1]
		followsClaim := hasRate && ahead.Placing.HasClaim()
		if !followsClaim && !ahead.HoldsPlaces() {
			return false
		}
	}
	return true
}

// ShouldBeStranded reports whether a transaction must stay out of its namespace queues, because no worker
// could run it.
func (t *Task) ShouldBeStranded(level uint64) bool {
	if level < since.StrandedTransactions || t.State != Queued || !t.Placing.Joined() {
		return false
	}
	lacksWorker := !t.Placing.Served() // no worker with the task's needs accepts tasks
	return lacksWorker && len(t.PlaceNames()) > 0
}
