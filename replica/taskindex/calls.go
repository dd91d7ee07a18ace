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

// callLog counts the recent calls of deployed methods. The counts stay when the tasks are removed.
type callLog [callPeriods]callPeriod

type callPeriod struct {
	number  int64 // log time divided by callPeriodTime
	methods map[deployedMethod]*callTally
}

type deployedMethod struct{ pattern, name string }

type callTally struct {
	calls, errors, failures uint64 // errors were answers to a caller, unlike failures
	attempts, took, longest int64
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
	case deployment == nil || number < period.number:
		return nil
	case number > period.number || period.methods == nil:
		*period = callPeriod{number, map[deployedMethod]*callTally{}}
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
	switch {
	case t.State == record.Succeeded:
	case t.Answered(): // the method has returned an error to a caller that has waited for it
		tally.errors++
	default:
		tally.failures++
	}
}

// timeCall adds the duration in a report.
func (d *contents) timeCall(t *record.Task, c *record.Complete) {
	if tally := d.tallyOf(t, d.state.Clock); tally != nil && c.Duration > 0 {
		*tally = tally.plus(callTally{attempts: 1, took: c.Duration, longest: c.Duration})
	}
}

func (t callTally) plus(o callTally) callTally {
	return callTally{calls: t.calls + o.calls, errors: t.errors + o.errors, failures: t.failures + o.failures,
		attempts: t.attempts + o.attempts, took: t.took + o.took, longest: max(t.longest, o.longest)}
}

func (r *reader) countCalls(pattern string) *api.Reply {
	counts, sums := &api.CallCounts{Partial: r.indexing}, map[string]callTally{}
	for i := range callPeriods {
		r.step(func(*scheduler.State) {
			period := &r.data.calls[i]
			if period.number <= r.now/callPeriodTime-callPeriods {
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
				Mean: t.took / max(t.attempts, 1), Longest: t.longest})
		}
	}
	return &api.Reply{Result: &api.Reply_CallCounts{CallCounts: counts}}
}
