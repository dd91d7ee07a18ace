package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// submitBatches opens a job with n batches of 100 inputs. The first letter of its ID is the user.
func (l *lab) submitBatches(job string, n uint64, o record.TaskOptions) {
	l.t.Helper()
	token := l.tokens[job[:1]]
	l.do(&record.As{Token: token, Command: &record.OpenJob{ID: job}})
	for i := range n {
		o.Span = record.Span{First: 100 * i, Count: 100}
		l.do(&record.As{Token: token, Command: &record.Submit{ID: fmt.Sprint(job, ".", 100*i), Job: job, Kind: record.Run, Inputs: 100, Options: &o}})
	}
}

// report returns the report of a running task, which the caller must apply.
func (l *lab) report(id string, status record.Status) *record.Complete {
	l.t.Helper()
	i := slices.Index(l.running, id)
	if i < 0 {
		l.t.Fatalf("the running tasks are %q, want %s", l.running, id)
	}
	l.running = slices.Delete(l.running, i, i+1)
	x := l.state.Task(id)
	c := &record.Complete{Task: id, Attempt: x.Attempt, Worker: x.Worker, Incarnation: x.Incarnation, Status: status, Duration: 100 * record.Second}
	if n := l.state.Namespace(x.Namespace); n != nil {
		c.Epoch, c.BaseVersion = n.Epoch, n.Version
	}
	return c
}

// cut returns the parts of a batch. The new ones begin at the given positions.
func (l *lab) cut(id string, positions []uint64) (parts []record.Part) {
	x := l.state.Task(id)
	bounds := slices.Concat([]uint64{x.Span().First}, positions, []uint64{x.Span().End()})
	for i, first := range bounds[:len(bounds)-1] {
		parts = append(parts, record.Part{ID: fmt.Sprint(x.Job, ".", first), Span: record.Span{First: first, Count: bounds[i+1] - first}})
	}
	return parts
}

// yield lets a running batch succeed with the inputs before the first position.
func (l *lab) yield(id string, positions ...uint64) {
	l.t.Helper()
	c := l.report(id, record.Success)
	c.Yield = &record.Yield{Parts: l.cut(id, positions), Hurries: strings.HasSuffix(id, ".0")}
	l.do(c)
}

// divide lets a running batch end with a status that divides it.
func (l *lab) divide(id string, status record.Status, positions ...uint64) {
	l.t.Helper()
	c := l.report(id, status)
	c.Parts = l.cut(id, positions)
	l.do(c)
}

// expectStarts lets all tasks succeed, and checks the order in which they have started.
func (l *lab) expectStarts(want string) {
	l.t.Helper()
	var got []string
	for len(l.running) > 0 {
		got = append(got, l.running[0])
		l.do(l.report(l.running[0], record.Success))
	}
	if strings.Join(got, " ") != want {
		l.t.Errorf("level %d: the order is %s, want %s", l.state.Level, got, want)
	}
}

func TestPartsRunInOrderUnderAConcurrencyOfOne(t *testing.T) {
	one := new(uint32(1))
	for name, limit := range map[string]record.Command{
		"job":   &record.LimitJob{ID: "a", Concurrency: 1},
		"queue": &record.SetQueue{Name: "q", Concurrency: one},
		"key":   &record.SetQueue{Name: "q", KeyConcurrency: one},
	} {
		t.Run(name, func(t *testing.T) {
			for level, want := range map[uint64]string{
				since.KeptPlaces - 1: "a.50 a.11 a.20 a.100 a.200",
				since.KeptPlaces:     "a.11 a.20 a.50 a.100 a.200",
			} {
				l := newLab(t, level, 4)
				l.do(&record.SetQueue{Name: "q", Paused: new(true)})
				l.submitBatches("a", 3, record.TaskOptions{Queue: "q", Key: "k"})
				l.do(limit)
				l.do(&record.SetQueue{Name: "q", Paused: new(false)})
				l.yield("a.0", 10, 50)
				l.yield("a.10", 11, 20)
				l.expectStarts(want)
			}
		})
	}
}

func TestPartsTakeTurns(t *testing.T) {
	for name, c := range map[string]struct {
		other       string
		own, others record.TaskOptions
	}{
		"tokens":    {other: "b"},
		"keys":      {other: "a2", own: record.TaskOptions{Key: "x"}, others: record.TaskOptions{Key: "y"}},
		"resources": {other: "b", own: cpus(1), others: cpus(1)},
	} {
		t.Run(name, func(t *testing.T) {
			for level, want := range map[uint64]string{
				since.KeptPlaces - 1: "a.10 a.20 a.30 X.0 a.100 X.100",
				since.KeptPlaces:     "X.0 a.10 X.100 a.20 a.30 a.100",
			} {
				l := newLab(t, level, 1)
				l.submitBatches("a", 2, c.own)
				l.submitBatches(c.other, 2, c.others)
				l.yield("a.0", 10, 20, 30)
				l.expectStarts(strings.ReplaceAll(want, "X", c.other))
			}
		})
	}
}

