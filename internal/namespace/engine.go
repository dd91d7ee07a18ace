package namespace

import (
	"fmt"
	"slices"

	"farm/internal/engine/cell"
	"farm/internal/namespace/internal/item"
)

// The engines that run cells. The first cell of a namespace chooses its engine, which never
// changes.
const (
	EngineVM    = "ssa"   // farm's own virtual machine, package vm; stored namespaces contain the name ssa
	EngineYaegi = "yaegi" // the yaegi interpreter
	// DefaultEngine runs private tasks and first cells that request no engine.
	DefaultEngine = EngineVM
)

// EngineItem is the key of the item that names the engine of a namespace.
const EngineItem = item.EngineKey

// Engines returns the names of all engines, the default first.
func Engines() []string { return []string{EngineVM, EngineYaegi} }

// KnownEngine reports whether this farm has an engine of that name. An empty name, which leaves
// the choice to others, also counts as known.
func KnownEngine(name string) bool { return name == "" || slices.Contains(Engines(), name) }

// EngineOf returns the name of a namespace's engine. If no cell has chosen one yet, it returns
// the default engine. It returns *EngineError for an engine that this farm does not have, and
// ErrCorrupt.
func EngineOf(items Items) (string, error) {
	name, _, err := engineOf(items)
	return name, err
}

// engineOf is EngineOf that also reports whether the engine is final. A namespace with only
// variables can still get any engine. A namespace with code but without the item EngineItem
// belongs to yaegi, because old releases ran yaegi without naming it.
func engineOf(items Items) (name string, isFinal bool, err error) {
	b, isNamed := items[item.EngineKey]
	switch {
	case !isNamed && hasCode(items):
		return EngineYaegi, true, nil
	case !isNamed:
		return DefaultEngine, false, nil
	}
	if name, err = item.ParseEngine(b); err != nil {
		return "", true, err
	}
	if !slices.Contains(Engines(), name) {
		return "", true, &EngineError{Has: name}
	}
	return name, true, nil
}

// hasCode reports whether a namespace has items other than variables, such as imports.
func hasCode(items Items) bool {
	for key := range items {
		if !IsVariable(key) {
			return true
		}
	}
	return false
}

// EngineError is returned when a cell cannot run because of an engine.
type EngineError struct {
	Has   string // engine of the namespace; empty if it does not matter
	Asked string // engine that the cell requested; empty if it requested none
}

func (e *EngineError) Error() string {
	switch {
	case e.Has == "":
		return fmt.Sprintf("unknown engine %q: use %s or %s", e.Asked, EngineText(EngineVM), EngineYaegi)
	case e.Asked == "":
		return fmt.Sprintf("the namespace uses the engine %q, which this farm does not have", e.Has)
	}
	return fmt.Sprintf("the namespace uses the engine %s, not %s: omit the engine, or use another namespace", EngineText(e.Has), EngineText(e.Asked))
}

// EngineText returns the name of an engine for people. Stored data and the API call the engine vm
// "ssa".
func EngineText(name string) string {
	if name == EngineVM {
		return "vm"
	}
	return name
}

// ParseEngine is the inverse of EngineText. It returns all other names unchanged.
func ParseEngine(text string) string {
	if text == EngineText(EngineVM) {
		return EngineVM
	}
	return text
}

// ChooseEngine returns the engine for a cell in the namespace. The namespace's engine is used if
// it is final, otherwise the requested one, if any. It returns *EngineError and ErrCorrupt.
func ChooseEngine(items Items, asked string) (string, error) {
	current, isFinal, err := engineOf(items)
	switch {
	case err != nil:
		return "", err
	case asked == "" || asked == current:
		return current, nil
	case !KnownEngine(asked):
		return "", &EngineError{Asked: asked}
	case isFinal:
		return "", &EngineError{Has: current, Asked: asked}
	}
	return asked, nil
}

// Target returns the compiler target for an engine.
func Target(engine string) cell.Target {
	if engine == EngineVM {
		return cell.VM
	}
	return cell.Yaegi
}

// compilerFor returns a compiler for the cells of a namespace.
func compilerFor(items Items) (*cell.Compiler, error) {
	engine, err := EngineOf(items)
	if err != nil {
		return nil, err
	}
	return cell.NewCompilerFor(Target(engine)), nil
}
