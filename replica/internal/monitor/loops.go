package monitor

import (
	"github.com/prometheus/client_golang/prometheus"

	"farm/scheduler/record"
)

// loopCounters counts the work of loops. Most rounds of a loop with --store-every have no tasks, so
// the counters of tasks miss them. The label "via" is "log" for rounds and messages that run as
// tasks, and "memory" for those on the fast path.
type loopCounters struct {
	rounds, fastPathRounds     prometheus.Counter
	messages, fastPathMessages prometheus.Counter
}

func newLoopCounters(registry *prometheus.Registry) *loopCounters {
	pair := func(name, help string) (inLog, inMemory prometheus.Counter) {
		vec := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"via"})
		registry.MustRegister(vec)
		return vec.WithLabelValues("log"), vec.WithLabelValues("memory")
	}
	c := &loopCounters{}
	c.rounds, c.fastPathRounds = pair("farm_loop_rounds_total", "Rounds that loops have run, as tasks in the log or in the memory of the leader.")
	c.messages, c.fastPathMessages = pair("farm_loop_messages_total", "Messages that loops have delivered, as tasks in the log or in the memory of the leader.")
	return c
}

func (c *loopCounters) count(counts record.LoopCounts) {
	if counts == (record.LoopCounts{}) { // as in most entries
		return
	}
	c.rounds.Add(float64(counts.Rounds))
	c.fastPathRounds.Add(float64(counts.FastPathRounds))
	c.messages.Add(float64(counts.Messages))
	c.fastPathMessages.Add(float64(counts.FastPathMessages))
}
