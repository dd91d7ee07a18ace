package attempts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
)

// series is a tracker with the transactions of one series.
type series struct {
	*Tracker
	t   *testing.T
	out *outbox
}

// newSeries assigns transactions over the namespaces a and b, each of which follows the one before
// it.
func newSeries(t *testing.T, tasks ...string) series {
	s := series{t: t, out: &outbox{}}
	s.Tracker = New(s.out, 4)
	s.Handle(assign(&api.Assign{Task: tasks[0], Shared: &api.Shared{Namespaces: []*api.SharedNamespace{
		{Stamp: &api.Stamp{Namespace: "a", Version: 1}, Items: []*api.Item{item("x", "1"), item("y", "2")}},
		{Stamp: &api.Stamp{Namespace: "b", Version: 10}, Items: []*api.Item{item("z", "3")}},
	}}}), time.Time{})
	for i, task := range tasks[1:] {
		s.Handle(following(task, tasks[i]), time.Time{})
	}
	return s
}

func item(key, value string) *api.Item { return &api.Item{Key: key, Value: []byte(value)} }

func following(task, before string) *api.Instruction {
	return assign(&api.Assign{Task: task, Shared: &api.Shared{InAdvance: true, Follows: Key{before, 1}.Ref()}})
}

// start starts the only attempt that can start, and compares its task, base and items with want.
func (s series) start(want string) *Attempt {
	s.t.Helper()
	a := s.Next()
	if a == nil {
		s.t.Fatalf("nothing starts, want %s", want)
	}
	s.Start(a, nil, time.Time{})
	var items []string
	for _, n := range a.Shared.Namespaces {
		for _, it := range n.Items {
			items = append(items, fmt.Sprintf("%s.%s=%s", n.Stamp.Namespace, it.Key, it.Value))
		}
	}
	slices.Sort(items)
	if got := fmt.Sprintf("%s from %d: %s", a.Task, a.Base, strings.Join(items, " ")); got != want {
		s.t.Errorf("%s starts, want %s", got, want)
	}
	s.expectIdle()
	*s.out = nil
	return a
}

func (s series) expectIdle() {
	s.t.Helper()
	if a := s.Next(); a != nil {
		s.t.Fatalf("%s starts too early", a.Task)
	}
}

func reportOf(a *Attempt, ending api.Ending, writes ...*api.NamespaceDelta) Report {
	return Report{Complete: &api.Complete{Task: a.Task, Attempt: a.Number, Ending: ending, Access: &api.Access{Writes: writes}}}
}

const untouched = " from 11: a.x=1 a.y=2 b.z=3"

func TestSeriesPassesNamespacesOn(t *testing.T) {
	s := newSeries(t, "one", "two", "three")
	write := &api.NamespaceDelta{Namespace: "a", Put: []*api.Item{item("w", "4"), item("x", "5")}, Delete: []string{"y"}}
	a := s.start("one" + untouched)
	s.Finish(a, reportOf(a, api.Ending_SUCCESS, write, &api.NamespaceDelta{Namespace: "b"}), time.Time{})
	a = s.start("two from 12: a.w=4 a.x=5 b.z=3")
	s.Finish(a, reportOf(a, api.Ending_FAILURE, write), time.Time{})
	a = s.start("three from 12: a.w=4 a.x=5 b.z=3")
	s.Finish(a, reportOf(a, api.Ending_SUCCESS, &api.NamespaceDelta{Namespace: "b", Delete: []string{"z"}}), time.Time{})
	s.Handle(following("late", "three"), time.Time{})
	s.start("late from 13: a.w=4 a.x=5")
}

// A new leader voids a report that the previous one has committed.
func TestSeriesWaitsForAnUpload(t *testing.T) {
	ref := Key{"one", 1}.Ref()
	for _, answer := range []*api.Instruction{{Do: &api.Instruction_Settled{Settled: ref}}, {Do: &api.Instruction_Voided{Voided: ref}}} {
		s := newSeries(t, "one", "two")
		a := s.start("one" + untouched)
		r := reportOf(a, api.Ending_SUCCESS, &api.NamespaceDelta{Namespace: "b", Put: []*api.Item{{Key: "z", Parts: &api.Manifest{Size: 1}}}})
		r.Chunks = []chunk.Chunk{{}}
		s.Finish(a, r, time.Time{})
		s.Uploaded(a, nil)
		s.expectIdle()
		s.Handle(answer, time.Time{})
		s.start("two from 12: a.x=1 a.y=2 b.z=")
	}
}

func TestSeriesIsReturned(t *testing.T) {
	pinned, err := proto.Marshal(&api.Work{ReadAt: 7})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		do   func(s series, first *Attempt)
		want []string
	}{
		"behind a cancelled transaction": {func(s series, _ *Attempt) {
			s.Handle(&api.Instruction{Do: &api.Instruction_Stop{Stop: Key{"two", 1}.Ref()}}, time.Time{})
		}, []string{"return three.1", "return two.1"}},
		"by a worker that stops": {func(s series, _ *Attempt) {
			s.Draining = true
			s.ReturnWaiting(time.Time{})
		}, []string{"return three.1", "return two.1"}},
		"without a predecessor": {func(s series, _ *Attempt) {
			s.Handle(following("four", "gone"), time.Time{})
		}, []string{"return four.1"}},
		"if it reads an earlier version": {func(s series, _ *Attempt) {
			i := following("four", "three")
			i.GetAssign().Work = pinned
			s.Handle(i, time.Time{})
		}, []string{"return four.1"}},
		"behind one that reads an earlier version": {func(s series, _ *Attempt) {
			s.Handle(assign(&api.Assign{Task: "old", Work: pinned, Shared: &api.Shared{}}), time.Time{})
			s.Handle(following("four", "old"), time.Time{})
		}, []string{"return four.1"}},
		"if its namespaces are too large": {func(s series, first *Attempt) {
			large := &api.NamespaceDelta{Namespace: "a", Put: []*api.Item{{Key: "x", Value: make([]byte, maxSeriesBytes)}}}
			s.Finish(first, reportOf(first, api.Ending_SUCCESS, large), time.Time{})
		}, []string{"report one.1", "return three.1", "return two.1"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSeries(t, "one", "two", "three")
			c.do(s, s.start("one"+untouched))
			s.out.expect(t, c.want...)
		})
	}
}

// The time behind its predecessor does not count as a wait for a slot.
func TestSeriesWaitsForASlotFromItsTurn(t *testing.T) {
	s := newSeries(t, "one", "two")
	a, turn := s.start("one"+untouched), time.Unix(100, 0)
	s.Finish(a, reportOf(a, api.Ending_SUCCESS), turn)
	s.ReturnWaiting(turn)
	s.out.expect(t, "report one.1")
	s.ReturnWaiting(turn.Add(1))
	s.out.expect(t, "return two.1")
}
