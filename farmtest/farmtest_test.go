package farmtest

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"farm"
)

type note struct {
	Words []string
	count int
}

type Box struct {
	Notes []note
	Sum   int64
}

var errEmpty = errors.New("the note is empty")

func (b *Box) Give(to string) string {
	id := farm.Send(to, "Box.Take", b.Notes[0])
	b.Notes[0].Words[0] = "changed after sending"
	farm.To(farm.Namespace()).After(time.Hour).With(farm.Task{After: []string{id}}).Needing(farm.Needs{CPUs: 2}).Send("Box.Add", 1, 2)
	farm.SubmitWithOptions(farm.Task{ID: "own", Namespace: to, Call: "Box.Take", Inputs: []string{`{"Words":["json"]}`}}, farm.Needs{}, farm.Options{FailAfterLosses: 1})
	return id
}

func (b *Box) Take(ctx context.Context, n note) (int, error) {
	farm.Send("audit", "Log.Add", farm.Namespace(), nil)
	if len(n.Words) == 0 {
		return 0, errEmpty
	}
	b.Notes = append(b.Notes, n)
	return len(b.Notes), ctx.Err()
}

func (b *Box) Add(numbers ...int64) {
	for _, n := range numbers {
		b.Sum += n
	}
}

func fullBox() *Box { return &Box{Notes: []note{{[]string{"a"}, 7}}} }

func wantEqual(t *testing.T, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func TestRunRecordsCopiesAndOptions(t *testing.T) {
	var id string
	effects := Run("a", func() { id = fullBox().Give("b") })
	wantEqual(t, "effects", effects, Effects{Messages: []Message{
		{Task: farm.Task{ID: id, Namespace: "b", Call: "Box.Take"}, Arguments: []any{note{[]string{"a"}, 7}}},
		{Task: farm.Task{ID: effects.Messages[1].ID, Namespace: "a", Call: "Box.Add", Delay: time.Hour, After: []string{id}}, Needs: farm.Needs{CPUs: 2}, Arguments: []any{1, 2}},
		{Task: farm.Task{ID: "own", Namespace: "b", Call: "Box.Take", Inputs: []string{`{"Words":["json"]}`}}, Options: farm.Options{FailAfterLosses: 1}},
	}})
	if id == effects.Messages[1].ID {
		t.Errorf("two messages have the ID %q", id)
	}
}

func TestRemoveNamespace(t *testing.T) {
	farm.RemoveNamespace()
	wantEqual(t, "effects", Run("a", farm.RemoveNamespace), Effects{Removed: true})
}

func TestDeliver(t *testing.T) {
	var box Box
	var audit []any
	for _, m := range Run("a", func() { fullBox().Give("b") }).Messages {
		effects, err := m.Deliver(&box)
		wantEqual(t, "error", err, nil)
		for _, further := range effects.Messages {
			audit = append(audit, further.Arguments...)
		}
	}
	wantEqual(t, "receiver", box, Box{Notes: []note{{[]string{"a"}, 7}, {Words: []string{"json"}}}, Sum: 3})
	wantEqual(t, "further messages", audit, []any{"b", nil, "b", nil})

	effects, err := Message{Task: farm.Task{Call: "Box.Take"}, Arguments: []any{note{}}}.Deliver(&box)
	wantEqual(t, "error of the method", err, errEmpty)
	wantEqual(t, "effects of a failed call", effects, Effects{})
}

func TestDeliverRefusesMistakes(t *testing.T) {
	for _, c := range []struct {
		want     string
		receiver any
		message  Message
	}{
		{"must be a pointer", Box{}, Message{Task: farm.Task{Call: "Box.Add"}}},
		{"is not a method", &Box{}, Message{Task: farm.Task{Call: "Box.Missing"}}},
		{"is not a method", &Box{}, Message{Task: farm.Task{Call: "Log.Add"}}},
		{"it takes 1, and the call has 0", &Box{}, Message{Task: farm.Task{Call: "Box.Take"}}},
		{"argument 1", &Box{}, Message{Task: farm.Task{Call: "Box.Add"}, Arguments: []any{"one"}}},
		{"Wrods", &Box{}, Message{Task: farm.Task{Call: "Box.Take", Inputs: []string{`{"Wrods":[]}`}}}},
	} {
		if _, err := c.message.Deliver(c.receiver); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v, want %q", c.message, err, c.want)
		}
	}
}

// All calls are inside Run at the same time, beside a goroutine that has no recording.
func TestConcurrentCallsKeepTheirMessages(t *testing.T) {
	const calls = 8
	var inside, sent, all sync.WaitGroup
	inside.Add(calls)
	sent.Add(calls + 1)
	send := func() {
		inside.Wait()
		farm.Send(farm.Namespace(), "Box.Add")
		sent.Done()
	}
	all.Go(send)
	for i := range calls {
		all.Go(func() {
			name := fmt.Sprint("box-", i)
			effects := Run(name, func() {
				Run("inner", func() { farm.Send("inner", "Box.Add") })
				inside.Done()
				go send()
				sent.Wait()
			})
			var got []string
			for _, m := range effects.Messages {
				got = append(got, m.Namespace)
			}
			wantEqual(t, "messages", got, []string{name})
		})
	}
	all.Wait()
}

func TestTestsNeedNoSetUp(t *testing.T) {
	if id := fullBox().Give("b"); id == "" {
		t.Error("the message has no ID")
	}
	defer func() {
		if text := fmt.Sprint(recover()); !strings.Contains(text, "farm.Send: argument 1") {
			t.Errorf("an argument that cannot travel gives %s", text)
		}
	}()
	farm.Send("b", "Box.Take", make(chan int))
}
