package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/internal/work/warning"
	"farm/scheduler/record"
	"farm/tasks"
)

func TestSteps(t *testing.T) {
	tier.Gate(t)
	c := startSecured(t)
	for name, test := range map[string]func(teller){
		"all": testStepSubmitsAll, "messages": testStepMessages, "failure": testFailedMessage, "expiry": testMessageBeyondItsKeep,
		"rights": testStepRights, "undo": testUndo, "single": testStepAfterSingleTask, "resume": testPartialResume,
		"grown": testStepInGrownGroup, "late": testLatePart, "options": testResumedOptions, "loop": testLoop, "stop": testInterruptedLoop,
		"empty": testEmptyUndo, "front": testGroupGrownAtTheFront,
		"overtaken": testOvertakenPart, "unordered": testUnorderedStep,
		"kept": testUndoKeepsMessages, "cancelled": testStepWithEndedContext, "running": testUndoOfRunningPart,
		"default": testGroupWaitsForMessages, "blocked": testBlockedMessages, "arguments": testArgumentsOfMessages,
	} {
		t.Run(name, func(t *testing.T) { test(teller{Client: c.admin, t: t, ctx: testContext(t), cluster: c}) })
	}
}

// group returns a view with messages, whose namespaces have the variables n and d.
func (x teller) group(names ...string) *tasks.View {
	x.t.Helper()
	v := x.View(names...).WithMessages()
	x.must(x.step(v, "", `import ("farm"; "time"); n, d := 0, 0
		func Add() { n++ }
		func Divide() { n += 6 / d }
		func Hang() { farm.Wait(d < 0) }
		func Pass(left int) { time.Sleep(time.Millisecond); n++; if left > 0 { farm.Send(farm.Namespace(), "Pass", left-1) } }`))
	return v
}

func (x teller) step(v *tasks.View, id, source string) error {
	_, err := v.Run(x.ctx, tasks.Task{ID: id, Source: source})
	return err
}

// No worker takes these tasks, so the last one exists only if the client waits for no result.
func testStepSubmitsAll(x teller) {
	v, err := x.Select(x.ctx, "all{0..599}")
	x.must(err)
	ctx, interrupt := context.WithCancel(x.ctx)
	defer interrupt()
	reports := make(chan *tasks.StepReport, 1)
	go func() {
		r, _ := v.Step(ctx, tasks.Task{ID: "all", Source: "1", Labels: map[string]string{"no": "worker"}}, tasks.StepOptions{Cancel: true})
		reports <- r
	}()
	eventually(x.t, "the last task exists", func() bool {
		_, err := x.Get(x.ctx, "all-599")
		return err == nil
	})
	interrupt()
	if r := <-reports; len(r.Changed) > 0 || len(r.Unchanged)+len(r.Unknown) != 600 {
		x.t.Errorf("got %+v", r)
	}
}

func testStepMessages(x teller) {
	v := x.group("m0", "m1")
	x.exec("m0", `_ = farm.Send("m1", "Hang")`, "") // belongs to somebody else
	x.must(x.step(v, "", `me := farm.Namespace()
		farm.Submit(farm.Task{Namespace: me, Source: "n = -1", Delay: time.Hour})
		farm.Submit(farm.Task{ID: "own-" + me, Namespace: me, Source: "Pass(9)"})`))
	x.expect("n", []int{10, 10}, "m0", "m1")

	v = x.group("m2")
	x.exec("m2", `_ = farm.Submit(farm.Task{Namespace: "m2", Source: "1", Delay: time.Hour})`, "")
	x.wantMessages(v, 0, 0)
	x.exec("m2", `_ = farm.Submit(farm.Task{Namespace: "m2", Source: "1", Labels: map[string]string{"no": "worker"}})`, "")
	x.wantMessages(v, 1, 0)
}

func testGroupWaitsForMessages(x teller) {
	x.group("w0", "w1")
	v := x.View("w0", "w1")
	x.must(x.step(v, "", "Pass(30)"))
	x.expect("n", []int{31, 31}, "w0", "w1")
	x.must(x.step(v.WithoutMessages(), "", `_ = farm.Send("w1", "Hang")`))
	x.must(x.step(x.View("w0"), "", `_ = farm.Send("w1", "Hang")`))

	task := tasks.Task{ID: "w", Source: `_ = farm.Send("w0", "Divide")`}
	_, err := v.Step(x.ctx, task, tasks.StepOptions{Detach: true})
	x.must(err)
	if r, err := v.Step(x.ctx, task, tasks.StepOptions{}); err == nil || len(r.Messages.Failed) != 2 {
		x.t.Errorf("got %+v and %v", r, err)
	}
	x.must(x.step(v, "", "d = 2"))
	_, err = v.Step(x.ctx, task, tasks.StepOptions{Resume: x.View()})
	x.must(err)
	x.expect("n", []int{37, 31}, "w0", "w1")
}

