package placement

import (
	"fmt"
	"slices"
	"strings"
)

// Obstacle is the reason why a task that has joined cannot start.
type Obstacle uint8

// The obstacles. If several apply, the first one counts.
const (
	Paused     Obstacle = iota + 1 // its queue is paused
	KeyLimit                       // its key is at a limit
	QueueLimit                     // its queue is at a limit
	NoWorker                       // no worker with its needs has room
)

// Obstacle returns the reason why the task waits. It may be outdated unless the task is a candidate.
func (t *Task) Obstacle() Obstacle {
	switch q, k := t.bucket.subqueue.queue, t.bucket.key; {
	case q.settings.Paused:
		return Paused
	case k != nil && k.limiter.blocked:
		return KeyLimit
	case q.limiter.blocked:
		return QueueLimit
	}
	return NoWorker
}

// NeedsID identifies a set of needs while a task has it.
type NeedsID struct{ set *needsSet }

// NeedsID returns the same value for tasks with the same needs. With the obstacle NoWorker, WaitsFor
// has the same text for them.
func (t *Task) NeedsID() NeedsID { return NeedsID{t.bucket.subqueue.needs} }

// WaitsFor describes for people which limit or worker a task that has joined waits for.
func (p *Placement) WaitsFor(t *Task) string {
	if k := t.bucket.key; k != nil && k.limiter.blocked {
		return "key " + k.name + " of queue " + k.limiter.queue.name + k.limiter.reason(p.now)
	}
	if l := &t.bucket.subqueue.queue.limiter; l.blocked {
		return "queue " + l.queue.name + l.reason(p.now)
	}
	return t.bucket.subqueue.needs.missing(p.workers)
}

// reason describes why the limiter is blocked.
func (l *limiter) reason(now int64) string {
	switch b := l.limits(); {
	case l.key == nil && l.queue.settings.Paused:
		return ", it is paused"
	case b.Concurrency > 0 && l.running >= int(b.Concurrency):
		return fmt.Sprintf(", %d of at most %d run", l.running, b.Concurrency)
	}
	return fmt.Sprintf(", its rate allows the next task in %d ms", (l.until-now+999_999)/1_000_000)
}

// missing describes which worker the tasks with these needs wait for.
func (set *needsSet) missing(workers []*Worker) string {
	needs := withoutBars(set.needs)
	what := describeNeeds(needs)
	switch {
	case len(workers) == 0:
		return "a worker, there is none"
	case len(set.group.workers) == 0 && slices.ContainsFunc(workers, func(w *Worker) bool { return w.fits(needs) }):
		return "a worker whose token applies to it, there is none"
	case len(set.group.workers) == 0 && what == "":
		return "a worker without handlers, there is none"
	case len(set.group.workers) == 0 && len(needs) > 1:
		return what + ", no worker has all of them"
	case len(set.group.workers) == 0:
		return what + ", no worker has it"
	case what == "":
		return "a worker, all are busy or draining"
	}
	return fmt.Sprintf("a worker with %s, all are busy or draining", what)
}

// describeNeeds formats needs for people, for example "label gpu=1, handler resize".
func describeNeeds(needs []string) string {
	out := make([]string, len(needs))
	for i, n := range needs {
		out[i] = strings.Replace(n, ":", " ", 1)
	}
	return strings.Join(out, ", ")
}
