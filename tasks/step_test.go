package tasks

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

// narrowNode has room for a few tasks, each of which takes a second.
type narrowNode struct {
	mu   sync.Mutex
	room int
	ends map[string]time.Time
}

func (f *narrowNode) answer(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
	id := c.GetSubmit().GetId() + c.GetWait().GetId() + c.GetGetTask().GetId()
	if id == "" {
		return fake.Default(n, st, c)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if c.GetSubmit() != nil {
		live := 0
		for _, end := range f.ends {
			if time.Until(end) > 0 {
				live++
			}
		}
		if live >= f.room {
			return &api.Reply{Error: &api.Error{Code: api.Code_LIMIT}}
		}
		f.ends[id] = time.Now().Add(time.Second)
	}
	done := fake.Done(id)
	done.Seq = c.Seq
	switch end := f.ends[id]; {
	case end.IsZero():
		return &api.Reply{Error: &api.Error{Code: api.Code_NOT_FOUND}}
	case time.Until(end) <= 0:
		return done
	case c.GetWait() != nil || c.GetSubmit().GetWait():
		time.AfterFunc(time.Until(end), func() { st.Send(done) })
		return nil
	}
	return &api.Reply{Result: &api.Reply_Task{Task: &api.Task{Id: id, State: "queued"}}}
}

func TestStepInAFullFarm(t *testing.T) {
	for room, want := range map[int]error{0: ErrLimit, 100: nil} {
		faketime.Test(t, func(t *testing.T) {
			node := &narrowNode{room: room, ends: map[string]time.Time{}}
			c := dialFake(t, Options{}, fake.Start(t, node.answer))
			c.stepCredit.TryAcquire(maxWaitingBytes - 50*waitingOverhead) // so most results need a reader
			v, _ := c.Select(t.Context(), "c{1..700}")
			if infos, err := v.Exec(t.Context(), "1"); !errors.Is(err, want) || len(infos) != 700 {
				t.Errorf("room for %d: %d results and %v, want %v", room, len(infos), err, want)
			}
		})
	}
}

func TestStepWithRelativeDeadlineIsPaced(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		node := &narrowNode{room: 1000, ends: map[string]time.Time{}}
		v, _ := dialFake(t, Options{}, fake.Start(t, node.answer)).Select(t.Context(), "c{1..200}")
		began := time.Now()
		if _, err := v.Run(t.Context(), Task{Source: "1", Within: 2 * time.Second}); err != nil {
			t.Fatal(err)
		}
		if supersteps := int(time.Since(began) / time.Second); supersteps != 4 { // of fake time
			t.Errorf("the tasks came in %d waves, want 4", supersteps)
		}
	})
}

func TestLargeStepNeedsReadsOnlyIfSlow(t *testing.T) {
	for _, length := range []time.Duration{creditTimeout / 10, 3 * creditTimeout} {
		faketime.Test(t, func(t *testing.T) {
			var reads atomic.Int64
			c := dialFake(t, Options{}, fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
				switch s := c.GetSubmit(); {
				case c.GetWait() != nil:
					reads.Add(1)
					return fake.Done(c.GetWait().Id)
				case s == nil:
					return fake.Default(n, st, c)
				case !s.Wait:
					return &api.Reply{Result: &api.Reply_Task{Task: &api.Task{Id: s.Id, State: "queued"}}}
				}
				done := fake.Done(c.GetSubmit().Id)
				done.Seq = c.Seq
				time.AfterFunc(length, func() { st.Send(done) })
				return nil
			}))
			v, _ := c.Select(t.Context(), "c{1..4500}")
			_, err := v.Exec(t.Context(), "1")
			if isSlow := length > creditTimeout; err != nil || isSlow != (reads.Load() > 0) {
				t.Errorf("tasks of %v: %d reads and %v", length, reads.Load(), err)
			}
		})
	}
}

func TestStepHoldsFewResults(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		const size = 1 << 20
		var read atomic.Int64
		most := int64(maxHeldBytes/size + stepParallel + 2)
		v, _ := new(Client).Select(t.Context(), "c{1..1000}")
		s, _ := newStep(v, Task{}, StepOptions{Result: func(string, *Info, error) {
			time.Sleep(time.Second)
			if held := read.Add(-1); held > most {
				t.Errorf("%d results wait for a slow caller, want at most %d", held, most)
			}
		}})
		result := &Info{Value: make([]byte, size)}
		s.collect(s.parts, func(p *stepPart) {
			read.Add(1)
			s.recordAnswer(t.Context(), p, result, nil)
		})
	})
}
