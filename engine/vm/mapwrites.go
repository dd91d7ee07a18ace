package vm

import (
	"go/types"
	"slices"

	"farm/engine/vm/rtype"
	"farm/internal/wire/changes"
)

// Journal returns the journal that gets all writes of the program to maps. The VM notes the keys of its own
// writes. It cannot see those of native code, so it exposes the values that it exchanges with such code.
func (m *Machine) Journal() *changes.Journal { return &m.journal }

// noteWrite must precede each assignment to the entry with a key in registers, and its deletion.
func (mt *mapType) noteWrite(t *thread, m, pregs, nregs rtype.Pointer, key regs) {
	if log := t.machine.journal.LogOf(m); log != nil && !log.Full() {
		log.Add(rtype.Value(mt.key.runtimeType, t.operandMemory(mt.key.shape, pregs, nregs, key, 0)))
	}
}

// mapAccess states which maps of the program a native function can write.
type mapAccess int

const (
	writesNoMap     mapAccess = iota
	writesArguments           // the maps that its arguments lead to
)

// These packages and functions accept interfaces or functions, but write no map that a variable can keep. Nor do
// the native methods that they call, such as String, Write and Uint64. The lists only save time.
var (
	mapReadingPackages = []string{"errors", "fmt", "log", "math/rand", "math/rand/v2", "strings"}
	mapReadingFuncs    = []string{"encoding/json.Marshal", "encoding/json.MarshalIndent", "reflect.DeepEqual", "farm.Logf", "farm.Send"}
)

func mapAccessOf(fn *types.Func) mapAccess {
	if slices.Contains(mapReadingPackages, fn.Pkg().Path()) || slices.Contains(mapReadingFuncs, fn.FullName()) {
		return writesNoMap
	}
	return writesArguments
}
