package main

import (
	"fmt"
	"testing"
	"time"

	"example.test/bakery/rack"
	"farm/farmtest"
	"farm/tasks"
	"farm/tasks/taskstest"
)

// expect compares values with the line that they must print.
func expect(t *testing.T, want string, values ...any) {
	t.Helper()
	if got := fmt.Sprintln(values...); got != want+"\n" {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHandlers(t *testing.T) {
	ctx, farm := t.Context(), taskstest.New(t)
	farm.Serve(newMux(), tasks.WorkerOptions{})
	began := farm.Now()
	task := must(Remind.With(tasks.Task{Delay: 7 * 24 * time.Hour}).Submit(ctx, farm.Client(), "eve"))
	farm.Advance(7 * 24 * time.Hour)
	must(farm.Settled(ctx, task.ID))
	expect(t, "dear eve 1 true", must(Remind.Result(ctx, farm.Client(), task.ID)), farm.Now().Sub(began) >= 7*24*time.Hour)
}

func TestMethods(t *testing.T) {
	f := farmtest.New(t, &rack.Rack{})
	f.Args = map[string]string{"flour": "spelt"}
	must(f.Call("a", (*rack.Rack).Add, 30))
	must(f.Call("b", (*rack.Rack).Add, 100))
	must(f.Call("a", (*rack.Rack).Give, "b", 5))
	must(f.Call("a", (*rack.Rack).Age))
	f.Advance(48 * time.Hour)
	must(f.Call("a", (*rack.Rack).Order, "bun"))
	rounds := must(f.Loop([]string{"c", "d"}, 9, (*rack.Rack).Turn))
	expect(t, "27 [bun 1 spelt] 3 12", farmtest.Object[rack.Rack](f, "a").Loaves, must(f.Call("a", (*rack.Rack).Bake)).([]any)[:3], rounds, must(f.Call("c", (*rack.Rack).Count)))

	var from, to rack.Rack
	var effects farmtest.Effects = farmtest.Run("from", func() { from.Give("to", 2); from.Close() })
	var message farmtest.Message = effects.Messages[0]
	must(message.Deliver(&to))
	expect(t, "to true -2 2", message.Namespace, effects.Removed, from.Loaves, to.Loaves)
}
