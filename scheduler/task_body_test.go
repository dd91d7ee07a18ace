package scheduler

import (
	"bytes"
	"fmt"
	"testing"
)

// largeBody returns a body that gets a record of its own, and that differs for each text.
func largeBody(text string) []byte { return fmt.Appendf(nil, "%*s", separateBodyBytes, text) }

// body returns the given text or a large body for a new task.
func (g *traffic) body(text string) []byte {
	if g.s.Level >= separateBodies && g.s.Order%3 == 0 {
		return largeBody(text)
	}
	return []byte(text)
}

// checkBodies checks that tasks and the records of bodies belong together in pairs.
func checkBodies(s *State) (err error) {
	bodies := bodySizes{}
	for _, t := range s.tasks.byID {
		bodies.add(t)
	}
	s.rec.Scan("t/", "", func(_ string, rec []byte) bool {
		bodies.add(mustTask(rec))
		return true
	})
	s.rec.Scan(bodyPrefix, "", func(key string, b []byte) bool {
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
	step := func(commands ...Command) {
		t.Helper()
		for _, c := range commands {
			if r := s.Step(c); r.Code != OK {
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
	step(&RaiseLevel{separateBodies - 1}, &Submit{ID: "old", Kind: Run, Body: largeBody("old")})
	step(&RaiseLevel{separateBodies}, &Submit{ID: "new", Kind: Run, Body: largeBody("new")})
	step(&Cancel{ID: "old"}, &Cancel{ID: "new"}, &Retry{ID: "new"}, &Cancel{ID: "new"})
	want("old", largeBody("old"), separateBodyBytes) // older nodes must compute the same records
	want("new", largeBody("new"), 0)

	step(&OpenJob{ID: "j"}, &Submit{ID: "j.0", Job: "j", Kind: Run, Inputs: 2, Body: largeBody("both")}, &WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	x := s.Task("j.0")
	parts := []Part{{"j.0", []byte("first"), Span{0, 1}}, {"j.1", largeBody("second"), Span{1, 1}}}
	step(&Complete{Task: x.ID, Attempt: x.Attempt, Worker: x.Worker, Incarnation: x.Incarnation, Status: Failure, Parts: parts})
	want("j.0", []byte("first"), 0)
	want("j.1", largeBody("second"), 0)

	step(&WorkerLost{Worker: "w", Incarnation: 1}, &CancelJob{ID: "j"}, &RemoveJob{ID: "j"})
	s.Advance(2 * Retention)
	if keys := firstKeys(s.rec, bodyPrefix, ""); len(keys) > 0 {
		t.Errorf("the bodies %q remain", keys)
	}
}
