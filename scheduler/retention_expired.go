package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// A Keep also applies to a failed task, because users rely on it to free an ID or to erase an input. If it is shorter than
// Retention, the failure may go before anybody has seen it. So the state counts such tasks, and the status reports them
// for as long as it would have reported the newest one.

// expiredKey is the key of the record with all ExpiredFailures.
const expiredKey = "FK"

// maxExpiredScopes is the number of ExpiredFailures in the state. A further one displaces the oldest.
const maxExpiredScopes = 32

// ExpiredFailures counts the failed tasks of one token and queue that a short Keep has removed.
type ExpiredFailures struct {
	By, Queue string
	Count     uint64
	Task      string // the last one that was removed
	ended     int64  // log time of the newest failure
}

// expiredFailures has the ExpiredFailures in the order of their last change.
type expiredFailures struct {
	rec  Records
	list []ExpiredFailures
}

// record counts a task that has just expired, if it has failed less than Retention ago and has a Keep.
func (e *expiredFailures) record(t *TaskRecord, at moment) {
	if at.level < recordedExpiries || !t.parked() || t.timing().Keep == 0 || t.Finished+Retention <= at.now {
		return
	}
	x := ExpiredFailures{By: t.By, Queue: t.Options.queue(), Count: 1, Task: t.ID, ended: t.Finished}
	list := e.current(at.now)
	if i := slices.IndexFunc(list, func(o ExpiredFailures) bool { return o.By == x.By && o.Queue == x.Queue }); i >= 0 {
		x.Count, x.ended = list[i].Count+1, max(x.ended, list[i].ended)
		list = slices.Delete(list, i, i+1)
	}
	list = append(list, x)
	e.list = list[max(len(list)-maxExpiredScopes, 0):]

	b := wire.AppendUint([]byte{recordVersion}, uint64(len(e.list)))
	for _, x := range e.list {
		b = wire.AppendUint(wire.AppendString(wire.AppendString(b, x.By), x.Queue), x.Count)
		b = wire.AppendInt(wire.AppendString(b, x.Task), x.ended)
	}
	e.rec.Put(expiredKey, b)
}

func (e *expiredFailures) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of expired failures", v, recordVersion}
	}
	for range r.Count() {
		e.list = append(e.list, ExpiredFailures{By: r.String(), Queue: r.String(), Count: r.Uint(), Task: r.String(), ended: r.Int()})
	}
	return r.Done()
}

// current returns a copy of the list, without the failures that are older than Retention.
func (e *expiredFailures) current(now int64) []ExpiredFailures {
	return slices.DeleteFunc(slices.Clone(e.list), func(x ExpiredFailures) bool { return x.ended+Retention <= now })
}

// ExpiredFailures returns the failed tasks that would still be there without their Keep. now is the log time.
func (s *State) ExpiredFailures(now int64) []ExpiredFailures {
	return s.retention.expired.current(max(now, s.Clock))
}
