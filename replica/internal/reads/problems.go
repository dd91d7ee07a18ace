package reads

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/work/problem"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A read leaves no task, so the table itself remembers the deployments whose reads get no answer.
// The status of the farm then shows these problems.
//
// For example, three reads of Account.Balance time out, half a minute apart. They form one series,
// and the third read makes that series a problem. The problem ends after 300 answers of
// Account.Balance, or when no further read has timed out for about a minute. Reads that find no
// suitable worker form a separate series. It becomes a problem after two seconds, and also ends
// when such a worker connects.

// Thresholds of the problems.
const (
	// problemTime is the time for which the table remembers a read without an answer.
	problemTime = time.Minute
	// leastTimeouts is the number of timeouts from which they are a problem.
	leastTimeouts = 3
	// answersPerTimeout is the number of answers that outweigh one timeout of the same method.
	answersPerTimeout = 100
	// longWait is the wait after which a caller that leaves counts as a timeout.
	longWait = time.Second
	// workerGracePeriod lets the workers connect to a new leader before their lack is a problem.
	workerGracePeriod = 2 * time.Second
)

// method is a method of a deployment.
type method struct{ pattern, name string }

// missSeries is a series of reads without an answer.
type missSeries struct {
	last         *api.ReadObject // without its arguments
	since, until time.Time
	reads        int
	answers      int // since the first of these reads
}

// missesByMethod has the present series of each method.
type missesByMethod map[method]*missSeries

// add records a read without an answer. The series lasts until a caller has had the time to repeat
// that read.
func (m missesByMethod) add(r *read, now time.Time) {
	key := method{r.version.Pattern, r.Method}
	x := m[key]
	if x == nil || now.After(x.until) {
		x = &missSeries{since: now}
		m[key] = x
	}
	x.last = &api.ReadObject{Namespace: r.Namespace, Method: r.Method}
	x.until = now.Add(problemTime + r.timeout)
	x.reads++
}

// addAnswer ends a series that the answers of its method outweigh.
func (m missesByMethod) addAnswer(r *read) {
	key := method{r.version.Pattern, r.Method}
	if x := m[key]; x != nil {
		x.answers++
		if x.answers >= x.reads*answersPerTimeout {
			delete(m, key)
		}
	}
}

// current removes the series that are over, or whose deployment has gone. It returns the methods of
// the others that a token sees, in order. limited is nil for a token without patterns.
func (m missesByMethod) current(s *scheduler.State, limited *record.Token, now time.Time) []method {
	maps.DeleteFunc(m, func(key method, x *missSeries) bool {
		d := s.DeploymentOf(x.last.Namespace)
		return now.After(x.until) || d == nil || d.Pattern != key.pattern
	})
	isHidden := func(key method) bool {
		return limited != nil && limited.CoversNamespace(m[key].last.Namespace).Code != record.OK
	}
	keys := slices.SortedFunc(maps.Keys(m), func(a, b method) int {
		return cmp.Or(cmp.Compare(a.pattern, b.pattern), cmp.Compare(a.name, b.name))
	})
	return slices.DeleteFunc(keys, isHidden)
}

// hasWaitedLong reports whether a caller that leaves now has given up on a slow read. Callers often
// set a deadline of their own that equals the timeout.
func (r *read) hasWaitedLong(now time.Time) bool {
	waited := r.timeout - r.deadline.Sub(now)
	return waited >= min(longWait, r.timeout/2)
}

// Problems returns the methods whose reads get no answer, as far as a token sees them. limited is
// nil for a token without patterns. The caller holds the lock of the state.
func (t *Table) Problems(s *scheduler.State, limited *record.Token, now time.Time) (list []problem.FailingReads) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range t.unplaced.current(s, limited, now) {
		x := t.unplaced[key]
		// A made-up read shows whether a suitable worker has connected since.
		next := &read{Request: Request{ReadObject: x.last}, version: &version{Deployment: s.DeploymentOf(x.last.Namespace)}}
		if t.firstSuited(s, 0, next) != nil {
			delete(t.unplaced, key)
		} else if now.Sub(x.since) >= workerGracePeriod {
			list = append(list, problem.FailingReads{Deployment: key.pattern, Method: key.name, NoWorker: true})
		}
	}
	for _, key := range t.late.current(s, limited, now) {
		if x := t.late[key]; x.reads >= leastTimeouts {
			list = append(list, problem.FailingReads{Deployment: key.pattern, Method: key.name, Timeouts: x.reads, Last: x.last.Namespace})
		}
	}
	return list
}
