package apiconv

import (
	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// setQueue returns the command that changes the settings of a queue.
func setQueue(req *api.SetQueue) *record.SetQueue {
	return &record.SetQueue{Name: req.GetName(), Paused: req.Paused, Concurrency: req.Concurrency, KeyConcurrency: req.KeyConcurrency,
		Rate: rateOf(req.Rate), KeyRate: rateOf(req.KeyRate)}
}

func rateOf(r *api.Rate) *record.Rate {
	if r == nil {
		return nil
	}
	return &record.Rate{Count: r.Count, Period: r.Period, Burst: r.Burst}
}

func describeRate(r record.Rate) *api.Rate {
	return &api.Rate{Count: r.Count, Period: r.Period, Burst: r.Burst}
}

// Queues describes all queues. If name is not empty, it describes only that queue, even an
// unused one, and includes the queue's busiest keys.
func Queues(s *scheduler.State, name string) []*api.Queue {
	if name != "" {
		return []*api.Queue{describeQueue(s.Queue(name))}
	}
	var list []*api.Queue
	for _, info := range s.Queues() {
		list = append(list, describeQueue(info))
	}
	return list
}

func describeQueue(info record.QueueInfo) *api.Queue {
	desc := &api.Queue{
		Name:           info.Name,
		By:             info.By,
		Paused:         info.Paused,
		Concurrency:    info.Limits.Concurrency,
		Rate:           describeRate(info.Limits.Rate),
		KeyConcurrency: info.KeyLimits.Concurrency,
		KeyRate:        describeRate(info.KeyLimits.Rate),
		Waiting:        uint64(info.Waiting),
		Running:        uint64(info.Running),
		Delayed:        uint64(info.Delayed),
		Limited:        uint64(info.Limited),
		Parked:         new(uint64(info.Parked)),
		Keys:           uint64(info.Keys),
	}
	for _, k := range info.Busiest {
		desc.Busiest = append(desc.Busiest, &api.QueueKey{Key: k.Key, Running: uint64(k.Running), Waiting: uint64(k.Waiting)})
	}
	return desc
}
