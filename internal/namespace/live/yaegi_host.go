package live

import (
	"context"
	"errors"
	"fmt"
	"go/types"
	"maps"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/base/process"
	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
)

// This file has the host for yaegi. allPackages lists all its helpers. Then come the conversion of
// yaegi's panics and errors to those of Go, and, from beginRun on, the tracking of a run's
// goroutines and of its end.

// goroutineGrace is the time that goroutines of a cell have to end after the cell has
// returned. process.AfterGrace extends it for goroutines that run or are ready to run.
const goroutineGrace = 100 * time.Millisecond

// interpreterHost provides the compiled functions that interpreted code can call: package farm,
// parts of the standard library, and the helpers that package cell inserts into lowered code, which
// is the source that it has rewritten for yaegi. Interpreted code calls them from any goroutine.
type interpreterHost struct {
	hostPackages
	closeOutput func() // stops the output

	mu         sync.Mutex
	bodyEnded  bool // the last statement of the cell was executed
	bodyLeft   bool // control has left the cell, by a return or a panic
	exitStatus *int // the exit code, if the code called os.Exit or the like
	blocked    int  // goroutines that called an exit function and now wait forever
	running    int  // goroutines that the code started
	// Channels of the current run: stopping closes when the stop begins, stopped when the
	// interpreter has stopped.
	stopping, stopped chan struct{}
	stateChanged      chan struct{} // gets a signal when a goroutine or the cell ends
	panicked          []any         // panic values of goroutines
	cancelRun         func()        // cancels the run

	refused *ns.NotAllowedError // the first operation of the run that yaegi would have got wrong

	table     tagTable               // the names of the types of values in interfaces
	variables func() []reflect.Value // returns the variables of the run
	tracer    tracer                 // names the places of the run

	declared        atomic.Pointer[types.Package] // the declarations of the namespace, or nil
	waitingDeferred atomic.Int64                  // deferred calls of the run that wait for another one to return
}

func newInterpreterHost(opt LoadOptions) *interpreterHost {
	h := &interpreterHost{closeOutput: func() {}, stateChanged: make(chan struct{}, 1)}
	h.table.tags, h.table.instances = map[string]*tag{}, map[string]string{}
	h.hostPackages.init(opt, h.exitNow, func() int { return h.goroutinesLeft() + 1 })
	return h
}

// allPackages returns the members of all packages that the host provides, by import path. The
// package cell.HostPath has the helpers that replace operations which yaegi lacks or gets wrong.
// The keys are the names under which lowered code calls them.
func (h *interpreterHost) allPackages() map[string]map[string]any {
	all := h.packages()
	all[cell.HostPath] = map[string]any{
		// The end of the cell, goroutines and select.
		"End":        h.endBody,
		"EndProgram": h.endProgram,
		"Leave":      h.leaveBody,
		"Go":         h.goFunc,
		"Select":     h.selectCase,
		// The byte offsets and the characters of a string.
		"Starts": runeStarts,
		"Runes":  func(s string) []rune { return []rune(s) },
		// The chain of an error. Inner only passes an error through compiled code as an any.
		"Inner":     func(err error) any { return err },
		"Value":     unwrapValue,
		"Links":     wrappedErrors,
		"SameError": sameError,
		"Unwrap":    errors.Unwrap,
		// Shifts, method values, make and failed assertions, with the panics of Go.
		"ShiftCount": shiftCount,
		"Bind":       bindMethod,
		"CheckMake":  checkMake,
		"Conversion": func(text string) error { return conversionError(text) },
		"Missing": func(v any, to, method string) error {
			return conversionError(fmt.Sprintf("%T is not %s: missing method %s", untagged(v), to, method))
		},
		// Built-in functions, and access through pointers. Words marks an operand of print as an
		// interface. Err makes its operand an error that compiled code recognizes.
		"Recover": h.recovered,
		"Err":     func(e error) error { return e },
		"Print":   func(args ...any) { printBuiltin(h.stderr, "", args) },
		"Println": func(args ...any) { printBuiltin(h.stderr, " ", args) },
		"Words":   func(v any) interfaceWords { return interfaceWords{v} },
		"Load":    func(p any) any { return reflect.ValueOf(p).Elem().Interface() },
		"Store":   func(p, v any) { reflect.ValueOf(p).Elem().Set(reflect.ValueOf(v)) },
		"Zero":    func(p any) { reflect.ValueOf(p).Elem().SetZero() },
		"Clear":   func(v any) { reflect.ValueOf(v).Clear() },

		// Comparisons, deferred calls, and the operands of the packages fmt and json.
		"Equal":          h.equalInterfaces,
		"Operands":       h.operands,
		"RefuseNil":      h.refuseNil,
		"HoldNil":        holdNil,
		"CheckDeferred":  h.checkDeferred,
		"CheckRecovered": h.checkRecovered,
		"ExpectDeferred": func() { h.waitingDeferred.Add(1) },
		"RanDeferred":    func() { h.waitingDeferred.Add(-1) },
		"Printed":        h.fmtOperand,
		"Encoded":        h.marshalOperand,
		"Decoded":        h.unmarshalTarget,
		"Opened":         withBoxesOpened,
		"OperandsFor":    h.operandsFor,
		"OperandFor":     h.operandFor,
		"Unspaced":       textIfWrappedString,
		"SameBoxes":      h.equalEmptyInterfaces,
		// NilPanic is the value of panic(nil), and PanicNil panics for a nil pointer.
		"NilPanic": func() error { return new(runtime.PanicNilError) },
		"PanicNil": func() { panic(errNilPointer) },
	}
	maps.Copy(all[cell.HostPath], h.tagFunctions())
	maps.Copy(all[cell.HostPath], h.doubtFunctions())
	return all
}

