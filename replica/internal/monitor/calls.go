package monitor

import (
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"farm/scheduler"
	"farm/scheduler/record"
)

// maxCountedMethods is the number of deployed methods with series of their own. Further methods
// share the label "(other)".
const maxCountedMethods = 200

// callCounters counts the calls of deployed methods. Only the goroutine that applies entries may
// call count.
type callCounters struct {
	calls    *prometheus.CounterVec
	runTime  *prometheus.HistogramVec
	methods  map[deployedMethod]*methodCounters
	overflow *methodCounters // for the methods beyond maxCountedMethods
	sweptAt  int64           // log time of the last search for idle methods
}

// deployedMethod names a method by the pattern of its deployment and its own name.
type deployedMethod struct{ pattern, name string }

// methodCounters has the series of one method, so that a call needs no search by labels.
type methodCounters struct {
	usedAt   int64                                    // log time of the last event
	finished [record.Cancelled + 1]prometheus.Counter // by the final state of the task
	answered prometheus.Counter                       // calls that have returned an error to a caller who waited for it
	runTime  prometheus.Observer
}

func newCallCounters(registry *prometheus.Registry) *callCounters {
	calls := prometheus.CounterOpts{Name: "farm_calls_total", Help: "Calls of deployed methods that have ended: succeeded, error, failed or cancelled."}
	run := prometheus.HistogramOpts{Name: "farm_call_run_seconds", Help: "Time of an attempt of a deployed method, as its worker has measured it.", Buckets: taskBuckets}
	c := &callCounters{
		calls:   prometheus.NewCounterVec(calls, []string{"deployment", "method", "result"}),
		runTime: prometheus.NewHistogramVec(run, []string{"deployment", "method"}),
		methods: map[deployedMethod]*methodCounters{},
	}
	registry.MustRegister(c.calls, c.runTime)
	c.overflow = c.newMethod(deployedMethod{overflowLabel, overflowLabel})
	return c
}

// count records the run time of each reported attempt, and the result of each ended call.
func (c *callCounters) count(state *scheduler.State, events []taskEvent) {
	for i := range events {
		event := &events[i]
		if !event.reported && event.kind != taskEnded {
			continue
		}
		counters := c.countersOf(state, event.task)
		if counters == nil {
			continue
		}
		counters.usedAt = state.Clock
		switch {
		case event.reported:
			counters.runTime.Observe(seconds(event.took))
		case event.task.State == record.Failed && event.task.Answered():
			counters.answered.Inc()
		default:
			counters.finished[event.task.State].Inc()
		}
	}
}

// countersOf returns the counters of the deployed method that a task calls, which it adds if
// necessary. It returns nil for other tasks.
func (c *callCounters) countersOf(state *scheduler.State, task *record.Task) *methodCounters {
	name := task.Method()
	if name == "" {
		return nil
	}
	deployment := state.DeploymentOf(task.Namespace)
	if deployment == nil {
		return nil
	}
	if counters := c.methods[deployedMethod{deployment.Pattern, name}]; counters != nil {
		return counters
	}
	if len(c.methods) == maxCountedMethods && state.Clock-c.sweptAt > int64(sweepEvery) {
		c.removeIdle(state.Clock)
	}
	if len(c.methods) == maxCountedMethods || !utf8.ValidString(name) { // an invalid label would panic
		return c.overflow
	}
	// The key gets a copy, so that name does not escape to the heap in the usual case.
	key := deployedMethod{deployment.Pattern, strings.Clone(name)}
	c.methods[key] = c.newMethod(key)
	return c.methods[key]
}

func (c *callCounters) newMethod(key deployedMethod) *methodCounters {
	counters := &methodCounters{
		answered: c.calls.WithLabelValues(key.pattern, key.name, "error"),
		runTime:  c.runTime.WithLabelValues(key.pattern, key.name),
	}
	for state := record.Succeeded; state <= record.Cancelled; state++ {
		counters.finished[state] = c.calls.WithLabelValues(key.pattern, key.name, state.String())
	}
	return counters
}

// removeIdle removes the series of the methods that have had no event for maxIdleTime.
func (c *callCounters) removeIdle(now int64) {
	c.sweptAt = now
	for key, counters := range c.methods {
		if now-counters.usedAt >= maxIdleTime {
			labels := prometheus.Labels{"deployment": key.pattern, "method": key.name}
			c.calls.DeletePartialMatch(labels)
			c.runTime.DeletePartialMatch(labels)
			delete(c.methods, key)
		}
	}
}
