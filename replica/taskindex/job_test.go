package taskindex

import (
	"fmt"
	"math"
	"testing"
	"time"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/scheduler"
)

func TestWhyAJobWaits(t *testing.T) {
	submit := func(needs ...string) scheduler.Command {
		return &scheduler.Submit{ID: "j.0", Job: "j", Kind: scheduler.Run, Options: &scheduler.TaskOptions{Needs: needs}}
	}
	open, worker := &scheduler.OpenJob{ID: "j", Fold: "sum"}, &scheduler.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1}
	handlers := &scheduler.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: []string{"handler:h"}}
	for _, c := range []struct {
		cause    string
		fold     bool
		commands []scheduler.Command
	}{
		{"input", false, []scheduler.Command{open}},
		{"no-worker", false, []scheduler.Command{open, submit()}},
		{"", false, []scheduler.Command{worker, open, submit()}},
		{"label", false, []scheduler.Command{worker, open, submit("label:a=1")}},
		{"level", false, []scheduler.Command{worker, open, submit("level:4")}},
		{"draining", false, []scheduler.Command{worker, &scheduler.DrainWorker{Worker: "w", Drain: true}, open, submit()}},
		{"disk", false, []scheduler.Command{open, submit(), &scheduler.SetFull{Reason: "n1"}}},
		{"no-worker", true, []scheduler.Command{handlers, &scheduler.Submit{ID: "j.begin", Namespace: "sum", Kind: scheduler.Run}, open, submit("handler:h")}},
	} {
		s := newIndexedState(t, scheduler.NewestLevel).state
		for _, command := range c.commands {
			if r := s.Step(command); r.Code != scheduler.OK {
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
	f := newIndexedState(t, scheduler.NewestLevel)
	f.apply(workerUp("w", 1), &scheduler.OpenJob{ID: "j"})
	next := 0
	submit := func() string {
		next++
		id := fmt.Sprint("j.", next)
		f.apply(&scheduler.Submit{ID: id, Job: "j", Kind: scheduler.Run, Inputs: 1})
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
