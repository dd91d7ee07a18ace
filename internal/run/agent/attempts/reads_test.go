package attempts

import (
	"fmt"
	"testing"
	"time"

	"farm/api"
	"farm/internal/work/kinds"
)

// reader drives a tracker with calls and reads of the variable n.
type reader struct {
	*Tracker
	t     *testing.T
	last  uint64
	clock time.Time
}

type noExecution struct{}

func (noExecution) Cancel()  {}
func (noExecution) Discard() {}

func firstVersion(padding int) *api.Load {
	return &api.Load{Version: 1, Items: []*api.Item{item("v/n", "1"), {Key: "v/padding", Value: make([]byte, padding)}}}
}

func (r *reader) read(namespace string, load *api.Load) {
	r.last++
	r.Handle(assign(&api.Assign{Read: r.last, Namespace: namespace, Load: load}), time.Time{})
}

// expectReads starts reads, and compares their namespaces and values.
func (r *reader) expectReads(want string) (started []*Attempt) {
	r.t.Helper()
	got := ""
	r.clock = r.clock.Add(SlowRead)
	r.StartReads(r.clock, func(a *Attempt) Execution {
		started = append(started, a)
		got += fmt.Sprintf("%s%s", a.Namespace.Name, a.Namespace.Items["v/n"])
		return noExecution{}
	})
	if got != want {
		r.t.Fatalf("the started reads see %q, want %q", got, want)
	}
	return started
}

// runCall lets the next call set n.
func (r *reader) runCall(value string) *Attempt {
	a := r.Next()
	r.Start(a, noExecution{}, time.Time{})
	report := &api.Complete{Task: a.Task, Ending: api.Ending_SUCCESS, Put: []*api.Item{item("v/n", value)}}
	r.Finish(a, Report{Complete: report, Changes: ItemDelta{Put: map[string][]byte{"v/n": []byte(value)}}}, time.Time{})
	return a
}

func readerWithCalls(t *testing.T, padding int) *reader {
	r := &reader{Tracker: New(&outbox{}, 1), t: t}
	r.Handle(assign(&api.Assign{Task: "first", Attempt: 1, Namespace: "a", Load: firstVersion(padding)}), time.Time{})
	r.Handle(assign(&api.Assign{Task: "second", Attempt: 1, Namespace: "a"}), time.Time{})
	return r
}

func TestReadSeesNoUnsettledChange(t *testing.T) {
	r := readerWithCalls(t, 0)
	r.runCall("2")
	r.read("a", firstVersion(0))
	r.expectReads("a1")
}

func TestReadsOfOneObjectLeaveSlotsToOthers(t *testing.T) {
	r := readerWithCalls(t, 0)
	for range 10 {
		r.read("a", firstVersion(0))
	}
	r.expectReads("a1")
	r.expectReads("a1")
	r.expectReads("")
	r.read("unknown", nil)
	for _, name := range []string{"b", "b", "c", "d"} {
		r.read(name, firstVersion(0))
	}
	r.expectReads("b1")
	r.expectReads("c1")
	r.expectReads("")
	r.runCall("2")
}

func TestReadsOfALargeObjectTakeTurnsWithCalls(t *testing.T) {
	for name, c := range map[string]struct {
		answer func(*reader, *Attempt)
		want   string
	}{
		"committed":          {func(r *reader, a *Attempt) { r.settle(a, 3) }, "a2"},
		"taken as a failure": {func(r *reader, a *Attempt) { r.settle(a, 2) }, "a1"},
		"refused":            {func(r *reader, a *Attempt) { r.void(a) }, "a1"},
	} {
		t.Run(name, func(t *testing.T) {
			r := readerWithCalls(t, kinds.SmallObjectBytes)
			call := r.runCall("2")
			r.read("a", firstVersion(kinds.SmallObjectBytes))
			r.expectReads("")
			c.answer(r, call)
			running := r.expectReads(c.want)[0]
			if r.Next() != nil {
				t.Fatal("a call starts beside the read")
			}
			r.read("a", nil)
			r.FinishRead(running, Report{})
			r.expectReads("")
			call = r.runCall("3")
			r.settle(call, call.Base+2)
			r.expectReads("a3")
		})
	}
}
