package fsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"farm/scheduler"
	"farm/scheduler/record"
)

// BenchmarkApply measures the submission and completion of a task for different numbers of
// commands per entry and tasks in flight. The machine writes to disk in the background meanwhile.
func BenchmarkApply(b *testing.B) {
	for _, c := range []struct{ commands, inFlight int }{{1, 1}, {16, 1}, {128, 1}, {1024, 1}, {1024, 4096}} {
		b.Run(fmt.Sprint(c.commands, "_commands_", c.inFlight, "_in_flight"), func(b *testing.B) {
			m := mustOpen(b, MachineOptions{Dir: b.TempDir()})
			m.ApplyBatch(command(1, &record.FoundCluster{Cluster: "c"}, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: record.MaxSlots, Has: []string{need}}))
			logs := submitAndComplete(2, b.N, c.commands, c.inFlight)
			b.ReportAllocs()
			b.ResetTimer()
			cpu := processTime(b)
			m.ApplyBatch(logs)
			b.StopTimer()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "tasks/s")
			mustHash(b, m)
			b.ReportMetric(float64((processTime(b)-cpu).Nanoseconds())/float64(b.N), "cpu-ns/op")
			m.View(func(s *scheduler.State) {
				if c := s.Counts(); c.Succeeded != uint64(b.N) {
					b.Errorf("%+v, want %d succeeded", c, b.N)
				}
			})
			mustClose(b, m)
		})
	}
}

// processTime returns the CPU time that the process has used. Unlike elapsed time, it is
// meaningful on a machine with other work.
func processTime(b *testing.B) time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

const need = record.NeedHandler + "h"

// submitAndComplete returns entries of size commands each. They submit tasks for a handler and
// complete them. Each task is completed when inFlight tasks, counted from its own submission, have
// been submitted.
func submitAndComplete(index uint64, tasks, size, inFlight int) (logs []*raft.Log) {
	body, outcome := make([]byte, 100), make([]byte, 50)
	var cmds []record.Command
	add := func(c record.Command) {
		cmds = append(cmds, c)
		if len(cmds) == size {
			logs = append(logs, command(index, cmds...)...)
			index++
			cmds = cmds[:0]
		}
	}
	name := func(i int) string { return fmt.Sprintf("01k9q2x7-task-%013d", i) } // as long as the IDs of real clients, and ascending like them
	for i := range tasks + inFlight - 1 {
		if i < tasks {
			add(&record.Submit{ID: name(i), Kind: record.Run, Body: body, Options: &record.TaskOptions{Needs: []string{need}}})
		}
		if done := i - inFlight + 1; done >= 0 {
			add(&record.Complete{Task: name(done), Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, Outcome: outcome, Duration: 1e6})
		}
	}
	if len(cmds) > 0 {
		logs = append(logs, command(index, cmds...)...)
	}
	return logs
}
