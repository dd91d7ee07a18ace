package tasks

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

type engine struct{ turns int }

func (e *engine) Start()    { e.turns++ }
func (e engine) Turns() int { return e.turns }
func (e *engine) Stop()     { e.turns = 0 }

type stall struct{}

func (*stall) Error() string { return "stalled" }

type car struct{ engine }

func (c *car) Stop()                                                     { c.engine.Stop() }
func (c car) Speed() int                                                 { return c.Turns() }
func (c *car) Check() *stall                                             { return nil }
func (c *car) Wait(context.Context) error                                { return nil }
func (c *car) Fill(context.Context, int) (string, error)                 { return "", nil }
func (c *car) Drive(string, int) error                                   { return nil }
func (c *car) Paint(context.Context, uint8, uint8, uint8) map[string]any { return nil }
func (c *car) honk()                                                     {}

type garage[T any] struct{ Cars []T }

func (g *garage[T]) Open() {}

func TestDeclaredMethodsHaveTheirNames(t *testing.T) {
	none := Task{}
	for want, task := range map[string]Task{
		"car.Stop 0":  Method0[car, struct{}]((*car).Stop, none)("c").Task(), // it hides a method of the embedded field
		"car.Speed 0": Method0[car, int]((*car).Speed, none)("c").Task(),
		"car.Wait 0":  Method0[car, struct{}]((*car).Wait, none)("c").Task(),
		"car.Fill 1":  Method1[car, int, string]((*car).Fill, none)("c", 1).Task(),
		"car.Drive 2": Method2[car, string, int, struct{}]((*car).Drive, none)("c", "home", 2).Task(),
		"car.Paint 3": Method3[car, uint8, uint8, uint8, map[string]any]((*car).Paint, none)("c", 1, 2, 3).Task(),
	} {
		s, err := task.request(false)
		if err != nil {
			t.Fatalf("%s: %v", want, err)
		}
		if got := fmt.Sprint(s.Work.Call, " ", len(s.Work.Encoded)); got != want {
			t.Errorf("the task calls %s, want %s", got, want)
		}
	}
}

func TestDeclarationRefusesUncheckedMethods(t *testing.T) {
	none := Task{}
	for name, c := range map[string]struct {
		want    string
		declare func()
	}{
		"closure":         {"no closure", func() { Method0[car, struct{}](func(c *car) { c.Stop() }, none) }},
		"nil":             {"not an exported method", func() { Method0[car, struct{}]((func(*car))(nil), none) }},
		"unexported":      {"not an exported method", func() { Method0[car, struct{}]((*car).honk, none) }},
		"promoted":        {"car.Start: car gets it from an embedded field", func() { Method0[car, struct{}]((*car).Start, none) }},
		"promoted value":  {"car.Turns: car gets it from an embedded field", func() { Method0[car, int]((*car).Turns, none) }},
		"generic":         {"without type parameters", func() { Method0[garage[int], struct{}]((*garage[int]).Open, none) }},
		"no result":       {"struct{}, and not int", func() { Method0[car, int]((*car).Stop, none) }},
		"error as result": {"struct{}, and not error", func() { Method0[car, error]((*car).Wait, none) }},
		"own error":       {"struct{}, and not *tasks.stall", func() { Method0[car, *stall]((*car).Check, none) }},
		"context":         {"passes the context itself", func() { Method1[car, context.Context, struct{}]((*car).Wait, none) }},
		"ID":              {"cannot have an ID", func() { Method0[car, int]((*car).Speed, Task{ID: "a"}) }},
		"namespace":       {"cannot have a Namespace", func() { Method0[car, int]((*car).Speed, Task{Namespace: "a"}) }},
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, c.want) {
					t.Errorf("the panic is %q, want %q", got, c.want)
				}
			}()
			c.declare()
		})
	}
}

func TestOptionsOfMethodCalls(t *testing.T) {
	call := Method1[car, int, string]((*car).Fill, Task{Retries: 2, Delay: time.Hour})("c", 1)
	at := time.Unix(1e9, 0)
	task := call.With(Task{ID: "a", At: at}).Task()
	if got, want := fmt.Sprintln(task.ID, task.Namespace, task.Retries, task.Delay, task.At), fmt.Sprintln("a c 2 0s", at); got != want {
		t.Errorf("the task has %s, want %s", got, want)
	}
	withFiles := call.Task()
	withFiles.Files = map[string][]byte{"a": nil}
	for want, task := range map[string]Task{
		"cannot have a Namespace, code": call.With(Task{Call: "car.Stop"}).Task(),
		"files of its deployment":       withFiles,
		"needs a Namespace":             Method("car.Stop"),
		"such as Account.Deposit":       Method("Stop"),
		"argument 1":                    Method("car.Fill", make(chan int)),
	} {
		if _, err := task.request(false); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want ErrInvalid with %q", err, want)
		}
	}
}
