package taskindex

import (
	"fmt"
	"math"
	"testing"
	"time"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

func TestWhyAJobWaits(t *testing.T) {
	submit := func(needs ...string) record.Command {
		return &record.Submit{ID: "j.0", Job: "j", Kind: record.Run, Options: &record.TaskOptions{Needs: needs}}
	}
	open, worker := &record.OpenJob{ID: "j", Fold: "sum"}, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1}
	handlers := &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: []string{"handler:h"}}
	for _, c := range []struct {
		cause    string
		fold     bool
		commands []record.Command
	}{
		{"input", false, []record.Command{open}},
		{"no-worker", false, []record.Command{open, submit()}},
		{"", false, []record.Command{worker, open, submit()}},
		{"label", false, []record.Command{worker, open, submit("label:a=1")}},
		{"level", false, []record.Command{worker, open, submit("level:4")}},
		{"draining", false, []record.Command{worker, &record.DrainWorker{Worker: "w", Drain: true}, open, submit()}},
		{"disk", false, []record.Command{open, submit(), &record.SetFull{Reason: "n1"}}},
		{"no-worker", true, []record.Command{handlers, &record.Submit{ID: "j.begin", Namespace: "sum", Kind: record.Run}, open, submit("handler:h")}},
	} {
		s := newIndexedState(t, record.NewestLevel).state
		for _, command := range c.commands {
			if r := s.Step(command); r.Code != record.OK {
				t.Fatalf("%s: %+v: %+v", c.cause, command, r)
			}
		}
		j := apiconv.Job(s.Job("j"))
		err := New(func(view func(*scheduler.State)) { view(s) }).Describe(t.Context(), []*api.Job{j}, nil, 0)
		if err != nil || j.Waiting.GetCause() != c.cause || j.Waiting.GetFold() != c.fold {
			t.Errorf("the reason is %v, %v; want %q", j.Waiting, err, c.cause)
		}
	}
}

// 1,000 inputs take a millisecond each, and the next ones ten seconds each.
func TestRateFollowsSlowerInputs(t *testing.T) {
	f := newIndexedState(t, record.NewestLevel)
	f.apply(workerUp("w", 1), &record.OpenJob{ID: "j"})
	next := 0
	submit := func() string {
		next++
		id := fmt.Sprint("j.", next)
		f.apply(&record.Submit{ID: id, Job: "j", Kind: record.Run, Inputs: 1})
		return id
	}
	running := submit()
	for _, phase := range []struct {
		inputs int
		took   time.Duration
	}{{1000, time.Millisecond}, {8, 10 * time.Second}} {
		for range phase.inputs {
			f.pass(phase.took)
			f.apply(f.report(running, ""))
			running = submit()
		}
		j := apiconv.Job(f.state.Job("j"))
		err := f.index.Describe(t.Context(), []*api.Job{j}, nil, 0)
		if inputs := j.Rate * phase.took.Seconds(); err != nil || math.Abs(inputs-1) > 0.01 {
			t.Errorf("inputs of %v have the rate %v, %v", phase.took, j.Rate, err)
		}
	}
}
