package bench

import (
	"fmt"
	"testing"
	"time"

	"farm/localfarm"
	"farm/tasks"
)

const (
	sharingWorkers = 4 // with one slot each
	// sharingTime is the time of each measurement in BenchmarkSharing.
	sharingTime = 6 * time.Second
	// sharingWarmUp is the time in which the slots change hands before a measurement.
	sharingWarmUp = 2 * time.Second
)

// BenchmarkSharing lets a map arrive beside a loop on four workers. Rounds and inputs only sleep. A
// name such as store=1m0s/members=4/priority=0/input=1s has the interval and the size of the loop,
// and the priority and the inputs of the map:
//
//	go test ./cmd/farm/internal/bench -run XXX -bench Sharing -benchtime 1x
//
// loop/alone is the part of its rate that the loop keeps. map/alone is the same for inputs of a
// second, and the part of the slots that the map has for inputs of an hour.
func BenchmarkSharing(b *testing.B) {
	_, client := startContexts(b, localfarm.ClusterOptions{Nodes: sharingWorkers, NodeSlots: func(int, int) int { return 1 }})
	rows := []struct {
		members  int
		priority int
		input    time.Duration
	}{{4, 0, time.Second}, {4, 0, time.Hour}, {4, -1, time.Hour}, {3, -1, time.Second}}
	for _, every := range []time.Duration{time.Millisecond, 0} {
		for _, row := range rows {
			b.Run(fmt.Sprintf("store=%s/members=%d/priority=%d/input=%s", every, row.members, row.priority, row.input), func(b *testing.B) {
				for b.Loop() {
					measureSharing(b, client, beginSleepingLoop(b, client, row.members, every), row.priority, row.input)
				}
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

// beginSleepingLoop returns the ID of a new loop whose parts take a tenth of a second.
func beginSleepingLoop(b *testing.B, client *tasks.Client, members int, every time.Duration) string {
	id := "loop" + tasks.NewID()
	var names []string
	for i := range members {
		names = append(names, fmt.Sprint(id, "-", i))
	}
	view := client.View(names...)
	_, err := view.Run(b.Context(), tasks.Task{Source: "import \"time\"\nn := 0"})
	noError(b, err)
	cell := tasks.Task{ID: id, Source: "n++; time.Sleep(100 * time.Millisecond)"}
	_, err = view.Step(b.Context(), cell, tasks.StepOptions{Rounds: 1_000_000, StoreEvery: every, Detach: true})
	noError(b, err)
	return id
}

// measureSharing measures a loop alone and beside a map, and then ends both.
func measureSharing(b *testing.B, client *tasks.Client, loop string, priority int, input time.Duration) {
	round := func() float64 {
		l, err := client.Loop(b.Context(), loop)
		noError(b, err)
		return float64(max(l.RunningRound, l.Done))
	}
	time.Sleep(sharingWarmUp)
	alone := -round()
	time.Sleep(sharingTime)
	alone += round()

	source := fmt.Sprintf("import \"time\"\nfunc Solve(n int) int { time.Sleep(%d); return n }", input)
	m := tasks.Map{ID: loop + "-map", Source: source, Call: "Solve", Chunk: 1, Priority: priority}
	_, err := client.Map(m, tasks.Values(make([]int, 100))).Submit(b.Context())
	noError(b, err)
	job := func() *tasks.Job {
		j, err := client.JobHandle(m.ID).Get(b.Context())
		noError(b, err)
		return j
	}
	time.Sleep(sharingWarmUp)
	beside, before := -round(), job()
	time.Sleep(sharingTime)
	beside += round()
	slots := float64(job().Done-before.Done) * input.Seconds() / sharingTime.Seconds()
	if input > sharingTime {
		running, err := client.List(b.Context(), tasks.Filter{Job: m.ID, State: tasks.Running})
		noError(b, err)
		slots = float64(len(running))
	}
	b.ReportMetric(beside/alone, "loop/alone")
	b.ReportMetric(slots/sharingWorkers, "map/alone")

	_, err = client.JobHandle(m.ID).Cancel(b.Context())
	noError(b, err)
	_, err = client.StopLoop(b.Context(), loop)
	noError(b, err)
	_, _ = client.WaitLoop(b.Context(), loop, nil) // its error is the stop
}
