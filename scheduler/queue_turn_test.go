package scheduler

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"farm/scheduler/record"
)

// newTurnState returns a state at the newest level with a worker for tasks without needs.
func newTurnState(t *testing.T, slots uint32) *State {
	t.Helper()
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: record.NewestLevel})
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: slots})
	return s
}

func keyed(id, key string) *record.Submit {
	return &record.Submit{ID: id, Kind: record.Run, Options: &record.TaskOptions{Queue: "q", Key: key}}
}

// succeed completes a task that took so long that no task is assigned in advance.
func (s *State) succeed(t *testing.T, id string) {
	t.Helper()
	x := s.Task(id)
	if r := s.Step(&record.Complete{Task: id, Attempt: x.Attempt, Worker: x.Worker, Incarnation: x.Incarnation, Status: record.Success, Duration: 3600 * record.Second}); r.Code != record.OK {
		t.Fatalf("complete %s: %+v", id, r)
	}
}

func running(s *State) string {
	var ids []string
	for _, w := range s.Workers() {
		for _, t := range s.Assigned(w.ID) {
			ids = append(ids, t.ID)
		}
	}
	return strings.Join(ids, " ")
}

// makeSlow lets the worker complete a long attempt, so that it gets no tasks in advance.
func makeSlow(t *testing.T, s *State) {
	t.Helper()
	for i := range 100 {
		id := fmt.Sprint("slow", i)
		s.Step(&record.Submit{ID: id, Kind: record.Run})
		s.succeed(t, id)
	}
}

// With one slot, the keys take turns, even if the first one has many tasks. A task without a
// key starts as if there were no keys.
func TestKeysTakeTurns(t *testing.T) {
	s := newTurnState(t, 1)
	makeSlow(t, s)
	for i := range 1000 {
		s.Step(keyed(fmt.Sprint("a", i), "a"))
	}
	s.Step(&record.Submit{ID: "plain", Kind: record.Run})
	for _, id := range []string{"b0", "b1", "b2", "c0"} {
		s.Step(keyed(id, id[:1]))
	}
	var got []string
	for range 9 {
		id := running(s)
		got = append(got, id)
		if len(got)%4 == 0 { // a loaded state continues in the same way
			s = mustLoad(s.settled())
		}
		s.succeed(t, id)
	}
	if is, want := strings.Join(got, " "), "a0 b0 c0 a1 b1 a2 b2 a3 a4"; is != want {
		t.Errorf("%s, want %s", is, want)
	}
	if s.Task("plain").Attempt != 0 {
		t.Error("the task without a key overtook tasks that were submitted before it")
	}
}

// The key with fewer running attempts is next, even if its tasks need another worker group. A
// task with a higher priority still starts first.
func TestFewestRunningFirst(t *testing.T) {
	s := newTurnState(t, 4)
	makeSlow(t, s)
	for i := range 100 {
		s.Step(keyed(fmt.Sprint("a", i), "a"))
	}
	s.Step(&record.WorkerUp{Worker: "gpu", Incarnation: 1, Slots: 1, Has: []string{"label:gpu=1"}})
	for range 2 { // until the average duration of its attempts is long
		for len(s.Assigned("gpu")) > 0 {
			s.succeed(t, s.Assigned("gpu")[0].ID)
			if s.Worker("gpu").Average > record.Lookahead && len(s.Assigned("gpu")) == 1 {
				break
			}
		}
	}
	b := keyed("b", "b")
	b.Options.Needs = []string{"label:gpu=1"}
	s.Step(b)
	high := keyed("high", "a")
	high.Priority = 1
	s.Step(high)
	s.succeed(t, s.Assigned("gpu")[0].ID)
	if got := s.Assigned("gpu"); len(got) != 1 || got[0].ID != "high" {
		t.Fatalf("gpu runs %s", running(s))
	}
	s.succeed(t, "high")
	if got := s.Assigned("gpu"); len(got) != 1 || got[0].ID != "b" {
		t.Errorf("gpu runs %s", running(s))
	}
}

// The first task of a new key waits for at most as many ends of attempts as there are keys.
func TestNobodyWaitsForABacklog(t *testing.T) {
	for seed := range uint64(20) {
		rnd := rand.New(rand.NewPCG(seed, 3))
		slots := 1 + rnd.IntN(4)
		s := newTurnState(t, uint32(slots))
		makeSlow(t, s)
		const keys = 6
		count := 0
		submit := func(key int) string {
			count++
			id := fmt.Sprintf("k%d.%d", key, count)
			s.Step(keyed(id, fmt.Sprint(key)))
			return id
		}
		for range 500 {
			submit(rnd.IntN(2))
		}
		waits := map[string]int{} // by the first task of a key: ends of attempts since its submission
		live := map[int]int{}
		for range 400 {
			if key := 2 + rnd.IntN(keys-2); live[key] == 0 {
				live[key]++
				waits[submit(key)] = 0
			}
			ids := strings.Fields(running(s))
			id := ids[rnd.IntN(len(ids))]
			s.succeed(t, id)
			if key := int(id[1] - '0'); key >= 2 {
				live[key]--
			}
			for id := range waits {
				if s.Task(id).Attempt > 0 {
					delete(waits, id)
				} else {
					waits[id]++
					if waits[id] > keys {
						t.Fatalf("seed %d, %d slots: %s waits for %d attempts", seed, slots, id, waits[id])
					}
				}
			}
		}
	}
}

// BenchmarkKeys measures a task while 100,000 others wait, with different numbers of keys.
func BenchmarkKeys(b *testing.B) {
	for _, keys := range []int{0, 1, record.MaxKeys / 2} {
		b.Run(fmt.Sprint(keys), func(b *testing.B) {
			s := mustLoad(plainRecords{})
			s.Step(&record.RaiseLevel{Level: record.NewestLevel})
			s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 64})
			submit := func(i int) {
				c := keyed(fmt.Sprint("t", i), "")
				if keys > 0 {
					c.Options.Key = fmt.Sprint(i % keys)
				}
				s.Step(c)
			}
			const waiting = 100_000
			for i := range waiting {
				submit(i)
			}
			s.Effects()
			b.ResetTimer()
			for i := range b.N {
				x := s.workers.All()[0].Tasks[0]
				s.Step(&record.Complete{Task: x.ID, Attempt: x.Attempt, Worker: "w", Incarnation: 1, Status: record.Success, Duration: 1e6})
				submit(waiting + i)
				s.Effects()
			}
		})
	}
}
