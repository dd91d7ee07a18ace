package replica

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"farm/tasks"
)

func (x teller) wantNotice(v *tasks.View, t tasks.Task, o tasks.StepOptions, want string) {
	x.t.Helper()
	r, err := v.Step(x.ctx, t, o)
	x.must(err)
	if len(r.Notices) == 0 || !strings.Contains(r.Notices[len(r.Notices)-1], want) {
		x.t.Errorf("got the notices %q, want %q last", r.Notices, want)
	}
}

func testLatePart(x teller) {
	v := x.group("late0", "late1")
	task := tasks.Task{ID: "late", Source: `n *= 10; farm.Send("late1", "Add")`}
	_, err := v.Step(x.ctx, task, tasks.StepOptions{Prepare: func(t *tasks.Task) error {
		for t.Namespace == "late1" {
			if _, err := x.Wait(x.ctx, "late-0"); !errors.Is(err, tasks.ErrNotFound) {
				return err
			}
		}
		return nil
	}})
	x.must(err)
	x.expect("n", []int{0, 2}, "late0", "late1")

	x.wantNotice(v, task, tasks.StepOptions{}, "has already run in late0, late1")
	x.must(x.step(v, "late-1", "n++"))
	x.expect("n", []int{1, 3}, "late0", "late1")
	x.must(x.Namespace("late1").Set(x.ctx, "n", 0))
	x.must(x.step(v, "", "n++"))
	_, err = v.Step(x.ctx, task, tasks.StepOptions{})
	if refusal, ok := errors.AsType[*tasks.ReplayError](err); !ok || !slices.Equal(refusal.Remove, v.Names()) {
		x.t.Errorf("after other work: %v", err)
	}
}

// The message to over1 waits for the part that has failed there.
func testOvertakenPart(x teller) {
	v := x.group("over0", "over1")
	x.exec("over0", "d = 1", "")
	if x.step(v, "over", `Divide(); farm.Send("over1", "Add")`) == nil {
		x.t.Fatal("the step has succeeded")
	}
	_, err := v.Step(x.ctx, tasks.Task{ID: "over", Source: "n = 10"}, tasks.StepOptions{Resume: x.View("over1")})
	x.must(err)
	x.expect("n", []int{11}, "over1")
}

func testResumedOptions(x teller) {
	v := x.group("slow")
	task := tasks.Task{ID: "slow", Source: `farm.Submit(farm.Task{ID: "nap", Namespace: "slow", Source: "Pass(0); Divide()"})`}
	if _, err := v.Run(x.ctx, task); err == nil {
		x.t.Fatal("the message has succeeded")
	}
	x.exec("slow", "d = 1", "")
	task.Timeout = time.Hour
	_, err := v.Step(x.ctx, task, tasks.StepOptions{Resume: x.View()})
	x.must(err)
	info, err := x.Get(x.ctx, "nap")
	x.must(err)
	if info.Options.Timeout != time.Hour {
		x.t.Errorf("the message has the timeout %v", info.Options.Timeout)
	}
}

func testLoop(x teller) {
	v := x.group("loop0", "loop1")
	task := tasks.Task{ID: "loop", Source: `n *= 2; if farm.Round() == 2 { farm.Send("loop0", "Divide") }; farm.Send("loop0", "Add")`}
	r, err := v.Step(x.ctx, task, tasks.StepOptions{Rounds: 3})
	if r == nil || err == nil || r.Loop.State != tasks.Failed || len(r.Messages.Failed) != 1 {
		x.t.Fatalf("got %+v and %v", r, err)
	}
	x.expect("n", []int{4}, "loop0")
	if m, _ := v.Messages(x.ctx); len(m.Loops) != 1 {
		x.t.Errorf("a reader learns %+v", m)
	}
	x.exec("loop0", "d = 2", "")
	results := 0
	o := tasks.StepOptions{Rounds: 3, Resume: x.View(), Result: func(string, *tasks.Info, error) { results++ }}
	_, err = v.Step(x.ctx, task, o)
	x.must(err)
	x.wantNotice(v, task, tasks.StepOptions{Rounds: 3}, "does not run again")
	x.expect("n", []int{26, 0}, "loop0", "loop1")
	if results != 2 {
		x.t.Errorf("got %d results", results)
	}

	task = tasks.Task{ID: "reset", Source: "farm.Wait(farm.Round() == 1 || n == 0); n++"}
	setBetweenRounds := func(l *tasks.Loop) {
		if l.Done == 1 {
			x.must(x.Namespace("loop1").Set(x.ctx, "n", 0))
		}
	}
	_, err = x.View("loop1").Step(x.ctx, task, tasks.StepOptions{Rounds: 2, Watch: setBetweenRounds})
	x.must(err)
	waited, err := x.WaitLoop(x.ctx, "reset", nil)
	x.must(err)
	if len(waited.Steering) != 1 || !strings.Contains(waited.Steering[0], "a set has changed n in loop1") {
		x.t.Errorf("WaitLoop has the steering %q", waited.Steering)
	}
}