// runtimeError is a run-time error of interpreted code. Compiled Go code gets a
// runtime.Error.
type runtimeError string

func (e runtimeError) Error() string { return "runtime error: " + string(e) }

// RuntimeError implements runtime.Error.
func (runtimeError) RuntimeError() {}

const errNilPointer = runtimeError("invalid memory address or nil pointer dereference")

const conversionPrefix = "interface conversion: "

// conversionError is the run-time error of a failed type assertion.
type conversionError string

func (e conversionError) Error() string { return conversionPrefix + string(e) }

// RuntimeError implements runtime.Error.
func (conversionError) RuntimeError() {}

// goPanicValue converts a panic value of the interpreter into the value that compiled Go
// would panic with. The interpreter reports run-time errors as strings and as errors of
// package reflect.
func goPanicValue(v any) any {
	switch x := v.(type) {
	case string:
		return runtimeErrorFor(x)
	case reflect.Value: // a panic that passed through a deferred call
		if x.IsValid() && x.CanInterface() {
			return goPanicValue(x.Interface())
		}
	case *reflect.ValueError:
		return errNilPointer
	case runtime.Error:
		if strings.Contains(x.Error(), "allocation size out of range") {
			return runtimeError("makeslice: len out of range")
		}
	case error:
		// The error text of a failed assertion begins with its position.
		if _, text, ok := strings.Cut(x.Error(), ": "+conversionPrefix); ok && strings.HasSuffix(fmt.Sprintf("%T", v), "interp.cfgError") {
			return conversionError(text)
		}
	}
	return v
}

// runtimeErrorFor returns the run-time error that matches a panic text of package reflect,
// or the text itself if none matches.
func runtimeErrorFor(text string) any {
	if !isPanicOfReflect(text) {
		return text
	}
	for _, t := range []struct{ ofReflect, ofGo string }{
		{"slice index out of bounds", "slice bounds out of range"},
		{"string slice index out of bounds", "slice bounds out of range"},
		{"index out of range", "index out of range"},
		{"MakeSlice: negative len", "makeslice: len out of range"},
		{"MakeSlice: negative cap", "makeslice: cap out of range"},
		{"MakeChan: negative buffer size", "makechan: size out of range"},
		{"slice overflow", "growslice: len out of range"},
		{"cannot convert slice with length", strings.TrimPrefix(text, "reflect: ")},
		{"Call using zero Value argument", string(errNilPointer)},
		{"returned zero Value", string(errNilPointer)},
		{"Method on nil interface value", string(errNilPointer)},
		{"call of nil function", string(errNilPointer)},
		{"MakeSlice: len > cap", "makeslice: cap out of range"},
	} {
		if strings.Contains(text, t.ofReflect) {
			return runtimeError(t.ofGo)
		}
	}
	return text
}

// unwrapError returns err without the wrapper that the interpreter adds.
func unwrapError(err error) any {
	if err == nil {
		return nil
	}
	return unwrapValue(err)
}

