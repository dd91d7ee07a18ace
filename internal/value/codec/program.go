package codec

import (
	"go/types"
	"reflect"
	"slices"
	"unsafe"
)

// ProgramEngine is the Engine of a compiled program. Its values are plain Go values, so it boxes
// none.
type ProgramEngine interface {
	Engine
	// CheckPointer returns the reason to refuse a pointer in a variable, or "". elem is the type of
	// its target.
	CheckPointer(variable string, elem *Plan, q unsafe.Pointer) (reason string)
	// DeclareHeld declares the types of decoded values in interfaces, and reports whether Encode
	// would use the same types.
	DeclareHeld(held []*Plan) bool
	// Warn records a suspicion that a stored value could behave differently in another process.
	Warn(text string)
}

// WarnOfFirstField warns about a struct that was stored without fields and has some now. The
// references to it no longer share anything.
func WarnOfFirstField(program ProgramEngine, pl *Plan) {
	program.Warn(DeclaredName(pl.ID) + " was stored without fields, so each pointer to it and each slice of it gets its own values: " +
		"if some of them must be equal, such as the keys of a map, set them again")
}

// CompiledType takes the place of a static type in a compiled program.
type CompiledType struct{ Plan *Plan }

// Underlying implements types.Type.
func (t CompiledType) Underlying() types.Type { return t }

func (t CompiledType) String() string { return t.Plan.ID }

// LibraryPlan returns the plan of a type that cells can import. Unlike the plan from PlanOfReflect,
// it can store a recursive type of gonum.
func LibraryPlan(rt reflect.Type) *Plan {
	pl := PlanOfReflect(rt)
	if IsStdPackage(pl.Pkg) {
		return pl
	}
	// PlanOfReflect refuses an unnamed type that it meets again before a name has ended the
	// recursion. If there is such a type, plan again, beginning with the named type behind it.
	plans := pl.SingleTable().Plans
	i := slices.IndexFunc(plans, func(part *Plan) bool { return part.ID == recursiveID })
	if i < 0 || namedWithin(plans[i].Type) == nil {
		return pl
	}
	b := planBuilder{memo: map[planKey]*Plan{}, extended: true}
	b.ofReflect(namedWithin(plans[i].Type))
	pl = b.ofReflect(rt)
	FinishAll(b.memo)
	return pl
}
