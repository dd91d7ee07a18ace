package scheduler

import (
	"math"
	"strings"

	"farm/internal/work/kinds"
	"farm/internal/work/source"
)

// The sender of a message, timer or subtask has committed, and counts on it: Alice has paid, and
// Bob must get the money. So from the level lastingFailures on, such a task does not expire if it
// fails, and no limit displaces it. It is a kept failure until somebody retries or removes it.
//
// Kept failures are on disk, on one shelf for each destination: a method of a deployment, a handler,
// a namespace of cells, or for other subtasks a queue. While a shelf is full, an attempt that
// submits a further task for its destination is discarded, and waits as for memory (memory_wait.go).
// So a broken Mail.Send stops the orders that send mail, but no other method or deployment. Tasks
// that were already accepted can still fail, so a shelf can exceed its limit by one backlog.
//
// A failure from an earlier level moves to its shelf when it would have expired or been displaced.

// Limits of kept failures. Once all destinations together have crowdedFactor times as many, the limits
// of each one sink to 1/crowdedShare. That spares the destinations with a few old failures.
const (
	MaxKeptFailures     = 100_000
	MaxKeptFailureBytes = 512 << 20

	crowdedFactor = 10
	crowdedShare  = 100
)

const (
	// maxDestinations is the number of shelves from which further destinations of one kind share a shelf.
	maxDestinations = 1000
	// maxDestinationBytes limits a name in the name of a shelf.
	maxDestinationBytes = 200
	// forever is the expiry of an entry that has none.
	forever = math.MaxInt64
)

func isLastingShelf(name string) bool { return strings.HasPrefix(name, lastingShelf) }

// lasts reports whether a finished task is a kept failure. A declined request is an answer even if its
// sender is gone, and nobody can retry a named timer that its object has replaced.
func (r *retentionStore) lasts(t *TaskRecord, level uint64) bool {
	if level < lastingFailures || !t.parked() || t.Parent == "" || t.Job != "" {
		return false
	}
	if t.Source().Tied() {
		return tieRecords{r.rec}.holds(t)
	}
	return t.Source() != source.Request || t.failure().kind != source.Returned
}

// shelfOfDestination returns the name of the shelf for the failure of a task. After its first letter,
// the name has the conditions that select these tasks, as in "method=Mail.Send ns=mail-*".
func (r *retentionStore) shelfOfDestination(namespace, method string, o *TaskOptions) string {
	var handler string
	if o != nil {
		handler = kinds.HandlerIn(o.Needs)
	}
	kind, name, shelves := "queue", o.queue(), maxDestinations
	switch {
	case method != "":
		kind, name = "method", method
		if d := r.deployments.of(namespace); d != nil {
			name += " ns=" + d.Pattern
		}
	case handler != "":
		kind, name = "handler", handler
	case namespace != "":
		kind, name, shelves = "ns", namespace, maxDestinations/2 // a large group must leave shelves to services
	}
	name = strings.ToValidUTF8(name[:min(len(name), maxDestinationBytes)], "")
	own := lastingShelf + kind + "=" + strings.ReplaceAll(name, "/", "_") // a slash ends the name in a key
	if r.shelves.byName[own] == nil && r.shelves.destinations >= shelves {
		return lastingShelf + kind + "=*"
	}
	return own
}

// shelveLasting keeps a task for which lasts is true. An object can end its timer or reply at any
// time, so such an entry is due at the time review.
func (r *retentionStore) shelveLasting(t *TaskRecord, l listed, review int64) {
	if !t.Source().Tied() {
		review = forever
	}
	l.size = t.lastingBytes(l.size)
	r.shelves.add(shelved{l, review, r.shelfOfDestination(t.Namespace, t.Method(), t.Options)})
}

// lastingBytes adds the files that belong only to the task to its retainedBytes. Large arguments are such files.
func (t *TaskRecord) lastingBytes(retained uint64) uint64 {
	if a := t.Options.attached(); a != nil && a.Input != nil {
		retained += a.Input.Size
	}
	if files := t.OutputFiles(); files != nil {
		retained += files.Size
	}
	return retained
}

// keepIfLasting keeps an entry that would leave its shelf if it is a kept failure, and reports whether it did.
func (r *retentionStore) keepIfLasting(e shelved, at moment) bool {
	if at.level < lastingFailures || e.kind != listedParked {
		return false
	}
	t := r.task(e.id)
	if t == nil || !r.lasts(t, at.level) {
		return false
	}
	r.shelves.remove(e)
	e.until = max(e.until, at.now+wantedExtension)
	if isLastingShelf(e.shelf) {
		r.shelves.add(e)
	} else {
		r.shelveLasting(t, e.listed, e.until)
	}
	return true
}

// lastingLimit returns the amount at which the shelf of a destination is full.
func (r *retentionStore) lastingLimit() amount {
	limit := r.limits.lasting
	if r.shelves.lasting.reaches(amount{crowdedFactor * limit.count, crowdedFactor * limit.bytes}) {
		return amount{max(limit.count/crowdedShare, 1), limit.bytes / crowdedShare}
	}
	return limit
}

func (r *retentionStore) isFull(shelf string) bool {
	return r.shelves.total(shelf).reaches(r.lastingLimit())
}

// waitForRepairs returns nil unless a successful report submits a task for a full destination.
//
// A task that has just succeeded can always submit one task for its own destination. That adds nothing,
// and the healthy series of timers continue. A loop stops at its first failure, so it never waits.
func (r *retentionStore) waitForRepairs(t *TaskRecord, children []*Submit) *memoryWait {
	if len(children) == 0 || !r.shelves.lasting.reaches(r.limits.lasting) {
		return nil
	}
	if k := t.link(); k != nil && k.inLoop {
		return nil
	}
	var own string
	if t.Parent != "" && t.Job == "" {
		own = r.shelfOfDestination(t.Namespace, t.Method(), t.Options)
	}
	for _, c := range children {
		var method string
		if c.callsMethod() {
			method = kinds.CallIn(c.Body)
		}
		switch shelf := r.shelfOfDestination(c.Namespace, method, c.Options); {
		case c.Job != "":
		case shelf == own:
			own = ""
		case r.isFull(shelf):
			return &memoryWait{backlog: &backlogID{stock: lastingStock, owner: ownerKey{work: shelf}}}
		}
	}
	return nil
}

// awaitsRepairs reports whether the wait is a result of waitForRepairs. w can be nil.
func (w *memoryWait) awaitsRepairs() bool { return w != nil && w.backlog.stock == lastingStock }

const (
	// awaitedRepairs continues the words "waits for".
	awaitedRepairs = "fewer failed tasks at the destination of a message or subtask"
	// lackOfRepairs is the reason why a report has no effect.
	lackOfRepairs = `the task submits work of which too many failed tasks await a retry or removal: see "farm status"`
)

// lastingUsages returns the usage of the fullest destination.
func (r *retentionStore) lastingUsages() []LimitUsage {
	limit := r.lastingLimit()
	count, bytes := Usage("kept_failures", 0, limit.count), Usage("kept_failure_bytes", 0, limit.bytes)
	for _, h := range r.shelves.byExpiry {
		if destination, is := strings.CutPrefix(h.name, lastingShelf); is {
			count.add(destination, h.count)
			bytes.add(destination, h.bytes)
		}
	}
	return []LimitUsage{count, bytes}
}
