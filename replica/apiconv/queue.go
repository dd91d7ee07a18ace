package apiconv

import (
	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// setQueue returns the command that changes the settings of a queue.
func setQueue(q *api.SetQueue) *record.SetQueue {
	return &record.SetQueue{Name: q.GetName(), Paused: q.Paused, Concurrency: q.Concurrency, KeyConcurrency: q.KeyConcurrency,
		Rate: rateOf(q.Rate), KeyRate: rateOf(q.KeyRate)}
}

func rateOf(r *api.Rate) *record.Rate {
	if r == nil {
		return nil
	}
	return &record.Rate{Count: r.Count, Period: r.Period, Burst: r.Burst}
}

func rateView(r record.Rate) *api.Rate {
	return &api.Rate{Count: r.Count, Period: r.Period, Burst: r.Burst}
}

// Queues describes all queues. If name is not empty, it describes only that queue, even an
// unused one, and includes the queue's busiest keys.
func Queues(s *scheduler.State, name string) []*api.Queue {
	if name != "" {
		return []*api.Queue{queueView(s.Queue(name))}
	}
	var list []*api.Queue
	for _, i := range s.Queues() {
		list = append(list, queueView(i))
	}
	return list
}

func queueView(i record.QueueInfo) *api.Queue {
	v := &api.Queue{Name: i.Name, By: i.By, Paused: i.Paused, Concurrency: i.Limits.Concurrency, Rate: rateView(i.Limits.Rate),
		KeyConcurrency: i.KeyLimits.Concurrency, KeyRate: rateView(i.KeyLimits.Rate),
		Waiting: uint64(i.Waiting), Running: uint64(i.Running), Delayed: uint64(i.Delayed), Limited: uint64(i.Limited), Parked: new(uint64(i.Parked)), Keys: uint64(i.Keys)}
	for _, k := range i.Busiest {
		v.Busiest = append(v.Busiest, &api.QueueKey{Key: k.Key, Running: uint64(k.Running), Waiting: uint64(k.Waiting)})
	}
	return v
}
