package scheduler

import (
	"bytes"
	"fmt"
	"testing"

	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// largeBody returns a body that gets a record of its own, and that differs for each text.
func largeBody(text string) []byte { return fmt.Appendf(nil, "%*s", record.SeparateBodyBytes, text) }

// body returns the given text or a large body for a new task.
func (g *traffic) body(text string) []byte {
	if g.s.Level >= since.SeparateBodies && g.s.Order%3 == 0 {
		return largeBody(text)
	}
	return []byte(text)
}

// checkBodies checks that tasks and the records of bodies belong together in pairs.
func checkBodies(s *State) (err error) {
	bodies := bodySizes{}
	for _, t := range liveTasks(s) {
		bodies.add(t)
	}
	s.rec.Scan("t/", "", func(_ string, rec []byte) bool {
		bodies.add(record.MustDecodeTask(rec))
		return true
	})
	s.rec.Scan(record.BodyPrefix, "", func(key string, b []byte) bool {
		err = bodies.check(key, b)
		return err == nil
	})
	if err == nil && len(bodies) > 0 {
		return fmt.Errorf("%d bodies are missing", len(bodies))
	}
	return err
}

func TestLargeBodiesStayOnDisk(t *testing.T) {
	s := mustLoad(plainRecords{})
	step := func(commands ...record.Command) {
		t.Helper()
		for _, c := range commands {
			if r := s.Step(c); r.Code != record.OK {
				t.Fatalf("%T: %v", c, r)
			}
			s = mustLoad(s.settled())
			if err := s.CheckRecords(func() error { return nil }); err != nil {
				t.Fatalf("after %T: %v", c, err)
			}
		}
	}
	want := func(id string, body []byte, inMemory int) {
		t.Helper()
		if x := s.Task(id); !bytes.Equal(x.ReadBody(), body) || x.BodyBytes() != len(body) || len(x.Body) != inMemory {
			t.Fatalf("task %s has the body %q, with %d bytes in memory", id, bytes.TrimSpace(x.ReadBody()), len(x.Body))
		}
	}
	step(&record.RaiseLevel{Level: since.SeparateBodies - 1}, &record.Submit{ID: "old", Kind: record.Run, Body: largeBody("old")})
	step(&record.RaiseLevel{Level: since.SeparateBodies}, &record.Submit{ID: "new", Kind: record.Run, Body: largeBody("new")})
	step(&record.Cancel{ID: "old"}, &record.Cancel{ID: "new"}, &record.Retry{ID: "new"}, &record.Cancel{ID: "new"})
	want("old", largeBody("old"), record.SeparateBodyBytes) // older nodes must compute the same records
	want("new", largeBody("new"), 0)

	step(&record.OpenJob{ID: "j"}, &record.Submit{ID: "j.0", Job: "j", Kind: record.Run, Inputs: 2, Body: largeBody("both")}, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	x := s.Task("j.0")
	parts := []record.Part{{ID: "j.0", Body: []byte("first"), Span: record.Span{First: 0, Count: 1}}, {ID: "j.1", Body: largeBody("second"), Span: record.Span{First: 1, Count: 1}}}
	step(&record.Complete{Task: x.ID, Attempt: x.Attempt, Worker: x.Worker, Incarnation: x.Incarnation, Status: record.Failure, Parts: parts})
	want("j.0", []byte("first"), 0)
	want("j.1", largeBody("second"), 0)

	step(&record.WorkerLost{Worker: "w", Incarnation: 1}, &record.CancelJob{ID: "j"}, &record.RemoveJob{ID: "j"})
	s.Advance(2 * record.Retention)
	if keys := active.FirstKeys(s.rec, record.BodyPrefix, ""); len(keys) > 0 {
		t.Errorf("the bodies %q remain", keys)
	}
}
