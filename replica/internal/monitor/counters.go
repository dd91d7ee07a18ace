package monitor

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"farm/scheduler/record"
)

const (
	// MaxCountedQueues is the number of queues with counters and histograms of their own. Further
	// queues share the label otherQueues, until a queue has had no event for queueIdleTime.
	MaxCountedQueues = 200
	otherQueues      = "(other)" // not a valid name of a queue
	queueIdleTime    = int64(time.Hour)
)

var taskBuckets = []float64{.001, .005, .025, .1, .25, 1, 2.5, 10, 30, 120, 600, 3600}

// taskCounters counts the events of tasks. Only the goroutine that applies entries may call count.
type taskCounters struct {
	finished, failures, retries, reruns *prometheus.CounterVec
	lost                                prometheus.Counter
	wait, run                           *prometheus.HistogramVec
	queues                              map[string]*queueCounters
	other                               *queueCounters // nil until it is needed
	swept                               int64          // log time of the last search for idle queues
}

// queueCounters has the series of one queue, so that a usual event needs no search by labels.
type queueCounters struct {
	label     string
	used      int64 // log time of the last event
	finished  [record.Cancelled + 1]prometheus.Counter
	retries   prometheus.Counter
	reruns    map[string]prometheus.Counter // by the result of the attempt
	wait, run prometheus.Observer
}

func newTaskCounters(r *prometheus.Registry) *taskCounters {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	histogram := func(name, help string) *prometheus.HistogramVec {
		return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: taskBuckets}, []string{"queue"})
	}
	c := &taskCounters{
		finished: counter("farm_tasks_finished_total", "Tasks that have ended: succeeded, failed, cancelled or skipped.", "queue", "state"),
		failures: counter("farm_failures_total", "Failed tasks, and attempts that were retried, by the kind of their error.", "queue", "cause"),
		retries:  counter("farm_retries_total", "Attempts that failed with retries left.", "queue"),
		reruns:   counter("farm_reruns_total", "Attempts without effect or error: blocked, outdated, incomplete, or returned by a faulty worker.", "queue", "cause"),
		lost:     counter("farm_attempts_lost_total", "Attempts that had begun when their worker was lost.").WithLabelValues(),
		wait:     histogram("farm_task_wait_seconds", "Time for which a task was waiting until a worker got it."),
		run:      histogram("farm_task_run_seconds", "Time of an attempt, as its worker has measured it."),
		queues:   map[string]*queueCounters{},
	}
	r.MustRegister(c.finished, c.failures, c.retries, c.reruns, c.lost, c.wait, c.run)
	c.queue(record.DefaultQueue, 0)
	return c
}

func (c *taskCounters) count(now int64, events []taskEvent) {
	for i := range events {
		e := &events[i]
		q := c.queue(queueOf(e.task), now)
		q.used = now
		if e.reported {
			q.run.Observe(seconds(e.took))
		}
		switch {
		case e.kind == attemptAssigned:
			q.wait.Observe(seconds(now - e.since))
		// A loop has dropped this task. Nobody has cancelled it, and its round runs again.
		case e.kind == taskEnded && e.task.IsDropped():
		case e.kind == taskEnded && e.result == skipped:
			c.finished.WithLabelValues(q.label, skipped).Inc()
		case e.kind == taskEnded:
			q.finished[e.task.State].Inc()
			c.countFailure(q, e)
		case e.result == retried:
			q.retries.Inc()
			c.countFailure(q, e)
		case e.result == lost:
			c.lost.Inc()
		case e.result == blocked, e.result == outdated, e.result == incomplete, e.result == workerFault:
			q.reruns[e.result].Inc()
		}
	}
}

func (c *taskCounters) countFailure(q *queueCounters, e *taskEvent) {
	if e.cause != "" {
		c.failures.WithLabelValues(q.label, e.cause).Inc()
	}
}

func (c *taskCounters) queue(name string, now int64) *queueCounters {
	if q := c.queues[name]; q != nil {
		return q
	}
	if len(c.queues) == MaxCountedQueues && now-c.swept > int64(time.Minute) {
		c.removeIdle(now)
	}
	if len(c.queues) < MaxCountedQueues {
		c.queues[name] = c.newQueue(name)
		return c.queues[name]
	}
	if c.other == nil {
		c.other = c.newQueue(otherQueues)
	}
	return c.other
}

func (c *taskCounters) newQueue(label string) *queueCounters {
	q := &queueCounters{label: label, retries: c.retries.WithLabelValues(label), wait: c.wait.WithLabelValues(label), run: c.run.WithLabelValues(label)}
	for state := record.Succeeded; state <= record.Cancelled; state++ {
		q.finished[state] = c.finished.WithLabelValues(label, state.String())
	}
	// Create the series at 0, because a rise needs a sample before it.
	for _, cause := range append([]string{lost, otherCause}, causes...) {
		c.failures.WithLabelValues(label, cause)
	}
	q.reruns = map[string]prometheus.Counter{}
	for _, cause := range []string{blocked, outdated, incomplete, workerFault} {
		q.reruns[cause] = c.reruns.WithLabelValues(label, cause)
	}
	return q
}

func (c *taskCounters) removeIdle(now int64) {
	c.swept = now
	for name, q := range c.queues {
		if now-q.used < queueIdleTime || name == record.DefaultQueue {
			continue
		}
		delete(c.queues, name)
		for _, v := range []*prometheus.MetricVec{c.finished.MetricVec, c.failures.MetricVec, c.retries.MetricVec, c.reruns.MetricVec, c.wait.MetricVec, c.run.MetricVec} {
			v.DeletePartialMatch(prometheus.Labels{"queue": name})
		}
	}
}

func seconds(nanoseconds int64) float64 { return time.Duration(nanoseconds).Seconds() }
