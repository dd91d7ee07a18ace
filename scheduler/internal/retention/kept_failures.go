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
// fails, and no limit displaces it. It is a kept failure until somebody retries or removes it. Some
// names call such a failure lasting.
//
// Kept failures are on disk, in one retention class for each destination: a method of a deployment,
// a handler, a namespace of cells, or for other subtasks a queue. While a class is full, an attempt
// that submits a further task for its destination is discarded, and its task waits as it does for
// memory. So a broken Mail.Send stops the orders that send mail, but no other method or deployment.
// Tasks that were already accepted can still fail, so a class can exceed its limit by their number.
//
// A failure from an earlier level moves to its retention class when it would have expired or been
// displaced.

// Limits of kept failures. Once all destinations together have crowdedFactor times as many, the
// limits of each one sink to 1/crowdedDivisor. That spares the destinations with a few old
// failures.
const (
	MaxKeptFailures     = 100_000
	MaxKeptFailureBytes = 512 << 20

	crowdedFactor  = 10
	crowdedDivisor = 100
)

const (
	// MaxDestinations limits the number of classes. Beyond it, further destinations of one kind
	// share a class.
	MaxDestinations = 1000
	// maxDestinationBytes is the length to which a destination is cut in the name of its class.
	maxDestinationBytes = 200
	// forever is the expiry of an entry that has none.
	forever = math.MaxInt64
)

// IsKeptFailure reports whether a finished task is a kept failure. A request whose method has
// returned an error is none, because that error is an answer even if its sender is gone. Nor is a
// named timer that its object has replaced, because nobody can retry it.
func (r *Store) IsKeptFailure(task *record.Task, level uint64) bool {
	if level < since.LastingFailures || !task.Parked() || task.Parent == "" || task.Job != "" {
		return false
	}
	if task.Source().Bound() {
		return r.Bindings().Holds(task)
	}
	return task.Source() != source.Request || task.Failure().Kind != source.Returned
}

// retainKeptFailure adds a kept failure to the class of its destination. An object can end its
// named timer or reply at any time, so the entry of such a task is examined again at reviewAt.
func (r *Store) retainKeptFailure(task *record.Task, entry listEntry, reviewAt int64) {
	until := int64(forever)
	if task.Source().Bound() { // a named timer or a reply
		until = reviewAt
	}
	entry.size = keptFailureBytes(task, entry.size)
	destination := r.classOfDestination(task.Namespace, task.Method(), task.Options)
	r.classes.add(classEntry{listEntry: entry, until: until, class: destination})
}

// keptFailureBytes adds the files that belong only to the task to its RetainedBytes. Large
// arguments are such files.
func keptFailureBytes(task *record.Task, retained uint64) uint64 {
	if attached := task.Options.AttachedOrNil(); attached != nil && attached.Input != nil {
		retained += attached.Input.Size
	}
	if files := task.OutputFiles(); files != nil {
		retained += files.Size
	}
	return retained
}

// classOfDestination returns the name of the retention class for the failure of a task.
// After its first letter, the name has the conditions that select these tasks, as in
// "method=Mail.Send ns=mail-*".
func (r *Store) classOfDestination(namespace, method string, options *record.TaskOptions) string {
	var handler string
	if options != nil {
		handler = kinds.HandlerIn(options.Needs)
	}
	kind, name := "queue", options.QueueName()
	maxClasses := MaxDestinations
	switch {
	case method != "":
		kind, name = "method", method
		if deployment := r.deployments.Of(namespace); deployment != nil {
			name += " ns=" + deployment.Pattern
		}
	case handler != "":
		kind, name = "handler", handler
	case namespace != "":
		kind, name = "ns", namespace
		maxClasses /= 2 // the namespaces of a large group must leave classes to services
	}
	name = strings.ToValidUTF8(name[:min(len(name), maxDestinationBytes)], "")
	className := keptFailureClass + kind + "=" + strings.ReplaceAll(name, "/", "_") // a slash ends the name in a key
	if r.classes.byName[className] == nil && r.classes.destinations >= maxClasses {
		return keptFailureClass + kind + "=*" // the shared class
	}
	return className
}

