package worker

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/internal/namespace/live"
	"farm/internal/testutil/tier"
)

// storedBy returns version 1 of a namespace in which a cell has run.
func storedBy(t *testing.T, s *memoryParts, source string) *api.Load {
	l := live.New(live.LoadOptions{})
	defer l.Close()
	if _, err := l.Run(t.Context(), namespace.Run{Source: source}); err != nil {
		t.Fatal(err)
	}
	load := loadOf(1, 0)
	for key, item := range l.Items() {
		load.Items = append(load.Items, s.inChunks(key, item))
	}
	return load
}

// TestOmittedVariablesArrive reaches a new large variable in each step, each time in another way.
func TestOmittedVariablesArrive(t *testing.T) {
	s := newMemoryParts()
	l := startLarge(t, s, withRealChildren)
	l.onReport = settleReport
	load := storedBy(t, s, `func list(last float64) []float64 { x := make([]float64, 140_000); x[len(x)-1] = last; return x }
		type T struct{ X []float64 }
		a, b, c, d, e, f, boxed := list(1), list(2), list(3), list(4), list(5), list(6), any(T{list(7)})
		end := c[139_999:]
		func lastOfB() float64 { return b[139_999] }
		stored := func() float64 { return d[139_999] }`)
	for i, step := range []struct {
		work *api.Work
		want string
	}{
		{&api.Work{Source: "1 + 1"}, "2"},
		{&api.Work{Source: "a[139_999]++; a[139_999]"}, "2"},
		{&api.Work{Source: "lastOfB()"}, "2"},
		{&api.Work{Source: "end[0]"}, "3"},
		{&api.Work{Source: "stored()"}, "4"},
		{&api.Work{Set: &api.SetKey{Key: "e", Json: []byte("[8]")}}, ""},
		{&api.Work{Source: "func f() {}"}, ""},
		{&api.Work{Source: "f := 9.0; e[0] + f"}, "17"},
		{&api.Work{Source: "type T struct{ N int; X []float64 }"}, ""},
		{&api.Work{Source: "boxed.(T).X[139_999] + a[139_999]"}, "9"},
	} {
		task := fmt.Sprint("t", i)
		in := l.inNamespace("s", 1, task, "", load)
		in.GetAssign().Work, load = encode(step.work), nil
		l.send(in)
		if o := l.report(task, 1).Outcome; o.Error != nil || string(o.Value) != step.want {
			t.Fatalf("%v: %v, want %s", step.work, o, step.want)
		}
	}
}

// The farm does not deliver the end of one variable. Only a cell that can reach that variable
// waits, and it can be stopped.
func TestOnlyReachableVariablesAreFetched(t *testing.T) {
	s := newMemoryParts()
	load := storedBy(t, s, "kept, lost := make([]byte, 1<<20), make([]byte, 1<<20); lost[len(lost)-1] = 9")
	maps.DeleteFunc(s.chunks, func(_ chunk.Hash, b []byte) bool { return b[len(b)-1] == 9 })
	l := startLarge(t, s, withRealChildren)
	l.onReport = settleReport
	l.send(l.inNamespace("s", 1, "a", "kept[5]++", load), l.inNamespace("s", 1, "b", "len(lost)", nil), l.inNamespace("s", 1, "c", "kept[5]", nil))
	l.report("a", 1)
	l.awaitStats("the second cell to start", func(s Stats) bool { return s.Kept == 1 })
	l.send(&api.Instruction{Do: &api.Instruction_Stop{Stop: &api.AttemptRef{Task: "b", Attempt: 1}}})
	if r := l.report("b", 1); r.Ending != api.Ending_STOPPED {
		t.Errorf("the cell without its variable: %v", r)
	}
	if o := l.report("c", 1).Outcome; string(o.Value) != "1" {
		t.Errorf("the next cell: %v", o)
	}
}

// lossyParts reports each chunk that it lacks as lost.
type lossyParts struct{ *memoryParts }

func (s lossyParts) Get(ctx context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
	found := map[chunk.Hash][]byte{}
	if err := s.memoryParts.Get(ctx, hashes, func(h chunk.Hash, b []byte) { found[h] = b }); err != nil {
		return err
	}
	for _, h := range hashes {
		if found[h] == nil {
			return transfer.Lost(h)
		}
		have(h, found[h])
	}
	return nil
}

func TestLostVariableFailsOnlyItsCells(t *testing.T) {
	s := newMemoryParts()
	load := storedBy(t, s, "kept, lost := make([]byte, 1<<20), make([]byte, 1<<20); kept[5], lost[len(lost)-1] = 7, 9")
	maps.DeleteFunc(s.chunks, func(_ chunk.Hash, b []byte) bool { return b[len(b)-1] == 9 })
	l := start(t, func(c *Setup) {
		withRealChildren(c)
		c.Parts = lossyParts{s}
	})
	l.onReport = settleReport
	l.send(l.inNamespace("s", 1, "a", "kept[5] + lost[5]", load), l.inNamespace("s", 1, "b", "kept[5]", nil))
	if o := l.report("a", 1).Outcome; !strings.Contains(o.Error.GetMessage(), "v/lost of namespace s") {
		t.Errorf("the cell with the lost variable: %v", o)
	}
	if o := l.report("b", 1).Outcome; string(o.Value) != "7" {
		t.Errorf("the next cell: %v", o)
	}
}

// The first attempt in a namespace ends while the worker fetches its input. Its child still has
// another namespace.
func TestUnsentRequestLoadsNoNamespace(t *testing.T) {
	for _, ending := range []string{"stopped", "lost"} {
		t.Run(ending, func(t *testing.T) {
			s := newMemoryParts()
			l := startLarge(t, s, func(c *Setup) {
				withRealChildren(c)
				if ending == "lost" {
					c.Parts = lossyParts{s}
				}
			})
			l.onReport = settleReport
			l.send(l.inNamespace("other", 1, "a", "n", storedBy(t, s, "n := 1")))
			l.report("a", 1)
			absent, _ := chunk.Split([]byte("absent"))
			in := l.inNamespace("s", 1, "b", "n", storedBy(t, s, "n := 2"))
			in.GetAssign().Attached = &api.Attachments{Input: transfer.EncodeManifest(&absent)}
			l.send(in, l.inNamespace("s", 1, "c", "n", nil))
			if ending == "stopped" {
				l.awaitStats("the second cell to start", func(s Stats) bool { return s.Restored == 2 })
				l.send(&api.Instruction{Do: &api.Instruction_Stop{Stop: &api.AttemptRef{Task: "b", Attempt: 1}}})
			}
			if r := l.report("b", 1); r.Ending == api.Ending_SUCCESS {
				t.Errorf("the cell without its input: %v", r)
			}
			if o := l.report("c", 1).Outcome; string(o.Value) != "2" {
				t.Errorf("the next cell: %v", o)
			}
		})
	}
}

// The variable fits into the memory of a cell, but its encoding does not.
func TestStoringGetsFurtherMemory(t *testing.T) {
	if tier.IsRace {
		t.Skip("the race detector multiplies the memory of a child")
	}
	l := startLarge(t, newMemoryParts(), func(c *Setup) {
		withRealChildren(c)
		c.Memory, c.Limits.MemoryBytes = 4<<30, 256<<20
	})
	l.onReport = settleReport
	const source = "x := make([]byte, 120<<20)"
	l.send(l.inNamespace("s", 1, "t", source, loadOf(0, 0)))
	if o := l.report("t", 1).Outcome; o.Error != nil {
		t.Error(o.Error)
	}
}