func testBlockedMessages(x teller) {
	x.group("b0", "b1")
	var told string
	ctx := warning.To(x.ctx, func(text string) {
		told = text
		if strings.Contains(text, "farm.Wait") {
			x.exec("b1", "d = -1", "")
		}
	})
	_, err := x.View("b0", "b1").Exec(ctx, `_ = farm.Send("b1", "Hang")`)
	x.must(err)
	if !strings.Contains(told, "(2) wait in farm.Wait") || !strings.Contains(told, "--messages=false") {
		x.t.Errorf("the step has said %q", told)
	}
}

func testArgumentsOfMessages(x teller) {
	x.must(x.step(x.group("arg0", "arg1", "arg2"), "", `func Measure() { n += len(farm.Arg("k")) }`))
	task := tasks.Task{Source: `for _, to := range []string{"arg0", "arg2"} { farm.Send(to, "Measure") }`, Args: map[string]string{"k": "abc"}}
	for _, rounds := range []int{0, 4} {
		_, err := x.View("arg0", "arg1").Step(x.ctx, task, tasks.StepOptions{Rounds: rounds})
		x.must(err)
	}
	x.expect("n", []int{30, 0, 0}, "arg0", "arg1", "arg2")
}

func (x teller) wantMessages(v *tasks.View, due, failed int) {
	x.t.Helper()
	m, err := v.Messages(x.ctx)
	x.must(err)
	if m.Due != due || len(m.Failed) != failed {
		x.t.Errorf("got %+v, want %d due and %d failed", m, due, failed)
	}
}

func testFailedMessage(x teller) {
	v := x.group("f0", "f1")
	task := tasks.Task{ID: "f", Source: `n++; farm.Send("f1", "Divide")`}
	for range 2 { // the second call is that of a client which has lost the first answer
		_, err := v.Run(x.ctx, task)
		if e, ok := errors.AsType[*tasks.NamespaceError](err); !ok || e.Namespace != "f1" {
			x.t.Errorf("got %v", err)
		}
	}
	x.wantMessages(v, 0, 1)
	x.must(x.step(v, "", "d = 2"))
	_, err := v.Step(x.ctx, task, tasks.StepOptions{Resume: x.View()})
	x.must(err)
	x.expect("n", []int{1, 7}, "f0", "f1")
	x.wantMessages(v, 0, 0)
}

func testMessageBeyondItsKeep(x teller) {
	v := x.group("e0")
	const source = `farm.Submit(farm.Task{ID: "brief", Namespace: "e0", Source: "Divide()", Keep: time.Second})`
	x.must(x.step(x.View("e0"), "e", source))
	_, err := x.Run(x.ctx, tasks.Task{ID: "later", Namespace: "e0", Source: "n", Keep: time.Second})
	x.must(err)
	eventually(x.t, "a later task expires", func() bool {
		_, err := x.Get(x.ctx, "later")
		return errors.Is(err, tasks.ErrNotFound)
	})
	if got := fmt.Sprint(x.step(v, "e", source)); !strings.Contains(got, "message brief") || !strings.Contains(got, "divide by zero") {
		x.t.Errorf("got %s, want the failure of the message", got)
	}
}

func testStepRights(x teller) {
	if x.step(x.group("secret", "secret2"), "secret", `farm.Send("secret", "Divide")`) == nil {
		x.t.Error("the message has succeeded")
	}
	x.Client = x.cluster.login(x.cluster.token(tasks.TokenOptions{Role: tasks.RoleRun, Namespaces: []string{"mine*"}}))
	v := x.group("mine0", "mine1")
	x.must(x.step(v, "mine", "Pass(2)"))
	x.expect("n", []int{3, 3}, "mine0", "mine1")
	_, err := v.Undo(x.ctx, "mine")
	x.must(err)
	x.wantMessages(x.View("secret"), 0, 0)
	_, err = v.Step(x.ctx, tasks.Task{ID: "secret"}, tasks.StepOptions{Resume: x.View()})
	x.fails(err, tasks.ErrDenied, "the ID secret-0 is taken")
}

func testStepAfterSingleTask(x teller) {
	v := x.group("single")
	_, err := x.Submit(x.ctx, tasks.Task{ID: "single", Namespace: "single", Source: "Pass(4)"})
	x.must(err)
	x.must(x.step(v, "single", "Pass(4)"))
	x.expect("n", []int{5}, "single")

	x.must(x.step(v, "reverse", "n++"))
	_, err = x.Run(x.ctx, tasks.Task{ID: "reverse", Namespace: "single", Source: "n++"})
	x.must(err)
	x.expect("n", []int{6}, "single")
	_, err = v.Undo(x.ctx, "reverse")
	x.must(err)
	x.expect("n", []int{5}, "single")
}

func testPartialResume(x teller) {
	v := x.group("p0", "p1")
	if x.step(v, "p", "Divide()") == nil {
		x.t.Error("the step has succeeded")
	}
	_, err := v.Step(x.ctx, tasks.Task{ID: "p", Source: "n++"}, tasks.StepOptions{Resume: x.View("p0")})
	x.fails(err, tasks.ErrInvalid, "not succeeded here")
	_, err = v.Step(x.ctx, tasks.Task{ID: "typo", Source: "n++"}, tasks.StepOptions{Resume: x.View("p0")})
	x.fails(err, tasks.ErrNotFound, "check the ID")
}

