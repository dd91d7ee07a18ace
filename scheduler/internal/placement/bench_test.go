package placement

import (
	"fmt"
	"testing"
)

// BenchmarkManyWorkers measures a task that is the only one with its needs, and a worker that comes
// and goes.
func BenchmarkManyWorkers(b *testing.B) {
	for _, n := range []int{10, 6000} {
		p := New(newMemoryStore())
		for i := range n {
			addWorker(p, fmt.Sprint("w", i), Capacity{Slots: 1}, "handler:h")
		}
		b.Run(fmt.Sprint("task/", n), func(b *testing.B) {
			for b.Loop() {
				t := addTask(p, 1, Demand{Needs: []string{"handler:h"}})
				p.Release(*start(p, Preference{}), 0)
				p.Leave(t)
			}
		})
		b.Run(fmt.Sprint("join/", n), func(b *testing.B) {
			for b.Loop() {
				p.RemoveWorker(addWorker(p, "w3x", Capacity{Slots: 1}, "handler:h"))
			}
		})
	}
}
