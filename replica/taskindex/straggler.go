package taskindex

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A straggler is a running attempt that takes many times as long as its job's typical input. The
// index only reports such attempts.
const (
	stragglerFactor = 5
	// leastStraggle is the age below which no attempt is a straggler.
	leastStraggle = int64(10 * time.Second)
	// enoughResults is the number of successful attempts from which a job has a typical duration. A
	// job that runs fewer attempts at once needs only that smaller number.
	enoughResults = 5

	maxStragglers     = 10  // that a job names
	maxStragglerInput = 100 // bytes
)

// stragglers has the stragglers of a job in a census.
type stragglers struct {
	finished *record.Tally // of all workers together; nil until an attempt is old enough
	typical  int64         // typical time of one input of the job, in nanoseconds
	count    uint64
	oldest   []straggler // the oldest first
}

type straggler struct {
	task, worker, node string
	began              int64
	scope              record.Scope
}

// add adds a running task if it is a straggler.
func (l *stragglers) add(s *scheduler.State, t *record.Task, now int64) {
	age, inputs := now-t.Began(), t.InputSpan().Count
	if age < leastStraggle || inputs == 0 {
		return
	}
	if l.finished == nil {
		l.finished = &record.Tally{}
		if j := s.Job(t.Job); j != nil {
			*l.finished, l.typical = j.Tallies.Sum(), j.TypicalInput()
		}
	}
	if l.finished.Attempts == 0 || l.typical == 0 {
		return
	}
	// A small batch has the same fixed costs as a large one.
	// So a batch counts as at least the mean size of the finished ones.
	inputs = max(inputs, l.finished.Done/l.finished.Attempts)
	if age/stragglerFactor/int64(inputs) < l.typical {
		return
	}
	l.count++
	l.oldest = append(l.oldest, straggler{t.ID, t.Worker, s.Worker(t.Worker).Node, t.Began(), t.Scope()})
	slices.SortStableFunc(l.oldest, func(a, b straggler) int { return cmp.Compare(a.began, b.began) })
	l.oldest = l.oldest[:min(len(l.oldest), maxStragglers)]
}

// stragglersOf returns the oldest stragglers of a job that the token sees.
func (r *reader) stragglersOf(live *liveJob) (list []*api.Straggler) {
	l := &live.stragglers
	if l.count == 0 || l.finished.Attempts < min(live.running, enoughResults) {
		return nil
	}
	for _, x := range l.oldest {
		r.step(func(s *scheduler.State) {
			t := s.Task(x.task)
			stillRuns := t != nil && t.State == record.Running && t.Began() == x.began // a census can be old
			if !stillRuns || !r.sees(&x.scope) {
				return
			}
			span := t.InputSpan()
			list = append(list, &api.Straggler{Job: t.Job, Task: t.ID, Worker: x.worker, Node: x.node, First: span.First, Inputs: span.Count,
				Input: text.Valid(text.Clip(string(apiconv.OnlyInput(t)), maxStragglerInput)), Age: r.now - x.began, Typical: l.typical,
				CanSpeculate: s.AwaitsConsent(t, r.now), FailedOn: t.FailedBeside(), WillYield: apiconv.WillYield(s, t)})
		})
	}
	return list
}

// addStalling adds the oldest straggler of each job that runs nothing else.
func (o *overviewer) addStalling(live *census) {
	for _, id := range slices.Sorted(maps.Keys(live.jobs)) {
		j := live.jobs[id]
		if j.stragglers.count < j.running || len(o.out.Stalling) == MaxGroups {
			continue
		}
		if list := o.stragglersOf(j); len(list) > 0 {
			o.out.Stalling = append(o.out.Stalling, list[0])
		}
	}
}
