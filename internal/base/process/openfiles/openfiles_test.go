package openfiles

import (
	"testing"

	"pgregory.net/rapid"

	_ "farm/internal/testutil/seeds"
)

func TestAllUsesFitIntoTheLimit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		segments, slots := rapid.IntRange(0, 3000).Draw(t, "segments"), rapid.IntRange(1, 1024).Draw(t, "slots")
		l := Limit(Least + segments + rapid.IntRange(0, 1<<20).Draw(t, "more"))
		want := Needs{Connections: 10_000, Slots: slots, Processes: ProcessesFor(slots), Sandboxed: rapid.Bool().Draw(t, "sandboxed")}
		n := l.Grant(want, segments)
		used, leastSlots := segments+l.Web()+l.Strangers()+l.Peers()+n.Connections+n.Processes*filesPerProcess, 16
		if want.Sandboxed {
			used, leastSlots = used+n.Slots*perSandboxedSlot+l.Contexts()*PerProgram, 2
		}
		if used+minNodeFiles > int(l) && int(l) >= Least+2*segments {
			t.Fatalf("%+v uses %d of %d files", n, used, l)
		}
		if n.Connections < 64 || n.Slots < min(slots, leastSlots) || n.Slots > slots || n.Processes < n.Slots || l >= 1<<18 && n != want || l >= 1<<16 && !want.Sandboxed && n != want {
			t.Fatalf("the limit %d grants %+v", l, n)
		}
		if l >= 1<<17 && (n.Slots != slots || n.Connections != want.Connections) {
			t.Fatalf("the limit %d grants %+v, although only further processes may be missing", l, n)
		}
	})
}

// The installation guide has these figures.
func TestGrantsForEightSlots(t *testing.T) {
	for l, want := range map[Limit]Needs{512: {96, 8, 16, false}, 1024: {352, 8, 32, false}, 4096: {2496, 8, 32, false},
		16384: {13_248, 8, 32, false}, 20_000: {15_000, 8, 32, false}} {
		if got := l.Grant(Needs{15_000, 8, ProcessesFor(8), false}, 0); got != want {
			t.Errorf("%d: %+v, want %+v", l, got, want)
		}
	}
}

// The reference of workers has these figures.
func TestProcessesForNamespaces(t *testing.T) {
	for l, want := range map[Limit]int{1024: 2, 4096: 8, 20_000: 536, 65_536: 1088} {
		if got := l.Receivers() + l.Contexts(); got != want {
			t.Errorf("%d: %d, want %d", l, got, want)
		}
	}
}
