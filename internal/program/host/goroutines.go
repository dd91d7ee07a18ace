package host

import (
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

// This file finds the goroutines that calls leave running. remains.go decides what follows from
// them.

const (
	// goroutineGrace is the time that the goroutines of a call have to end after it has returned.
	goroutineGrace = 2 * time.Millisecond
	// maxLeakedGoroutines is the number of goroutines that the calls after the first one can leave
	// behind.
	maxLeakedGoroutines = 1000
	// maxStacksBytes is the greatest size of the stacks of all goroutines as text.
	maxStacksBytes = 16 << 20
)

var (
	// servingGoroutine is the ID of the goroutine that calls the user's functions.
	servingGoroutine string
	// userSymbols has the beginnings of the names of the user's functions.
	userSymbols = []string{"main."}
)

// goroutines is what the process knows about its goroutines. It reads their stacks only if their
// number changes.
type goroutines struct {
	initial    []string // IDs of the goroutines before the first call
	count      int      // number of goroutines after the last call
	afterFirst int      // count after the first call; 0 before
	// lingering is true if a call has left a goroutine that runs code of the user's module, or that
	// such code has started. Those of libraries, such as a pool of connections, know nothing about
	// inputs.
	lingering bool
}

func newGoroutines() goroutines {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Path != "" {
		userSymbols = append(userSymbols, info.Main.Path+".", info.Main.Path+"/")
	}
	var g goroutines
	stacks, _ := allStacks()
	for _, stack := range stacks {
		g.initial = append(g.initial, idIn(stack))
	}
	g.count = len(g.initial)
	return g
}

// awaitGoroutineCount returns the number of goroutines. It waits up to goroutineGrace for that
// number to fall to the wanted one.
func awaitGoroutineCount(wanted int) int {
	for wait := goroutineGrace / 64; ; wait *= 2 { // the sleeps add up to about goroutineGrace
		if n := runtime.NumGoroutine(); n <= wanted {
			return n
		}
		runtime.Gosched()
		if n := runtime.NumGoroutine(); n <= wanted || wait >= goroutineGrace {
			return n
		}
		time.Sleep(wait)
	}
}

// remain reports whether the process has more goroutines than before its first call.
func (g *goroutines) remain() bool { return awaitGoroutineCount(len(g.initial)) > len(g.initial) }

// update looks at the goroutines after a call. Unless exact is true, it goes by their number, and
// so misses a new goroutine if another one has ended meanwhile.
func (g *goroutines) update(exact bool) {
	before := g.count
	if g.lingering {
		g.count = runtime.NumGoroutine()
	} else {
		g.count = awaitGoroutineCount(before)
	}
	if g.afterFirst == 0 {
		g.afterFirst = g.count
	}
	switch {
	case g.count <= len(g.initial):
		g.lingering = false
	// A lingering goroutine may have ended, or the first one may have appeared.
	case exact, g.count < before, g.count > before && !g.lingering:
		stacks, complete := allStacks()
		g.lingering = !complete || slices.ContainsFunc(stacks, g.lingers)
	}
}

// leak reports whether the calls keep adding goroutines.
func (g *goroutines) leak() bool { return g.count-g.afterFirst > maxLeakedGoroutines }

// lingers reports whether a stack names a function of the user, and belongs to a goroutine that
// did not exist before the first call.
func (g *goroutines) lingers(stack string) bool {
	isInStack := func(symbol string) bool {
		return strings.Contains(stack, "\n"+symbol) || strings.Contains(stack, "\ncreated by "+symbol)
	}
	return slices.ContainsFunc(userSymbols, isInStack) && !slices.Contains(g.initial, idIn(stack))
}

// allStacks returns the stack of each goroutine, as far as they fit into maxStacksBytes.
func allStacks() (stacks []string, complete bool) {
	for size := 16 << 10; ; size *= 4 {
		b := make([]byte, size)
		if n := runtime.Stack(b, true); n < size || size >= maxStacksBytes {
			return strings.Split(string(b[:n]), "\n\n"), n < size
		}
	}
}

// goroutineID returns the ID of the calling goroutine.
func goroutineID() string {
	var b [64]byte
	return idIn(string(b[:runtime.Stack(b[:], false)]))
}

// isTimer reports whether time.AfterFunc has started the calling goroutine.
func isTimer() bool { return strings.Contains(string(debug.Stack()), "\ncreated by time.goFunc") }

// idIn returns the ID in a stack that begins with "goroutine 7 [running]:".
func idIn(stack string) string {
	id, _, _ := strings.Cut(strings.TrimPrefix(stack, "goroutine "), " ")
	return id
}
