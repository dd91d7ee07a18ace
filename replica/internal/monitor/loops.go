package monitor

import (
	"github.com/prometheus/client_golang/prometheus"

	"farm/scheduler/record"
)

// loopCounters counts the work of loops. Most rounds of a loop with --store-every have no tasks, so
// the counters of tasks miss them.
type loopCounters struct {
	rounds, fastPathRounds     prometheus.Counter
	messages, fastPathMessages prometheus.Counter
}

func newLoopCounters(r *prometheus.Registry) *loopCounters {
	pair := func(name, help string) (inLog, inMemory prometheus.Counter) {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"via"})
		r.MustRegister(v)
		return v.WithLabelValues("log"), v.WithLabelValues("memory")
	}
	c := &loopCounters{}
	c.rounds, c.fastPathRounds = pair("farm_loop_rounds_total", "Rounds that loops have run, as tasks in the log or in the memory of the leader.")
	c.messages, c.fastPathMessages = pair("farm_loop_messages_total", "Messages that loops have delivered, as tasks in the log or in the memory of the leader.")
	return c
}

func (c *loopCounters) count(n record.LoopCounts) {
	if n == (record.LoopCounts{}) { // as in most entries
		return
	}
	c.rounds.Add(float64(n.Rounds))
	c.fastPathRounds.Add(float64(n.FastPathRounds))
	c.messages.Add(float64(n.Messages))
	c.fastPathMessages.Add(float64(n.FastPathMessages))
}
