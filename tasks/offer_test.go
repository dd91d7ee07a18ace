package tasks

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
)

// TestHandlerKeepsItsUnitsUntilItReturns revokes a handler that ignores its context.
func TestHandlerKeepsItsUnitsUntilItReturns(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		mux, began, proceed := NewMux(), make(chan string, 3), make(chan struct{})
		defer close(proceed)
		Declare[int, int]("deaf", Task{}).Handle(mux, func(ctx context.Context, _ int) (int, error) {
			a := FromContext(ctx)
			began <- fmt.Sprint(a.Task, " ", a.CPUs, a.Memory, a.Resources)
			clear(a.Resources["gpu"]) // this must not confuse the worker
			if a.Task == "a" {
				<-proceed
			}
			return 0, nil
		})
		l := leadRunner(t, mux, WorkerOptions{Slots: 4, Grace: time.Millisecond, CPUs: 4, Memory: 8 << 30, Resources: map[string][]string{"gpu": {"x", "y"}}})
		assign := func(task string, gpus uint32) {
			i := assigned(task, "deaf", 0)
			i.GetAssign().Resources = &api.Resources{Cpus: 2, Memory: 1 << 20, Counted: map[string]uint32{"gpu": gpus}}
			l.say(i)
		}
		expect := func(want string) {
			t.Helper()
			if got := soon(t, began); got != want {
				t.Fatalf("%s, want %s", got, want)
			}
		}
		assign("a", 1)
		expect("a 2 1048576 map[gpu:[x]]")
		l.say(voided("a"))
		for withheld := 0; withheld == 0; time.Sleep(time.Millisecond) {
			l.r.agent.Lock()
			withheld = l.r.agent.Stats().Withheld
			l.r.agent.Unlock()
		}
		assign("b", 1)
		expect("b 2 1048576 map[gpu:[y]]")
		assign("c", 2)
		proceed <- struct{}{}
		expect("c 2 1048576 map[gpu:[x y]]")
	})
}

func TestInvalidOffers(t *testing.T) {
	for _, o := range []WorkerOptions{{CPUs: -1}, {Memory: -1}, {Resources: map[string][]string{"gpu": nil}}, {Resources: map[string][]string{"gpu": {"0", "0"}}}} {
		if err := o.fillAndCheck(); !errors.Is(err, ErrInvalid) {
			t.Errorf("%+v: %v", o, err)
		}
	}
}
