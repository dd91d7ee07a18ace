package monitor

import (
	"strings"
	"time"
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
	calls   *prometheus.CounterVec
	run     *prometheus.HistogramVec
	methods map[deployedMethod]*methodCounters
	other   *methodCounters
	swept   int64 // log time of the last search for idle methods
}

type deployedMethod struct{ pattern, name string }

// methodCounters has the series of one method, so that a call needs no search by labels.
type methodCounters struct {
	used     int64 // log time of the last event
	finished [record.Cancelled + 1]prometheus.Counter
	answered prometheus.Counter // calls whose error was an answer for which the caller has waited
	run      prometheus.Observer
}

func newCallCounters(r *prometheus.Registry) *callCounters {
	calls := prometheus.CounterOpts{Name: "farm_calls_total", Help: "Calls of deployed methods that have ended: succeeded, error, failed or cancelled."}
	run := prometheus.HistogramOpts{Name: "farm_call_run_seconds", Help: "Time of an attempt of a deployed method, as its worker has measured it.", Buckets: taskBuckets}
	c := &callCounters{
		calls:   prometheus.NewCounterVec(calls, []string{"deployment", "method", "result"}),
		run:     prometheus.NewHistogramVec(run, []string{"deployment", "method"}),
		methods: map[deployedMethod]*methodCounters{},
	}
	r.MustRegister(c.calls, c.run)
	c.other = c.newMethod(deployedMethod{otherQueues, otherQueues})
	return c
}

func (c *callCounters) count(s *scheduler.State, events []taskEvent) {
	for i := range events {
		e := &events[i]
		if !e.reported && e.kind != taskEnded {
			continue
		}
		m := c.methodOf(s, e.task)
		if m == nil {
			continue
		}
		m.used = s.Clock
		switch {
		case e.reported:
			m.run.Observe(seconds(e.took))
		case e.task.State == record.Failed && e.task.Answered():
			m.answered.Inc()
		default:
			m.finished[e.task.State].Inc()
		}
	}
}

// methodOf returns nil unless a task calls a deployed method.
func (c *callCounters) methodOf(s *scheduler.State, t *record.Task) *methodCounters {
	name := t.Method()
	if name == "" {
		return nil
	}
	d := s.DeploymentOf(t.Namespace)
	if d == nil {
		return nil
	}
	if m := c.methods[deployedMethod{d.Pattern, name}]; m != nil {
		return m
	}
	if len(c.methods) == maxCountedMethods && s.Clock-c.swept > int64(time.Minute) {
		c.removeIdle(s.Clock)
	}
	if len(c.methods) == maxCountedMethods || !utf8.ValidString(name) { // an invalid label would panic
		return c.other
	}
	// The key gets a copy, so that name does not escape to the heap in the usual case.
	key := deployedMethod{d.Pattern, strings.Clone(name)}
	c.methods[key] = c.newMethod(key)
	return c.methods[key]
}

func (c *callCounters) newMethod(key deployedMethod) *methodCounters {
	m := &methodCounters{answered: c.calls.WithLabelValues(key.pattern, key.name, "error"), run: c.run.WithLabelValues(key.pattern, key.name)}
	for state := record.Succeeded; state <= record.Cancelled; state++ {
		m.finished[state] = c.calls.WithLabelValues(key.pattern, key.name, state.String())
	}
	return m
}

func (c *callCounters) removeIdle(now int64) {
	c.swept = now
	for key, m := range c.methods {
		if now-m.used >= queueIdleTime {
			labels := prometheus.Labels{"deployment": key.pattern, "method": key.name}
			c.calls.DeletePartialMatch(labels)
			c.run.DeletePartialMatch(labels)
			delete(c.methods, key)
		}
	}
}
