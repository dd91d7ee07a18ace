package vm

import (
	"go/types"
	"slices"

	"farm/engine/vm/rtype"
	"farm/internal/wire/changes"
)

// Journal returns the journal in which the VM records each key that the program sets or deletes in a map. The VM
// cannot see the writes of native code, so it calls Expose for the values that it passes to such code or gets from it.
// The journal serves farm's own packages.
func (m *Machine) Journal() *changes.Journal { return &m.journal }

// noteWrite records a key, which is in registers, in the journal. Call it before setting or deleting that key in the map m.
func (mt *mapType) noteWrite(t *thread, m, pregs, nregs rtype.Pointer, key regs) {
	if log := t.machine.journal.LogOf(m); log != nil && !log.Full() {
		log.Add(rtype.Value(mt.key.runtimeType, t.operandMemory(mt.key.shape, pregs, nregs, key, 0)))
	}
}

// mapAccess states which maps of the program a native function can write.
type mapAccess int

const (
	writesNoMap     mapAccess = iota
	writesArguments           // it can write each map that is reachable from its arguments
)

// These packages and functions accept interfaces or functions, but never write to a map that a variable can store.
// The same is true of the native methods that they call, such as String, Write and Uint64. A missing entry only
// makes farm encode more, but a wrong entry loses changes.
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