func testInterruptedLoop(x teller) {
	v := x.group("stop0", "stop1")
	task := tasks.Task{ID: "stop", Source: `farm.Send(farm.Namespace(), "Add")`}
	ctx, interrupt := context.WithCancel(x.ctx)
	defer interrupt()
	_, _ = v.Step(ctx, task, tasks.StepOptions{Rounds: 1_000_000, Cancel: true, Watch: func(*tasks.Loop) { interrupt() }})
	l, err := x.WaitLoop(x.ctx, "stop", nil)
	if l == nil || l.State != tasks.Cancelled {
		x.t.Fatalf("got %+v and %v", l, err)
	}
	x.expect("n", []int{l.Done, l.Done}, "stop0", "stop1")
	_, err = v.Step(x.ctx, task, tasks.StepOptions{Rounds: l.Done + 2})
	x.must(err)
	x.expect("n", []int{l.Done + 2, l.Done + 2}, "stop0", "stop1")

	x.exec("stop0", `import "fmt"; fmt.Println(n); _ = n`, "")
	_, err = v.Undo(x.ctx, "stop")
	x.must(err)
	x.expect("n", []int{0, 0}, "stop0", "stop1")
}

func testEmptyUndo(x teller) {
	v := x.group("empty0", "empty1")
	for range 2 {
		x.must(x.step(v, "empty", "n"))
		_, err := v.Undo(x.ctx, "empty")
		x.must(err)
	}
	for id, source := range map[string]string{"broken": "panic(n)", "sent": `farm.Send("empty0", "Divide")`} {
		if x.step(v, id, source) == nil {
			x.t.Fatal("the step succeeds")
		}
		_, err := v.Undo(x.ctx, id)
		x.must(err)
	}
	_, err := v.Step(x.ctx, tasks.Task{ID: "broken", Source: "n++"}, tasks.StepOptions{Resume: v})
	x.must(err)
	x.expect("n", []int{1, 1}, "empty0", "empty1")
	x.must(x.step(v, "sent", "n++")) // nothing of it has left the group
	x.expect("n", []int{2, 2}, "empty0", "empty1")
}

func testGroupGrownAtTheFront(x teller) {
	v, alone := x.group("front0", "front1"), x.View("front1").WithMessages()
	for range 2 {
		x.must(x.step(alone, "front", "n++"))
		x.must(x.step(v, "front", "n++"))
	}
	if x.step(alone, "mended", "panic(n)") == nil {
		x.t.Fatal("the step succeeds")
	}
	_, err := v.Step(x.ctx, tasks.Task{ID: "mended", Source: "n++"}, tasks.StepOptions{Resume: v})
	x.must(err)
	x.expect("n", []int{2, 2}, "front0", "front1")
	for _, id := range []string{"mended", "front"} {
		_, err = v.Undo(x.ctx, id)
		x.must(err)
	}
	x.expect("n", []int{0, 0}, "front0", "front1")
}

// A step has no record if a single task has begun it.
func testUnorderedStep(x teller) {
	v := x.group("loose0", "loose1")
	for warnings, task := range []tasks.Task{
		{ID: "quiet", Source: `Pass(1); farm.Submit(farm.Task{Source: "0"})`},
		{ID: "loose", Source: `farm.Send("loose1", "Add")`},
	} {
		single := task
		single.Namespace = "loose0"
		_, err := x.Run(x.ctx, single)
		x.must(err)
		r, err := v.Step(x.ctx, task, tasks.StepOptions{})
		x.must(err)
		if len(r.Notices) != 1+warnings || !strings.Contains(r.Notices[0], "has already run in loose0 on") {
			x.t.Errorf("step %s has the notices %q", task.ID, r.Notices)
		}
	}
}
