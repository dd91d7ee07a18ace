package live

import (
	"fmt"
	"reflect"
	"regexp"
	"runtime"
	"strings"

	ns "farm/internal/namespace"
)

// Yaegi can fail on valid code, while it loads the code or with a panic of its own. Each such fault
// becomes a refusal, even if the cell recovers from the panic. Yaegi and package reflect report
// these faults only as texts.

// namedFaults lists the faults whose cause is known, each with a part of its text and a description
// of the code that causes it.
var namedFaults = []struct{ substring, cause string }{
	{"unsafe2.dummy", "this use of a struct that refers to itself"},
	{"reflect.StructOf: duplicate field X", "a struct with two fields such as n and Xn"},
}

// faultRefusal returns the refusal for the text of a fault.
func faultRefusal(text string) *ns.NotAllowedError {
	const cannotRun, advice = "the engine yaegi cannot run it", "use a namespace with --engine vm"
	for _, f := range namedFaults {
		if strings.Contains(text, f.substring) {
			return &ns.NotAllowedError{What: f.cause, Why: cannotRun + ": " + advice, Pos: unknownPosition}
		}
	}
	return &ns.NotAllowedError{What: "this code", Why: cannotRun + ": " + text + "; " + advice, Pos: unknownPosition, Internal: true}
}

// typeMismatch matches the panics of package reflect about types, which checked code cannot cause.
var typeMismatch = regexp.MustCompile(`^reflect\b.*(not assignable to|cannot be converted to|Call(Slice)? (using|with too)|cannot use .* as type|` +
	`created by MakeFunc|StructOf|Field index out of range|using unaddressable value|unexported field| != )`)

// recordUncaught is recordPanic for a panic that ends the run. In addition, it counts each unknown
// panic of package reflect as a fault. recordPanic cannot do so, because some of these panics stand
// for a nil pointer, from which a cell may recover.
func (h *interpreterHost) recordUncaught(v any) {
	h.recordPanic(v)
	if text, ok := goPanicValue(v).(string); ok && isPanicOfReflect(text) {
		h.keepFirstRefusal(faultRefusal(text))
	}
}

func isPanicOfReflect(text string) bool {
	return strings.HasPrefix(text, "reflect: ") || strings.HasPrefix(text, "reflect.")
}

// faultText returns the text of a panic value if it is a fault of yaegi, and not a panic that Go
// has too.
func faultText(v any) (text string, ok bool) {
	switch x := v.(type) {
	case reflect.Value: // a panic that passed through a deferred call
		if x.IsValid() && x.CanInterface() {
			return faultText(x.Interface())
		}
	case string:
		_, isPanicOfGo := runtimeErrorFor(x).(runtime.Error)
		return x, !isPanicOfGo && typeMismatch.MatchString(x)
	case *reflect.ValueError:
		// Go would panic too for a nil pointer, and for sort.Slice of an operand that is no slice.
		isNilPointer := x.Kind == reflect.Invalid
		isFromSortSlice := x.Method == "reflect.Value.Len"
		return x.Error(), strings.HasPrefix(x.Method, "reflect.Value.") && !isNilPointer && !isFromSortSlice
	case *runtime.TypeAssertionError:
		// An assertion to one of yaegi's own types has failed, so the assertion is yaegi's.
		return x.Error(), strings.Contains(x.Error(), "not interp.") || strings.Contains(x.Error(), "not *interp.")
	case error:
		_, isPanicOfGo := goPanicValue(v).(runtime.Error)
		if !isPanicOfGo && strings.HasSuffix(fmt.Sprintf("%T", v), "interp.cfgError") {
			return x.Error(), true
		}
	}
	return "", false
}
