package scheduler

import (
	"fmt"
	"testing"

	"farm/scheduler/record"
)

// BenchmarkStep measures the submission and completion of a task: private tasks, and tasks of
// one namespace that each put an item.
func BenchmarkStep(b *testing.B) {
	for _, ns := range []string{"", "n"} {
		name := "private"
		if ns != "" {
			name = "namespace"
		}
		b.Run(name, func(b *testing.B) {
			s := mustLoad(plainRecords{})
			s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 64})
			body := make([]byte, 100)
			b.ReportAllocs()
			for i := range b.N {
				id := fmt.Sprint("task-", i)
				s.Advance(int64(i))
				s.Step(&record.Submit{ID: id, Namespace: ns, Kind: record.Run, Body: body})
				c := &record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, Outcome: body, Duration: 1e6}
				if n := s.namespaces.Get(ns); n != nil {
					c.Epoch, c.BaseVersion, c.Delta.Put = n.Epoch, n.Version, []record.Item{{Key: "x", Value: body}}
				}
				s.Step(c)
				s.Effects()
			}
			if n := s.Counts().Succeeded; n != uint64(b.N) {
				b.Fatalf("%d of %d succeeded", n, b.N)
			}
		})
	}
}
