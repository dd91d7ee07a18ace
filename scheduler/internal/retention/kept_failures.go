package retention

import (
	"math"
	"strings"

	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The sender of a message, timer or subtask has committed, and counts on it: Alice has paid, and
// Bob must get the money. So from the level LastingFailures on, such a task does not expire if it
// fails, and no limit displaces it. It is a kept failure until somebody retries or removes it.
//
// Kept failures are on disk, in one retention class for each destination: a method of a deployment,
// a handler, a namespace of cells, or for other subtasks a queue. While a class is full, an attempt
// that submits a further task for its destination is discarded, and its task waits as it does for
// memory. So a broken Mail.Send stops the orders that send mail, but no other method or deployment.
// Tasks that were already accepted can still fail, so a class can exceed its limit by one backlog.
//
// A failure from an earlier level moves to its retention class when it would have expired or been
// displaced.

// Limits of kept failures. Once all destinations together have crowdedFactor times as many, the
// limits of each one sink to 1/crowdedShare. That spares the destinations with a few old failures.
const (
	MaxKeptFailures     = 100_000
	MaxKeptFailureBytes = 512 << 20

	crowdedFactor = 10
	crowdedShare  = 100
)

const (
	// MaxDestinations is the number of retention classes from which further destinations of one
	// kind share a class.
	MaxDestinations = 1000
	// maxDestinationBytes limits a name in the name of a retention class.
	maxDestinationBytes = 200
	// forever is the expiry of an entry that has none.
	forever = math.MaxInt64
)

// IsKeptFailure reports whether a finished task is a kept failure. A request whose method has
// returned an error is none, because that error is an answer even if its sender is gone. Nor is a
// named timer that its object has replaced, because nobody can retry it.
func (r *Store) IsKeptFailure(t *record.Task, level uint64) bool {
	if level < since.LastingFailures || !t.Parked() || t.Parent == "" || t.Job != "" {
		return false
	}
	if t.Source().Bound() {
		return r.Bindings().Holds(t)
	}
	return t.Source() != source.Request || t.Failure().Kind != source.Returned
}

// retainLasting keeps a task for which IsKeptFailure is true. An object can end its timer or reply
// at any time, so the entry of such a task is examined again at the time review.
func (r *Store) retainLasting(t *record.Task, l listEntry, review int64) {
	// Only named timers and replies are Bound to an object.
	if !t.Source().Bound() {
		review = forever
	}
	l.size = lastingBytes(t, l.size)
	r.classes.add(classEntry{l, review, r.classOfDestination(t.Namespace, t.Method(), t.Options)})
}

// lastingBytes adds the files that belong only to the task to its RetainedBytes. Large arguments
// are such files.
func lastingBytes(t *record.Task, retained uint64) uint64 {
	if a := t.Options.AttachedOrNil(); a != nil && a.Input != nil {
		retained += a.Input.Size
	}
	if files := t.OutputFiles(); files != nil {
		retained += files.Size
	}
	return retained
}

// classOfDestination returns the name of the retention class for the failure of a task.
// After its first letter, the name has the conditions that select these tasks, as in
// "method=Mail.Send ns=mail-*".
func (r *Store) classOfDestination(namespace, method string, o *record.TaskOptions) string {
	var handler string
	if o != nil {
		handler = kinds.HandlerIn(o.Needs)
	}
	kind, name, classes := "queue", o.QueueName(), MaxDestinations
	switch {
	case method != "":
		kind, name = "method", method
		if d := r.deployments.Of(namespace); d != nil {
			name += " ns=" + d.Pattern
		}
	case handler != "":
		kind, name = "handler", handler
	case namespace != "":
		kind, name, classes = "ns", namespace, MaxDestinations/2 // a large group must leave retention classes to services
	}
	name = strings.ToValidUTF8(name[:min(len(name), maxDestinationBytes)], "")
	own := lastingClass + kind + "=" + strings.ReplaceAll(name, "/", "_") // a slash ends the name in a key
	if r.classes.byName[own] == nil && r.classes.destinations >= classes {
		return lastingClass + kind + "=*"
	}
	return own
}

func isLastingClass(name string) bool { return strings.HasPrefix(name, lastingClass) }

// keepIfLasting keeps an entry that would leave its retention class if it is a kept failure, and
// reports whether it did.
func (r *Store) keepIfLasting(e classEntry, at record.Moment) bool {
	if at.Level < since.LastingFailures || e.kind != listedParked {
		return false
	}
	t := r.task(e.id)
	if t == nil || !r.IsKeptFailure(t, at.Level) {
		return false
	}
	r.classes.remove(e)
	e.until = max(e.until, at.Now+WantedExtension)
	if isLastingClass(e.class) {
		r.classes.add(e)
	} else {
		r.retainLasting(t, e.listEntry, e.until)
	}
	return true
}

// WaitForRepairs returns nil unless a successful report submits a task for a full destination.
//
// A task that has just succeeded can always submit one task for its own destination. That adds
// nothing, and the healthy series of timers continue. A loop stops at its first failure, so it
// never waits.
func (r *Store) WaitForRepairs(t *record.Task, children []*record.Submit) *record.MemoryWait {
	if len(children) == 0 || !r.classes.lasting.reaches(r.Limits.Lasting) {
		return nil
	}
	if k := t.Link(); k != nil && k.InLoop {
		return nil
	}
	var own string
	if t.Parent != "" && t.Job == "" {
		own = r.classOfDestination(t.Namespace, t.Method(), t.Options)
	}
	for _, c := range children {
		var method string
		if c.CallsMethod() {
			method = kinds.CallIn(c.Body)
		}
		switch class := r.classOfDestination(c.Namespace, method, c.Options); {
		case c.Job != "":
		case class == own:
			// Only the first subtask for the task's own destination is free.
			own = ""
		case r.IsDestinationFull(class):
			// The wait names the class in place of a real backlog.
			return &record.MemoryWait{Backlog: &record.BacklogID{LongLived: record.LastingLongLived, Owner: record.OwnerKey{Work: class}}}
		}
	}
	return nil
}

// IsDestinationFull reports whether a class of kept failures has reached its limit.
func (r *Store) IsDestinationFull(class string) bool {
	return r.classes.total(class).reaches(r.lastingLimit())
}

// lastingLimit returns the amount at which the retention class of a destination is full.
func (r *Store) lastingLimit() Amount {
	limit := r.Limits.Lasting
	if r.classes.lasting.reaches(Amount{crowdedFactor * limit.Count, crowdedFactor * limit.Bytes}) {
		return Amount{max(limit.Count/crowdedShare, 1), limit.Bytes / crowdedShare}
	}
	return limit
}

// LastingUsages returns the usage of the fullest destination.
func (r *Store) LastingUsages() []record.LimitUsage {
	limit := r.lastingLimit()
	count, bytes := record.Usage("kept_failures", 0, limit.Count), record.Usage("kept_failure_bytes", 0, limit.Bytes)
	for _, c := range r.classes.byExpiry {
		if destination, is := strings.CutPrefix(c.name, lastingClass); is {
			count.Add(destination, c.Count)
			bytes.Add(destination, c.Bytes)
		}
	}
	return []record.LimitUsage{count, bytes}
}