// wrappedErrors returns the errors that a compiled error wraps.
func wrappedErrors(err any) (out []any) {
	switch x := err.(type) {
	case interface{ Unwrap() error }:
		out = append(out, x.Unwrap())
	case interface{ Unwrap() []error }:
		for _, e := range x.Unwrap() {
			out = append(out, e)
		}
	}
	return out
}

// sameError reports whether err, an error of the interpreter, equals target or has a method
// Is that accepts it.
func sameError(err any, target error) bool {
	// An error of a declared type is in a wrapper, whose label has the name of the type and the
	// whole value. Yaegi itself keeps only one field of a struct there.
	first, isLabelled := labelOf(err)
	if second, ok := labelOf(target); isLabelled && ok {
		return first.name == second.name && reflect.ValueOf(first.value).Comparable() && first.value == second.value
	}
	err = unwrapValue(err)
	if want := unwrapError(target); reflect.TypeOf(want).Comparable() && reflect.TypeOf(err).Comparable() && err == want {
		return true
	}
	x, ok := err.(interface{ Is(error) bool })
	return ok && x.Is(target)
}

// unwrapValue returns the value inside the wrapper that the interpreter adds for compiled
// code.
func unwrapValue(x any) any {
	if l, ok := labelOf(x); ok {
		return l.yaegiValue
	}
	v := reflect.ValueOf(x)
	if v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	if v.Kind() == reflect.Struct {
		// A wrapper has its value in this field.
		if f := v.FieldByName("IValue"); f.IsValid() && f.CanInterface() {
			return f.Interface()
		}
	}
	return x
}

// beginRun prepares the host for a run. The host calls cancelRun after a panic in a goroutine,
// because other goroutines may wait for that goroutine forever.
func (h *interpreterHost) beginRun(t *ns.TaskInfo, s *submissions, cancelRun func()) {
	h.hostPackages.beginRun(t, s)
	h.stopping, h.stopped = make(chan struct{}), make(chan struct{})
	h.mu.Lock()
	defer h.mu.Unlock()
	h.bodyEnded, h.bodyLeft = false, false
	h.running, h.blocked = 0, 0
	h.exitStatus, h.panicked, h.refused = nil, nil, nil
	h.cancelRun = cancelRun
	h.waitingDeferred.Store(0)
	h.table.beginRun()
}

// endBody records that the cell has executed its last statement.
func (h *interpreterHost) endBody() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.bodyEnded = true
}

// endProgram ends a program (package main). Its goroutines end with main, as in Go.
func (h *interpreterHost) endProgram() {
	h.mu.Lock()
	h.bodyEnded = true
	mustStopGoroutines := h.running > 0 && len(h.panicked) == 0
	h.mu.Unlock()
	if mustStopGoroutines {
		h.exitNow(0)
	}
}

// stopWith makes the end of a context wake the goroutines that block in selectCase. The caller must
// call the resulting function after the interpreter has returned. Only then do these goroutines
// continue.
func (h *interpreterHost) stopWith(ctx context.Context) (afterRun func()) {
	stopping, stopped := h.stopping, h.stopped
	stop := sync.OnceFunc(func() { close(stopping) })
	unregister := context.AfterFunc(ctx, stop)
	return func() {
		unregister()
		// A context closes its channel before it calls its functions, so unregister can prevent a
		// call of stop that is due.
		if ctx.Err() != nil {
			stop()
			close(stopped)
		}
	}
}

// selectCase executes a select statement. Each case has three operands:
//
//	case ch <- v:        ch, &v, true
//	case v, ok = <-ch:   ch, &v, &ok
//
// blocks is false if the statement has a default case. selectCase returns the index of the selected
// case, or -1 for the default case. If the run is stopped, it waits until the interpreter has
// stopped and returns -1.
func (h *interpreterHost) selectCase(blocks bool, operands ...any) int {
	const operandsPerCase = 3
	cases := make([]reflect.SelectCase, 0, len(operands)/operandsPerCase+1)
	for i := 0; i < len(operands); i += operandsPerCase {
		c := reflect.SelectCase{Dir: reflect.SelectRecv}
		if ch := reflect.ValueOf(operands[i]); ch.IsValid() {
			c.Chan = ch
		}
		// The third operand of a receive is a pointer, and so never equals true.
		if isSend := operands[i+2] == true; isSend {
			c.Dir = reflect.SelectSend
			if c.Chan.IsValid() {
				c.Send = reflect.ValueOf(operands[i+1]).Elem()
			}
		}
		cases = append(cases, c)
	}
	if blocks {
		cases = append(cases, reflect.SelectCase{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(h.stopping)})
	} else {
		cases = append(cases, reflect.SelectCase{Dir: reflect.SelectDefault})
	}
	i, v, ok := reflect.Select(cases)
	if i == len(cases)-1 { // the added case: the default, or the stop of the run
		if blocks {
			<-h.stopped
		}
		return -1
	}
	if cases[i].Dir == reflect.SelectRecv {
		reflect.ValueOf(operands[i*operandsPerCase+1]).Elem().Set(v)
		reflect.ValueOf(operands[i*operandsPerCase+2]).Elem().SetBool(ok)
	}
	return i
}

