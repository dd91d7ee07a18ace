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
	// minTimeouts is the number of timeouts from which they are a problem.
	minTimeouts = 3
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
	last    *api.ReadObject // the newest of these reads, without its arguments
	since   time.Time       // time of the first one
	until   time.Time       // when the series ends, unless a further read gets no answer
	misses  int             // number of these reads
	answers int             // since the first of these reads
}

// missesByMethod has the present series of each method.
type missesByMethod map[method]*missSeries

// add records a read without an answer. The series lasts until a caller has had the time to repeat
// that read.
func (m missesByMethod) add(r *read, now time.Time) {
	key := method{r.version.Pattern, r.Method}
	series := m[key]
	if series == nil || now.After(series.until) {
		series = &missSeries{since: now}
		m[key] = series
	}
	series.last = &api.ReadObject{Namespace: r.Namespace, Method: r.Method}
	series.until = now.Add(problemTime + r.timeout)
	series.misses++
}

// addAnswer records an answered read. It ends the method's series when the answers outweigh the
// misses.
func (m missesByMethod) addAnswer(r *read) {
	key := method{r.version.Pattern, r.Method}
	if series := m[key]; series != nil {
		series.answers++
		if series.answers >= series.misses*answersPerTimeout {
			delete(m, key)
		}
	}
}

// pruneAndList removes the series that are over, or whose deployment has gone. It returns the
// methods of the others that a token sees, in order. The token is nil if it may see all namespaces.
func (m missesByMethod) pruneAndList(state *scheduler.State, token *record.Token, now time.Time) []method {
	maps.DeleteFunc(m, func(key method, series *missSeries) bool {
		deployment := state.DeploymentOf(series.last.Namespace)
		return now.After(series.until) || deployment == nil || deployment.Pattern != key.pattern
	})
	isHidden := func(key method) bool {
		return token != nil && token.CoversNamespace(m[key].last.Namespace).Code != record.OK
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

// Problems returns the methods whose reads get no answer, as far as a token sees them. The token is
// nil if it may see all namespaces. The caller holds the lock of the state.
func (t *Table) Problems(state *scheduler.State, token *record.Token, now time.Time) (problems []problem.FailingReads) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range t.unassigned.pruneAndList(state, token, now) {
		series := t.unassigned[key]
		// A made-up read shows whether a suitable worker has connected since.
		deployment := state.DeploymentOf(series.last.Namespace)
		probe := &read{Request: Request{ReadObject: series.last}, version: &version{Deployment: deployment}}
		if t.firstSuitable(state, 0, probe) != nil {
			delete(t.unassigned, key)
		} else if now.Sub(series.since) >= workerGracePeriod {
			problems = append(problems, problem.FailingReads{Deployment: key.pattern, Method: key.name, NoWorker: true})
		}
	}
	for _, key := range t.late.pruneAndList(state, token, now) {
		if series := t.late[key]; series.misses >= minTimeouts {
			problems = append(problems, problem.FailingReads{Deployment: key.pattern, Method: key.name,
				Timeouts: series.misses, Last: series.last.Namespace})
		}
	}
	return problems
}
