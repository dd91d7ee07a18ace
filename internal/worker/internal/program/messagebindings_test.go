package program_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

var orders = builder("orders", "orders")

// order is one object of the program orders.
type order struct {
	user
	namespace string
}

// eachOrder runs a test with and without a deployment.
func eachOrder(t *testing.T, test func(order)) {
	t.Run("plain", func(t *testing.T) { test(order{user: use(t, orders), namespace: "plain" + tasks.NewID()}) })
	t.Run("deployed", func(t *testing.T) {
		d := use(t, orders).deploy(tasks.Deployment{})
		test(order{user: d.user, namespace: d.prefix + "a"})
	})
}

func (o order) try(method string, args ...any) *tasks.Info {
	o.Helper()
	task := o.program.Method(method, args...)
	task.Namespace = o.namespace
	return o.run(task)
}

// sent returns the message whose ID a method returns.
func (o order) sent(method string, args ...any) *tasks.Info {
	o.Helper()
	var id string
	info := o.try(method, args...)
	o.must(info.Err())
	o.must(info.Decode(&id))
	info, err := o.Get(o.Context(), id)
	o.must(err)
	return info
}

func (o order) wantEnd(task *tasks.Info, state tasks.State) {
	o.Helper()
	if info, err := o.Wait(o.Context(), task.ID); info == nil || info.State != state {
		o.Fatalf("task %s is not %s: %v", task.ID, state, err)
	}
}

func (o order) wantReply(request *tasks.Info, want string) {
	o.Helper()
	info, err := o.Wait(o.Context(), request.Reply)
	o.must(err)
	var got string
	o.must(info.Decode(&got))
	if got != request.ID+": "+want {
		o.Errorf("the reply is %q, want %q", got, want)
	}
	if info.RepliesTo != request.ID {
		o.Errorf("the task replies to %q, want %q", info.RepliesTo, request.ID)
	}
}

func (o order) wantError(info *tasks.Info, want string) {
	o.Helper()
	if got := fmt.Sprint(info.Err()); !strings.Contains(got, want) {
		o.Errorf("the error is %s, want %q", got, want)
	}
}

func TestRepliesReachTheirSender(t *testing.T) {
	tier.Nightly(t)
	eachOrder(t, func(o order) {
		for _, size := range []int{1, 200 << 10, 2 << 20} { // with JSON, without it, and in chunks
			o.wantReply(o.sent("Order.Place", size, 0, 0), fmt.Sprintf("%d of %[1]d, <nil>", size))
		}
		declined := o.sent("Order.Place", 0, 0, 0)
		o.wantReply(declined, "0 of 0, sold out")
		if _, err := o.Retry(o.Context(), declined.ID); !errors.Is(err, tasks.ErrConflict) {
			o.Errorf("the retry of an answered request gives %v", err)
		}
		o.wantReply(o.sent("Order.Place", 1, time.Hour, time.Millisecond), "no answer")

		cancelled := o.sent("Order.Place", 1, time.Hour, 0)
		_, err := o.Cancel(o.Context(), cancelled.ID)
		o.must(err)
		o.wantReply(cancelled, "no answer")

		parked := o.sent("Order.Place", 13, 0, 0)
		o.wantEnd(parked, tasks.Failed)
		_, err = o.Retry(o.Context(), parked.ID)
		o.must(err)
		o.wantReply(parked, "13 of 13, <nil>")

		forged := tasks.Task{Namespace: o.namespace, Call: "Order.Reserved", Inputs: []json.RawMessage{[]byte(`[{}, 1]`)}, After: []string{parked.ID}}
		o.wantError(o.run(forged), "only the reply")
		o.wantError(o.try("Order.Reserved", 1), "only the reply")
	})
}

func TestNamedTimersEnd(t *testing.T) {
	tier.Nightly(t)
	eachOrder(t, func(o order) {
		replaced := o.sent("Order.Extend", time.Hour)
		if replaced.Timer != "expiry" {
			o.Errorf("the timer has the name %q", replaced.Timer)
		}
		o.wantEnd(o.sent("Order.Extend", -time.Hour), tasks.Succeeded)
		o.wantEnd(replaced, tasks.Cancelled)

		cancelled := o.sent("Order.Extend", time.Hour)
		o.must(o.try("Order.Pay").Err())
		o.wantEnd(cancelled, tasks.Cancelled)

		removed := o.sent("Order.Extend", time.Hour)
		o.must(o.Namespace(o.namespace).Drop(o.Context()))
		o.wantEnd(removed, tasks.Cancelled)
	})
}

func TestStrayMessageFailsItsDeployedSender(t *testing.T) {
	tier.Gate(t)
	d := use(t, shelves).deploy(tasks.Deployment{})
	outside, declared := "o"+tasks.NewID(), "o"+tasks.NewID()
	d.must(d.finish(tasks.Task{Namespace: declared, Source: "var N int; func Put(int) { N++ }"}).Err())
	d.expectFailure(d.finish(d.task("a", "Shelf.Tell", outside, "Shelf.Put")), "invalid", outside+" has no deployment")
	d.expectFailure(d.finish(d.task("a", "Shelf.Tell", declared, "Shelf.Put")), "invalid", declared+" has no deployment")
	d.expectFailure(d.finish(d.task("a", "Shelf.Tell", outside, "Put")), "invalid", "nor the function Put")
	if _, err := d.Namespace(outside).Show(t.Context()); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("a look at the receiver gives %v", err)
	}

	_, err := d.Deploy(t.Context(), tasks.Deployment{Pattern: outside, Program: d.program, Force: true}) // its receivers share fields
	d.must(err)
	for to, call := range map[string]string{outside: "Shelf.Put", declared: "Put"} {
		d.must(d.finish(d.task("a", "Shelf.Tell", to, call)).Err())
		if got := d.finish(tasks.Task{Namespace: to, Source: "N"}).Value; string(got) != "1" {
			t.Errorf("%s has run %s times", call, got)
		}
	}
	d.look("a", 2)
}

func TestMisfitFailsItsSender(t *testing.T) {
	tier.Nightly(t)
	other := use(t, sample).deploy(tasks.Deployment{})
	eachOrder(t, func(o order) {
		for _, asJSON := range []bool{false, true} {
			o.wantError(o.try("Order.Tell", o.namespace+"b", asJSON), "do not fit Session.End")
			o.must(o.try("Order.Tell", other.prefix+"b", asJSON).Err())
		}
		if got := string(o.try("Order.Pay").Value); got != "2" {
			o.Errorf("%s calls have changed the sender, want 2", got)
		}
	})
	u := use(t, orders)
	info, err := u.Deploy(t.Context(), tasks.Deployment{Pattern: "w" + tasks.NewID(), Program: u.program})
	u.must(err)
	if got := strings.Join(info.Warnings, "\n"); !strings.Contains(got, "does not fit Session.End") {
		t.Errorf("the warnings are %q", got)
	}
}