func testStepInGrownGroup(x teller) {
	x.must(x.step(x.group("g0", "g2"), "g", "n++"))
	err := x.step(x.View("g0", "g1", "g2"), "g", "n++")
	x.fails(err, tasks.ErrConflict, "belongs to g2")
	x.failsIn(err, "g1")
	x.expect("n", []int{1, 1}, "g0", "g2")
}

func testUndo(x teller) {
	v := x.group("u0", "u1")
	x.group("outside")
	x.must(x.step(v, "u", `n += 10; farm.Send("u0", "Add"); farm.Send("outside", "Add")`))
	_, err := x.View("u0").Undo(x.ctx, "u")
	x.fails(err, tasks.ErrInvalid, "also run in u1")
	for _, want := range [][]string{{"u0", "u1"}, nil} {
		restored, err := v.Undo(x.ctx, "u")
		x.must(err)
		if !slices.Equal(restored, want) {
			x.t.Errorf("restored %v, want %v", restored, want)
		}
		x.expect("n", []int{0, 0, 2}, "u0", "u1", "outside")
	}
	x.fails(x.step(v, "u", `n += 10; farm.Send("u0", "Add"); farm.Send("outside", "Add")`), tasks.ErrConflict, "it remains in outside")

	infos, unnamedErr := v.Exec(x.ctx, "n = 5")
	x.must(unnamedErr)
	if len(infos[1].ID) != len(tasks.NewID()) {
		x.t.Errorf("the ID %s lacks the usual form", infos[1].ID)
	}
	_, unnamedErr = v.Undo(x.ctx, infos[1].ID)
	x.must(unnamedErr)
	x.expect("n", []int{0, 0}, "u0", "u1")

	x.must(x.step(v, "covered", "n++"))
	for range record.HistoryVersions { // in the end, the history has no trace of the step
		x.exec("u1", "d++", "")
		_, err = v.Undo(x.ctx, "covered")
		x.fails(err, tasks.ErrConflict, "later work")
	}
	x.expect("n", []int{1, 1}, "u0", "u1")

	x.must(x.step(v, "long", "Pass(10)"))
	_, err = v.Undo(x.ctx, "long")
	x.must(err)
	x.expect("n", []int{1, 1}, "u0", "u1")
	_, err = v.Undo(x.ctx, "none")
	x.fails(err, tasks.ErrNotFound, "no step none")
}

// failsIn checks that an error is a *ViewError for one namespace.
func (x teller) failsIn(err error, namespace string) {
	x.t.Helper()
	if e, ok := errors.AsType[*tasks.ViewError](err); !ok || len(e.Failed) != 1 || e.Failed[0].Namespace != namespace {
		x.t.Errorf("got %v, want a *ViewError for %s", err, namespace)
	}
}

func testUndoKeepsMessages(x teller) {
	v := x.group("shop")
	x.group("bank", "supplier")
	x.exec("bank", `func Pay() { n -= 6; farm.Send("supplier", "Divide") }`, "")
	if x.step(v, "order", `n++; farm.Send("bank", "Pay"); farm.Send("supplier", "Divide")`) == nil {
		x.t.Fatal("the step has succeeded")
	}
	var told string
	_, err := v.Undo(warning.To(x.ctx, func(text string) { told += text }), "order")
	x.must(err)
	if !strings.Contains(told, "1 removed, and 1 kept") {
		x.t.Errorf("the undo says %q", told)
	}
	x.must(x.Namespace("supplier").Set(x.ctx, "d", 1))
	_, err = x.Retry(x.ctx, "order/1/1")
	x.must(err)
	x.exec("supplier", "n", "6")
	x.expect("n", []int{0, -6, 6}, "shop", "bank", "supplier")
}

func testStepWithEndedContext(x teller) {
	v := x.group("ended0", "ended1")
	ctx, end := context.WithCancel(x.ctx)
	end()
	r, err := v.Step(ctx, tasks.Task{Source: "n++"}, tasks.StepOptions{})
	if !errors.Is(err, context.Canceled) || r == nil || len(r.Unchanged) != 2 {
		x.t.Errorf("got %+v and %v, want two unchanged namespaces", r, err)
	}
	x.must(x.step(v, "", "n += 2"))
	x.expect("n", []int{2, 2}, "ended0", "ended1")
}

func testUndoOfRunningPart(x teller) {
	x.group("running")
	v := x.View("running")
	_, err := v.Step(x.ctx, tasks.Task{ID: "running", Source: "time.Sleep(time.Hour)"}, tasks.StepOptions{Detach: true})
	x.must(err)
	eventually(x.t, "the cell runs", func() bool {
		info, err := x.Get(x.ctx, "running-0")
		return err == nil && info.State == tasks.Running
	})
	_, err = v.Undo(x.ctx, "running")
	x.fails(err, tasks.ErrConflict, "has not ended")
	x.failsIn(err, "running")
	_, err = x.Cancel(x.ctx, "running-0")
	x.must(err)
}