// leaveBody is called when the cell returns or panics.
func (h *interpreterHost) leaveBody() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.bodyLeft = true
	h.wake()
}

// exitNow ends the run and never returns. Its goroutine blocks forever and runs no deferred
// functions, so the engine instance must not be used again.
func (h *interpreterHost) exitNow(code int) {
	h.mu.Lock()
	if h.exitStatus == nil {
		h.exitStatus = &code
		h.closeOutput()
		h.cancelRun()
	}
	h.blocked++
	h.wake()
	h.mu.Unlock()
	select {}
}

// goFunc starts a goroutine and counts it. Because goFunc is compiled code, the count is
// correct even if the interpreter fails.
func (h *interpreterHost) goFunc(f func()) {
	h.mu.Lock()
	h.running++
	h.mu.Unlock()
	go func() {
		defer h.goroutineEnded()
		f()
	}()
}

// goroutineEnded must be deferred in each goroutine. It records the goroutine's panic, if any,
// which cancels the run.
func (h *interpreterHost) goroutineEnded() {
	r := recover()
	h.recordUncaught(r)
	h.mu.Lock()
	defer h.mu.Unlock()
	if r != nil {
		h.panicked = append(h.panicked, r)
		h.cancelRun()
	}
	h.running--
	h.wake()
}

// wake wakes the function that waits for goroutines. The caller must hold mu.
func (h *interpreterHost) wake() {
	select {
	case h.stateChanged <- struct{}{}:
	default:
	}
}

// goroutinePanic returns the error of the first panic in a goroutine, or nil.
func (h *interpreterHost) goroutinePanic() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.panicked) == 0 {
		return nil
	}
	return &ns.PanicError{Value: panicText(h.panicked[0]), Stack: []string{"in a goroutine of the cell"}}
}

// goroutinesLeft returns the number of goroutines of the run that have not ended.
func (h *interpreterHost) goroutinesLeft() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.running
}

// exitCode returns the exit code if the code called an exit function.
func (h *interpreterHost) exitCode() (code int, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.exitStatus == nil {
		return 0, false
	}
	return *h.exitStatus, true
}

// checkFinished returns an error if a run that returned did not succeed: a goroutine
// panicked or is still running, or the cell did not reach its end.
func (h *interpreterHost) checkFinished() error {
	h.mu.Lock()
	ended := h.bodyEnded
	h.mu.Unlock()
	if err := h.goroutinePanic(); err != nil {
		return err
	}
	if !ended {
		return &ns.ExitError{}
	}
	return h.waitGoroutines(func() int { return h.running })
}

// waitExit waits until all code has stopped after exitNow.
func (h *interpreterHost) waitExit() error {
	return h.waitGoroutines(func() int {
		n := h.running - h.blocked
		if !h.bodyLeft { // the main goroutine of the cell is not in h.running
			n++
		}
		return n
	})
}

// waitGoroutines waits until count returns 0, at most for goroutineGrace. It calls count with mu
// held. A panic in a goroutine ends the wait at once.
func (h *interpreterHost) waitGoroutines(count func() int) error {
	var graceOver chan struct{}
	timedOut := false
	for {
		h.mu.Lock()
		remaining := count()
		h.mu.Unlock()
		if err := h.goroutinePanic(); err != nil {
			return err
		}
		switch {
		case remaining == 0:
			return nil
		case timedOut:
			return &ns.GoroutineError{Count: remaining}
		case graceOver == nil: // start the timer only if there is something to wait for
			graceOver = make(chan struct{})
			stopTimer := process.AfterGrace(goroutineGrace, func() { close(graceOver) })
			defer stopTimer()
		}
		select {
		case <-h.stateChanged:
		case <-graceOver:
			timedOut = true
		}
	}
}
