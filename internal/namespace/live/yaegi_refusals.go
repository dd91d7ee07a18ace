package live

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"

	ns "farm/internal/namespace"
	"farm/internal/value/codec"
)

// Yaegi gets some operations wrong for certain values only. Lowered code reports them to the host,
// which refuses the cell while it runs. The refusal stands even if the cell recovers from its
// panic.

const (
	whatCompared = "comparing values of the namespace's types in error or another standard interface"
	whyCompared  = "the engine yaegi cannot tell whether they are equal: use errors.Is, or compare the values inside"
	whySkipped   = "the engine yaegi would skip the remaining deferred calls"
)

// unknownPosition is the position of a refusal that concerns the whole cell.
const unknownPosition = "1:1"

// recordRefusal records the first refusal of a run.
func (h *interpreterHost) recordRefusal(what, why string) {
	h.keepFirstRefusal(&ns.NotAllowedError{What: what, Why: why, Pos: unknownPosition})
}

func (h *interpreterHost) keepFirstRefusal(refusal *ns.NotAllowedError) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.refused == nil {
		h.refused = refusal
	}
}

// refuse records a refusal and panics.
func (h *interpreterHost) refuse(what, why string) {
	h.recordRefusal(what, why)
	panic(what)
}

// refusalOr returns the refusal of the run, or err if there is none. If the refusal has no position
// and err is a panic, the position comes from the panic's trace.
func (h *interpreterHost) refusalOr(err error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.refused == nil {
		return err
	}
	if e, ok := errors.AsType[*ns.PanicError](err); ok && h.refused.Pos == unknownPosition {
		for _, at := range e.Stack {
			if line, inCell := strings.CutPrefix(at, "cell:"); inCell {
				h.refused.Pos = line + ":1"
				break
			}
		}
	}
	return h.refused
}

// checkRecovered follows a deferred function value that calls recover, which has no effect there in
// yaegi. It refuses the cell if a panic is still going on. v is the value of that panic, or nil.
func (h *interpreterHost) checkRecovered(v any) {
	if v != nil {
		h.refuse("recover in a function value", "the engine yaegi does not stop the panic there: write the function literal in the defer statement")
	}
}

// refuseNil refuses a nil function of a type of the namespace that is assigned to a standard
// interface.
func (h *interpreterHost) refuseNil(typ, iface string) {
	h.refuse(fmt.Sprintf("a nil %s as a value of type %s", typ, iface),
		"in Go that value is not nil, but the engine yaegi would make it nil: test for nil before the assignment")
}

// refuseMissedAssertion refuses a failed assertion to an interface of the namespace if a value of
// compiled code has its methods. The list methods has two texts for each method: its name and its
// type.
func (h *interpreterHost) refuseMissedAssertion(v any, iface string, methods ...string) {
	content, name := h.content(v)
	// name is set for a type of the namespace. Only a named type of compiled code matters here.
	if name != "" || content == nil || !isCompiled(content) {
		return
	}
	for pair := range slices.Chunk(methods, 2) {
		methodName, signature := pair[0], pair[1]
		if m := reflect.ValueOf(content).MethodByName(methodName); !m.IsValid() || m.Type().String() != signature {
			return
		}
	}
	h.refuse(fmt.Sprintf("an assertion of a %T to %s", content, iface),
		"the engine yaegi does not see its methods: assert to its type or to a standard interface, or use --engine vm")
}

// checkDeferred refuses the panic of a deferred call that other deferred calls follow. v is nil if
// there is no panic.
func (h *interpreterHost) checkDeferred(v any) {
	if v != nil {
		h.recordPanic(v)
		h.refuse(fmt.Sprintf("a panic in a deferred call (%s)", panicText(v)), whySkipped)
	}
}

// recordSkippedDeferred records a refusal if all code of a run has ended, but some deferred calls
// have not run.
func (h *interpreterHost) recordSkippedDeferred() {
	if h.goroutinesLeft() == 0 && h.waitingDeferred.Load() > 0 {
		h.recordRefusal("a panic in a deferred call", whySkipped)
	}
}

// equalInterfaces compares the values of two standard interfaces. A wrapper of yaegi has no type
// and only a part of a struct, so two wrappers can only be proved to differ. If they may be equal,
// the cell is refused.
func (h *interpreterHost) equalInterfaces(a, b any) bool {
	if !isWrapped(a) || !isWrapped(b) {
		return a == b
	}
	x, y := reflect.ValueOf(unwrapValue(a)), reflect.ValueOf(unwrapValue(b))
	if !x.Comparable() || !y.Comparable() || x.Equal(y) {
		h.refuse(whatCompared, whyCompared)
	}
	return false
}

func isWrapped(v any) bool { return v != nil && codec.IsWrapper(reflect.TypeOf(v)) }

// recovered converts the result of yaegi's recover to the value that Go would return.
func (h *interpreterHost) recovered(v any) any {
	h.recordPanic(v)
	return goPanicValue(v)
}

// recordPanic records a refusal if a panic is a fault of yaegi, or comes from a switch, a map or a
// struct that has compared its wrappers. Only the text of the run-time error names the type.
func (h *interpreterHost) recordPanic(v any) {
	if text, ok := faultText(v); ok {
		h.keepFirstRefusal(faultRefusal(text))
	}
	e, ok := goPanicValue(v).(runtime.Error)
	if !ok {
		return
	}
	text := e.Error()
	compared := strings.Contains(text, "uncomparable type") || strings.Contains(text, "unhashable type")
	// The names of yaegi's wrappers begin with "_", as in stdlib._fmt_Stringer.
	ofWrapper := strings.Contains(text, " interp._") || strings.Contains(text, " stdlib._")
	if compared && ofWrapper {
		h.recordRefusal(whatCompared, whyCompared)
	}
}