func isKeptFailureClass(name string) bool { return strings.HasPrefix(name, keptFailureClass) }

// stayIfKeptFailure renews an entry that would leave its retention class if it is a kept failure,
// and reports whether it did. An entry from the class of a queue moves to the class of its
// destination.
func (r *Store) stayIfKeptFailure(entry classEntry, at record.Moment) bool {
	if at.Level < since.LastingFailures || entry.kind != listedParked {
		return false
	}
	task := r.task(entry.id)
	if task == nil || !r.IsKeptFailure(task, at.Level) {
		return false
	}
	r.classes.remove(entry)
	entry.until = max(entry.until, at.Now+WantedExtension)
	if isKeptFailureClass(entry.class) {
		r.classes.add(entry)
	} else {
		r.retainKeptFailure(task, entry.listEntry, entry.until)
	}
	return true
}

// RepairWaitOf returns the wait for a task whose successful report submits a subtask for a full
// destination, and otherwise nil.
//
// A subtask that has just succeeded can always submit one task for its own destination. That adds
// nothing, and the healthy series of timers continue. A loop stops at its first failure, so it
// never waits.
func (r *Store) RepairWaitOf(task *record.Task, children []*record.Submit) *record.MemoryWait {
	// No destination can be full while all of them together are below the limit of one.
	if len(children) == 0 || !r.classes.keptFailures.reaches(r.Limits.Lasting) {
		return nil
	}
	if link := task.Link(); link != nil && link.InLoop {
		return nil
	}
	var exemptClass string
	if task.Parent != "" && task.Job == "" {
		exemptClass = r.classOfDestination(task.Namespace, task.Method(), task.Options)
	}
	for _, child := range children {
		if child.Job != "" { // the task of a job never becomes a kept failure
			continue
		}
		var method string
		if child.CallsMethod() {
			method = kinds.CallIn(child.Body)
		}
		className := r.classOfDestination(child.Namespace, method, child.Options)
		if className == exemptClass {
			exemptClass = "" // only the first such subtask is exempt
		} else if r.IsDestinationFull(className) {
			// The wait names the class in place of a real backlog.
			backlog := &record.BacklogID{LongLived: record.LastingLongLived, Owner: record.OwnerKey{Work: className}}
			return &record.MemoryWait{Backlog: backlog}
		}
	}
	return nil
}

// IsDestinationFull reports whether a class of kept failures has reached its limit.
func (r *Store) IsDestinationFull(class string) bool {
	return r.classes.total(class).reaches(r.destinationLimit())
}

// destinationLimit returns the amount at which the retention class of a destination is full.
func (r *Store) destinationLimit() Amount {
	limit := r.Limits.Lasting
	crowdedAt := Amount{Count: crowdedFactor * limit.Count, Bytes: crowdedFactor * limit.Bytes}
	if r.classes.keptFailures.reaches(crowdedAt) {
		return Amount{Count: max(limit.Count/crowdedDivisor, 1), Bytes: limit.Bytes / crowdedDivisor}
	}
	return limit
}

// LastingUsages returns the usage of the fullest destination.
func (r *Store) LastingUsages() []record.LimitUsage {
	limit := r.destinationLimit()
	count := record.Usage("kept_failures", 0, limit.Count)
	bytes := record.Usage("kept_failure_bytes", 0, limit.Bytes)
	for _, c := range r.classes.byExpiry {
		if destination, ok := strings.CutPrefix(c.name, keptFailureClass); ok {
			count.Add(destination, c.Count)
			bytes.Add(destination, c.Bytes)
		}
	}
	return []record.LimitUsage{count, bytes}
}
