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
	// minStragglerAge is the age below which no attempt is a straggler.
	minStragglerAge = int64(10 * time.Second)
	// enoughResults is the number of successful attempts from which a job has a typical duration. A
	// job that runs fewer attempts at once needs only that smaller number.
	enoughResults = 5

	maxStragglers     = 10  // the most that the description of a job lists
	maxStragglerInput = 100 // bytes of its input that a straggler shows
)

// stragglers has the stragglers of a job in a census.
type stragglers struct {
	finished *record.Tally // the ended attempts of the job on all workers; nil until an attempt is old enough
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
func (st *stragglers) add(s *scheduler.State, t *record.Task, now int64) {
	age := now - t.Began()
	inputs := t.InputSpan().Count // a task can run a batch of inputs
	if age < minStragglerAge || inputs == 0 {
		return
	}
	if st.finished == nil {
		st.finished = &record.Tally{}
		if j := s.Job(t.Job); j != nil {
			*st.finished, st.typical = j.Tallies.Sum(), j.TypicalInput()
		}
	}
	if st.finished.Attempts == 0 || st.typical == 0 {
		return
	}
	// A small batch has the same fixed costs as a large one. So a batch counts as at least the mean
	// size of the finished ones.
	inputs = max(inputs, st.finished.Done/st.finished.Attempts)
	if age/stragglerFactor/int64(inputs) < st.typical {
		return
	}
	st.count++
	st.oldest = append(st.oldest, straggler{task: t.ID, worker: t.Worker, node: s.Worker(t.Worker).Node, began: t.Began(), scope: t.Scope()})
	slices.SortStableFunc(st.oldest, func(a, b straggler) int { return cmp.Compare(a.began, b.began) })
	st.oldest = st.oldest[:min(len(st.oldest), maxStragglers)]
}

// stragglersOf returns the oldest stragglers of a job that the token sees. It returns none while
// too few attempts have ended for a typical duration (see enoughResults).
func (r *reader) stragglersOf(live *liveJob) (list []*api.Straggler) {
	all := &live.stragglers
	if all.count == 0 || all.finished.Attempts < min(live.running, enoughResults) {
		return nil
	}
	for _, slow := range all.oldest {
		r.step(func(s *scheduler.State) {
			t := s.Task(slow.task)
			stillRuns := t != nil && t.State == record.Running && t.Began() == slow.began // a census can be old
			if !stillRuns || !r.sees(&slow.scope) {
				return
			}
			span := t.InputSpan()
			list = append(list, &api.Straggler{Job: t.Job, Task: t.ID, Worker: slow.worker, Node: slow.node, First: span.First, Inputs: span.Count,
				Input: text.Valid(text.Clip(string(apiconv.OnlyInput(t)), maxStragglerInput)), Age: r.now - slow.began, Typical: all.typical,
				CanSpeculate: s.AwaitsConsent(t, r.now), FailedOn: t.FailedBeside(), WillYield: apiconv.WillYield(s, t)})
		})
	}
	return list
}

// addStalling adds the oldest straggler of each job that runs nothing else.
func (o *overviewBuilder) addStalling(live *census) {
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
