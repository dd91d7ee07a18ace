package monitor

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"farm/scheduler/record"
)

const (
	// MaxCountedQueues is the number of queues with counters and histograms of their own. Further
	// queues share the label overflowLabel, until a queue has had no event for maxIdleTime.
	MaxCountedQueues = 200
	overflowLabel    = "(other)" // not a valid name of a queue or method
	maxIdleTime      = int64(time.Hour)
	// sweepEvery is the shortest time between two searches for idle queues or methods.
	sweepEvery = time.Minute
)

// taskBuckets are the bounds of the histograms of waits and run times, in seconds.
var taskBuckets = []float64{.001, .005, .025, .1, .25, 1, 2.5, 10, 30, 120, 600, 3600}

// taskCounters counts the events of tasks. Only the goroutine that applies entries may call count.
type taskCounters struct {
	finished, failures, retries, reruns *prometheus.CounterVec
	lost                                prometheus.Counter
	waitTime, runTime                   *prometheus.HistogramVec
	queues                              map[string]*queueCounters
	overflow                            *queueCounters // for the queues beyond MaxCountedQueues; nil until it is needed
	sweptAt                             int64          // log time of the last search for idle queues
}

// queueCounters has the series of one queue, so that a usual event needs no search by labels.
type queueCounters struct {
	label             string
	usedAt            int64                                    // log time of the last event
	finished          [record.Cancelled + 1]prometheus.Counter // by the final state of the task
	retries           prometheus.Counter
	reruns            map[string]prometheus.Counter // by the result of the attempt
	waitTime, runTime prometheus.Observer
}

func newTaskCounters(registry *prometheus.Registry) *taskCounters {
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
		waitTime: histogram("farm_task_wait_seconds", "Time for which a task was waiting until a worker got it."),
		runTime:  histogram("farm_task_run_seconds", "Time of an attempt, as its worker has measured it."),
		queues:   map[string]*queueCounters{},
	}
	registry.MustRegister(c.finished, c.failures, c.retries, c.reruns, c.lost, c.waitTime, c.runTime)
	c.countersOf(record.DefaultQueue, 0) // so the metrics exist before the first task
	return c
}

// count records the events of one entry. now is its log time.
func (c *taskCounters) count(now int64, events []taskEvent) {
	for i := range events {
		event := &events[i]
		queue := c.countersOf(queueOf(event.task), now)
		queue.usedAt = now
		if event.reported {
			queue.runTime.Observe(seconds(event.took))
		}
		switch {
		case event.kind == attemptAssigned:
			queue.waitTime.Observe(seconds(now - event.since))
		case event.kind == taskEnded && event.task.IsDropped():
			continue // a loop has dropped this task: nobody has cancelled it, and its round runs again
		case event.kind == taskEnded && event.result == skipped:
			c.finished.WithLabelValues(queue.label, skipped).Inc()
		case event.kind == taskEnded:
			queue.finished[event.task.State].Inc()
			c.countFailure(queue, event)
		case event.result == retried: // this case and the following ones are ends of attempts
			queue.retries.Inc()
			c.countFailure(queue, event)
		case event.result == lost:
			c.lost.Inc()
		case event.result == blocked, event.result == outdated, event.result == incomplete, event.result == workerFault:
			queue.reruns[event.result].Inc()
		}
	}
}

func (c *taskCounters) countFailure(queue *queueCounters, event *taskEvent) {
	if event.cause != "" {
		c.failures.WithLabelValues(queue.label, event.cause).Inc()
	}
}

// countersOf returns the counters of a queue, which it adds if necessary.
func (c *taskCounters) countersOf(name string, now int64) *queueCounters {
	if queue := c.queues[name]; queue != nil {
		return queue
	}
	if len(c.queues) == MaxCountedQueues && now-c.sweptAt > int64(sweepEvery) {
		c.removeIdle(now)
	}
	if len(c.queues) < MaxCountedQueues {
		c.queues[name] = c.newQueue(name)
		return c.queues[name]
	}
	if c.overflow == nil {
		c.overflow = c.newQueue(overflowLabel)
	}
	return c.overflow
}

func (c *taskCounters) newQueue(label string) *queueCounters {
	queue := &queueCounters{label: label, retries: c.retries.WithLabelValues(label),
		waitTime: c.waitTime.WithLabelValues(label), runTime: c.runTime.WithLabelValues(label)}
	for state := record.Succeeded; state <= record.Cancelled; state++ {
		queue.finished[state] = c.finished.WithLabelValues(label, state.String())
	}
	// Create the series at 0, because Prometheus sees a rise only after an earlier sample.
	for _, cause := range append([]string{lost, otherCause}, knownCauses...) {
		c.failures.WithLabelValues(label, cause)
	}
	queue.reruns = map[string]prometheus.Counter{}
	for _, cause := range []string{blocked, outdated, incomplete, workerFault} {
		queue.reruns[cause] = c.reruns.WithLabelValues(label, cause)
	}
	return queue
}

// removeIdle removes the series of the queues that have had no event for maxIdleTime, except those
// of the default queue.
func (c *taskCounters) removeIdle(now int64) {
	c.sweptAt = now
	for name, queue := range c.queues {
		if now-queue.usedAt < maxIdleTime || name == record.DefaultQueue {
			continue
		}
		delete(c.queues, name)
		for _, vec := range []*prometheus.MetricVec{c.finished.MetricVec, c.failures.MetricVec, c.retries.MetricVec,
			c.reruns.MetricVec, c.waitTime.MetricVec, c.runTime.MetricVec} {
			vec.DeletePartialMatch(prometheus.Labels{"queue": name})
		}
	}
}

func seconds(nanoseconds int64) float64 { return time.Duration(nanoseconds).Seconds() }
