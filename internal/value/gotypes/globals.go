package gotypes

import (
	"reflect"
	"runtime"
	"time"
	"unsafe"

	"farm/internal/value/codec"
)

// This file recognises pointers from a Receiver to the package-level data of its program. Another
// process would decode such a pointer as a copy, so comparisons such as errors.Is would depend on
// the process. The codec calls CheckPointer for each pointer that it encodes. RefuseGlobal and
// WatchGlobal register the variables of the program beforehand.

// maxExecutable is the greatest distance between two addresses in the data of an executable, in
// bytes.
const maxExecutable = 1 << 31

// inExecutable exists only for its address, which is in the data of the executable.
var inExecutable byte

// globalNames has the names of package-level variables by the pointers that they hold.
type globalNames map[unsafe.Pointer]string

// RefuseGlobal makes the codec refuse the pointer that a package-level variable holds.
func (r *Receiver) RefuseGlobal(name string, pointer reflect.Value) {
	r.types.refusedGlobals[pointer.UnsafePointer()] = name
}

// maxVisitedValues limits the values that WatchGlobal and sharingCheck visit in one variable, so
// that they stay cheap.
const maxVisitedValues = 2000

// WatchGlobal makes the codec warn of the pointers in a package-level variable. If the variable has
// a time zone, decoded times in that zone get the same *time.Location. If deep is set, WatchGlobal
// follows pointers, and nothing may change their targets during the call.
func (r *Receiver) WatchGlobal(name string, variable reflect.Value, deep bool) {
	// Search breadth first. add reports whether the queue has space for further values.
	queue := []reflect.Value{variable}
	add := func(v reflect.Value) bool {
		if len(queue) < maxVisitedValues && v.IsValid() {
			queue = append(queue, v)
		}
		return len(queue) < maxVisitedValues
	}
	for i := 0; i < len(queue); i++ {
		v := queue[i]
		if v.Kind() != reflect.Pointer {
			eachComponent(v, add)
		} else if r.types.watchPointer(name, v) && deep {
			add(v.Elem())
		}
	}
}

// eachComponent passes the values inside a value to yield, until that returns false.
func eachComponent(v reflect.Value, yield func(reflect.Value) bool) {
	switch v.Kind() {
	case reflect.Interface:
		yield(v.Elem())
	case reflect.Struct:
		if codec.IsStdPackage(v.Type().PkgPath()) { // its pointers are private, and the runtime can change them
			return
		}
		for _, f := range v.Fields() {
			yield(f)
		}
	case reflect.Slice, reflect.Array, reflect.Map:
		// Basic elements have no pointers.
		if k := codec.ReflectKinds[v.Type().Elem().Kind()]; isBasicKind(k) {
			return
		}
		for _, element := range v.Seq2() {
			if !yield(element) {
				return
			}
		}
	}
}

// watchPointer records a pointer of a package-level variable, and reports whether it is new.
func (t *programTypes) watchPointer(name string, pointer reflect.Value) bool {
	addr := pointer.UnsafePointer()
	if addr == nil || t.watchedGlobals[addr] != "" {
		return false
	}
	t.watchedGlobals[addr] = name
	if pointer.Type() == reflect.TypeFor[*time.Location]() {
		codec.AdoptZone((*time.Location)(addr))
	}
	return true
}

// CheckPointer implements codec.ProgramEngine.
func (t *programTypes) CheckPointer(variable string, elem *codec.Plan, addr unsafe.Pointer) (reason string) {
	reason = t.refusedGlobals.refusalReason(elem, addr)
	// Code recognizes an error by its address, so a watched pointer to an error is refused too.
	if reason == "" && t.watchedGlobals[addr] != "" && reflect.PointerTo(elem.Type).Implements(codec.ErrorType) {
		reason = t.watchedGlobals.refusalReason(elem, addr)
	}
	if reason == "" {
		t.checkShared(variable, elem, addr)
	}
	return reason
}

// checkShared warns if a field has a pointer that a package-level variable has too.
func (t *programTypes) checkShared(field string, elem *codec.Plan, addr unsafe.Pointer) {
	name := t.watchedGlobals[addr]
	if name == "" || elem.Kind == codec.Opaque {
		return
	}
	t.Warn("the field " + field + " shares a *" + elem.Type.String() + " with the package-level variable " + name +
		", so another process gets a copy of it")
}

// refusalReason returns the reason to refuse a pointer to a value of the given type, or "".
func (g globalNames) refusalReason(elem *codec.Plan, addr unsafe.Pointer) string {
	const harm = ", which another process would replace with a copy"
	switch name := g[addr]; {
	case elem.Kind == codec.Opaque: // such as a regexp.Regexp, whose copy is as good
		return ""
	case name != "":
		return "the pointer in the package-level variable " + name + harm
	case isStatic(addr):
		return "a pointer to a package-level " + elem.Type.String() + harm
	}
	return ""
}

// isStatic reports whether the linker has allocated the memory at addr.
func isStatic(addr unsafe.Pointer) bool {
	address, known := uintptr(addr), uintptr(unsafe.Pointer(&inExecutable))
	if distance := max(address, known) - min(address, known); distance > maxExecutable {
		return false
	}
	// The heap can be that near too. For memory that the runtime never frees, AddCleanup returns
	// the zero Cleanup.
	cleanup := runtime.AddCleanup((*byte)(addr), func(int) {}, 0)
	cleanup.Stop()
	return cleanup == runtime.Cleanup{}
}