// A failed trial divides its batch with the status Snoozed. The task "urgent" has one more than
// the job's priority.
func TestDivisionKeepsPriorityAndPlace(t *testing.T) {
	for _, status := range []record.Status{record.Failure, record.Permanent, record.Snoozed} {
		for level, want := range map[uint64]string{
			since.KeptPlaces - 1: "a.0 a.5 a.50 urgent a.100 later",
			since.KeptPlaces:     "urgent a.0 a.5 a.50 a.100 later",
		} {
			l := newLab(t, level, 1)
			l.submitBatches("a", 2, record.TaskOptions{})
			l.do(&record.Submit{ID: "later", Kind: record.Run})
			l.divide("a.0", status, 50)
			l.do(&record.Submit{ID: "urgent", Kind: record.Run, Priority: 1})
			l.divide("a.0", status, 5)
			l.expectStarts(want)
			for _, id := range []string{"a.0", "a.5", "a.50"} {
				if got := l.state.Task(id).Priority; (got == 0) != (level == since.KeptPlaces) {
					t.Errorf("level %d: %s has the priority %d", level, id, got)
				}
			}
		}
	}
}

func TestPartsSpreadOverFreeSlotsBeforeLaterBatches(t *testing.T) {
	l := newLab(t, since.KeptPlaces, 3)
	l.submitBatches("a", 5, record.TaskOptions{})
	l.yield("a.100", 110, 120, 130)
	l.do(l.report("a.200", record.Success))
	l.yield("a.0", 10)
	if want := []string{"a.110", "a.120", "a.10"}; !slices.Equal(l.running, want) {
		t.Errorf("the running tasks are %q, want %q", l.running, want)
	}
	l.expectStarts("a.110 a.120 a.10 a.130 a.300 a.400")
}

func TestPartKeepsItsPlaceAfterALostWorker(t *testing.T) {
	l := newLab(t, since.KeptPlaces, 1)
	l.submitBatches("a", 2, record.TaskOptions{})
	l.yield("a.0", 10, 20)
	l.running = nil
	l.do(&record.WorkerLost{Worker: "w", Incarnation: 1})
	l.do(&record.WorkerUp{Worker: "w", Incarnation: 2, Slots: 1})
	l.expectStarts("a.10 a.20 a.100")
}

func TestRetriedPartWaitsBehindAllOthers(t *testing.T) {
	l := newLab(t, since.KeptPlaces, 1)
	l.submitBatches("a", 2, record.TaskOptions{})
	l.yield("a.0", 10, 20)
	l.do(l.report("a.10", record.Permanent))
	l.do(&record.Retry{ID: "a.10"})
	l.expectStarts("a.20 a.100 a.10")
}

func TestPlacesBeginWithTheirLevel(t *testing.T) {
	l := newLab(t, since.KeptPlaces-1, 1)
	l.submitBatches("a", 3, record.TaskOptions{})
	l.yield("a.0", 10, 50)
	l.do(&record.RaiseLevel{Level: since.KeptPlaces})
	l.yield("a.10", 11)
	l.do(l.report("a.11", record.Success))
	l.do(l.report("a.50", record.Success))
	l.yield("a.100", 110)
	l.expectStarts("a.110 a.200")
}

func TestDividedFoldKeepsItsPlace(t *testing.T) {
	for level, want := range map[uint64]string{
		since.KeptPlaces - 1: "later a.0/0-49/fold a.0/fold a.100/fold",
		since.KeptPlaces:     "a.0/0-49/fold a.0/fold a.100/fold later",
	} {
		l := newLab(t, level, 1)
		l.do(&record.OpenJob{ID: "a", Fold: "sum"})
		for _, id := range []string{"a.0", "a.100"} {
			l.do(&record.Submit{ID: id, Job: "a", Kind: record.Run})
		}
		l.finish(2)
		l.do(&record.Submit{ID: "later", Kind: record.Run})
		c := l.report("a.0/fold", record.Failure)
		c.Parts = []record.Part{{ID: "a.0/fold"}, {ID: "a.0/0-49/fold"}}
		l.do(c)
		l.expectStarts(want)
	}
}
