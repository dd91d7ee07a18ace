package value

import "unsafe"

// programEngine is the Engine of a compiled program. Its values are plain Go values, so it boxes none.
type programEngine interface {
	Engine
	// checkPointer returns the reason to refuse a pointer in a variable, or "". elem is the type of its target.
	checkPointer(variable string, elem *plan, q unsafe.Pointer) (reason string)
	// declareHeld declares the types of decoded values in interfaces, and reports whether Encode would use the same types.
	declareHeld(held []*plan) bool
	// warn notes a suspicion that a stored value could behave differently in another process.
	warn(text string)
}
