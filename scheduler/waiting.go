package scheduler

import (
	"cmp"
	"fmt"
	"strings"
)

// WaitsFor describes for people why a queued task waits. It returns "" for other tasks. There
// can be more reasons than the one that it returns.
func (s *State) WaitsFor(t *TaskRecord) string {
	n := cmp.Or(t.behindIn(), s.namespaces[t.Home()])
	switch {
	case t.State != Queued:
		return ""
	case t.Blocked():
		return s.describeBlocked(t)
	case t.Granted():
		return "the commit of its client, for which it holds its namespaces"
	case t.awaiting:
		return describeAwaited(t.Awaits())
	case s.inBackoff(t):
		return "its next attempt, after a failure"
	case t.NotBefore > s.Clock:
		return "its start time"
	case s.full != "" && t.Kind == Run:
		return "free disk space: " + s.full
	case n != nil && len(n.tasks) > 0 && n.tasks[0].ID != t.ID && n.tasks[0].IsTransaction():
		return "its turn in namespace " + n.Name + ", where transaction " + n.tasks[0].ID + " is first"
	case n != nil && len(n.tasks) > 0 && n.tasks[0].ID != t.ID:
		return "its turn in namespace " + n.Name
	case t.bucket == nil:
		return ""
	}
	if k := t.bucket.key; k != nil && k.limiter.blocked {
		return "key " + k.name + " of queue " + k.limiter.queue.name + k.limiter.reason(s.Clock)
	}
	if l := &t.bucket.subqueue.queue.limiter; l.blocked {
		return "queue " + l.queue.name + l.reason(s.Clock)
	}
	return t.bucket.subqueue.needs.missing(s.placement.workers)
}

// reason describes why the limiter is blocked.
func (l *limiter) reason(now int64) string {
	switch b := l.limits(); {
	case l.key == nil && l.queue.paused:
		return ", it is paused"
	case b.Concurrency > 0 && l.running >= int(b.Concurrency):
		return fmt.Sprintf(", %d of at most %d run", l.running, b.Concurrency)
	}
	return fmt.Sprintf(", its rate allows the next task in %d ms", (l.until-now+999_999)/1_000_000)
}

// missing describes which worker the tasks with these needs wait for.
func (set *needsSet) missing(workers []*Worker) string {
	what := describeNeeds(set.needs)
	switch {
	case len(workers) == 0:
		return "a worker, there is none"
	case len(set.group.workers) == 0 && what == "":
		return "a worker without handlers, there is none"
	case len(set.group.workers) == 0 && len(set.needs) > 1:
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
