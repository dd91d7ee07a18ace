package taskindex

import (
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// The figures of deployed methods cover this many periods of this length. Each period counts at
// most maxCountedMethods.
const (
	callPeriods       = 12
	callPeriodTime    = int64(5 * time.Minute)
	maxCountedMethods = 2000
)

// callLog counts the recent calls of deployed methods, in a ring of periods. The counts stay when
// the tasks are removed.
type callLog [callPeriods]callPeriod

type callPeriod struct {
	number  int64 // log time divided by callPeriodTime
	methods map[deployedMethod]*callTally
}

type deployedMethod struct{ pattern, name string }

// callTally has the counts of one method.
type callTally struct {
	calls    uint64
	errors   uint64 // calls that have returned an error to a waiting caller
	failures uint64 // other failed calls

	attempts, totalTime, longest int64 // of the attempts that have reported a duration
}

// tallyOf returns the tally for an event of a task, or nil if the event does not count.
func (d *contents) tallyOf(t *record.Task, at int64) *callTally {
	method := t.Method()
	if method == "" {
		return nil
	}
	deployment := d.state.DeploymentOf(t.Namespace)
	number := at / callPeriodTime
	period := &d.calls[number%callPeriods]
	switch {
	case deployment == nil || number < period.number: // not deployed, or too long ago
		return nil
	case number > period.number || period.methods == nil: // begin a new period in this element of the ring
		*period = callPeriod{number: number, methods: map[deployedMethod]*callTally{}}
	}
	tally := period.methods[deployedMethod{deployment.Pattern, method}]
	if tally == nil && len(period.methods) < maxCountedMethods {
		tally = &callTally{}
		// The key gets a copy, so that method does not escape to the heap in the usual call.
		period.methods[deployedMethod{deployment.Pattern, strings.Clone(method)}] = tally
	}
	return tally
}

// countCall counts a finished task if it has called a deployed method.
func (d *contents) countCall(t *record.Task) {
	tally := d.tallyOf(t, t.Finished)
	if tally == nil || t.State == record.Cancelled {
		return
	}
	tally.calls++
	if t.State == record.Succeeded {
		return
	}
	if t.Answered() { // the method has returned an error to a caller that has waited for it
		tally.errors++
	} else {
		tally.failures++
	}
}

// timeCall adds the duration of a reported attempt to the tally of its method.
func (d *contents) timeCall(t *record.Task, report *record.Complete) {
	if tally := d.tallyOf(t, d.state.Clock); tally != nil && report.Duration > 0 {
		*tally = tally.plus(callTally{attempts: 1, totalTime: report.Duration, longest: report.Duration})
	}
}

func (t callTally) plus(other callTally) callTally {
	return callTally{calls: t.calls + other.calls, errors: t.errors + other.errors, failures: t.failures + other.failures,
		attempts: t.attempts + other.attempts, totalTime: t.totalTime + other.totalTime, longest: max(t.longest, other.longest)}
}

// countCalls answers CountCalls: it adds up the periods for each method of the deployments that
// match a pattern.
func (r *reader) countCalls(pattern string) *api.Reply {
	counts := &api.CallCounts{Partial: r.indexing}
	sums := map[string]callTally{} // by method
	for i := range callPeriods {
		r.step(func(*scheduler.State) {
			period := &r.data.calls[i]
			if period.number <= r.now/callPeriodTime-callPeriods { // too long ago
				return
			}
			counts.Partial = counts.Partial || len(period.methods) == maxCountedMethods
			for method, tally := range period.methods {
				// The pattern of the deployment may have been widened since these calls, so match
				// it as a pattern.
				if included, _ := path.Match(pattern, method.pattern); included {
					sums[method.name] = sums[method.name].plus(*tally)
				}
			}
		})
	}
	for _, method := range slices.Sorted(maps.Keys(sums)) {
		if t := sums[method]; t != (callTally{}) {
			counts.Methods = append(counts.Methods, &api.MethodCounts{Method: method, Calls: t.calls, Errors: t.errors, Failures: t.failures,
				Mean: t.totalTime / max(t.attempts, 1), Longest: t.longest})
		}
	}
	return &api.Reply{Result: &api.Reply_CallCounts{CallCounts: counts}}
}
