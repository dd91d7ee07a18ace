package vm

import (
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"io"
	"reflect"
	"sync"
	"sync/atomic"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// Symbols finds the exported members of the native packages that a program may import.
type Symbols interface {
	// Type returns an exported type, or nil if the package has no such type or the type is generic.
	Type(pkg, name string) reflect.Type
	// Func returns an exported function, or the zero Value if the package has no such function.
	Func(pkg, name string) reflect.Value
	// Var returns the address of an exported variable, or the zero Value if the package has no such
	// variable. A constant of an unexported type counts as a variable, because nothing else may
	// show that type.
	Var(pkg, name string) reflect.Value
}

// MachineLimits bounds the resources of a program. A zero field selects the default.
type MachineLimits struct {
	Frames    int   // greatest depth of calls in one goroutine
	Registers int   // greatest number of registers of each kind in one goroutine, if nothing were optimised
	Callbacks int   // greatest depth of calls from native code into the VM in one goroutine
	Memory    int64 // greatest size of one allocation, in bytes
}

// withDefaults replaces zero fields by their defaults.
func (l MachineLimits) withDefaults() MachineLimits {
	set := func(v *int, d int) {
		if *v == 0 {
			*v = d
		}
	}
	set(&l.Frames, 4<<20)
	set(&l.Registers, 32<<20)
	set(&l.Callbacks, 10_000)
	if l.Memory == 0 {
		l.Memory = 1 << 36
	}
	return l
}

// MachineOptions configures a Machine.
type MachineOptions struct {
	Stdout, Stderr io.Writer
	Symbols        Symbols
	Fset           *token.FileSet // resolves the positions in errors
	Limits         MachineLimits
}

// Machine is a virtual machine that runs one program. It compiles each function when the program
// first calls it.
type Machine struct {
	options MachineOptions
	limits  MachineLimits
	symbols Symbols
	prog    *ssa.Program
	types   typeTable

	compileMu sync.Mutex  // the compiler reorders the ssa form of a function, and reads other functions
	leastMode compileMode // tests turn optimisations off with it

	mu        sync.Mutex
	funcCodes map[*ssa.Function]*funcCode
	globals   map[*ssa.Global]rtype.Pointer

	currentRun      atomic.Pointer[run] // the latest run; calls from native code belong to it
	watched         <-chan struct{}     // identifies the context of Watch; nil without one
	callbacks       atomic.Int64        // calls from native code that are in progress
	threads         sync.Pool           // unused threads
	spareThread     *thread             // an unused thread for a callback that runs alone
	programCounters pcTable
	callbackPanics  callbackPanics
	nativeNames     sync.Map // rtype.Pointer → string: the names of native functions that are used as values
}

// New returns a machine for a program. The caller must have built all packages of the program.
func New(prog *ssa.Program, opt MachineOptions) (*Machine, error) {
	if err := rtype.Supported(); err != nil {
		return nil, err
	}
	m := &Machine{options: opt, limits: opt.Limits.withDefaults(), symbols: opt.Symbols, prog: prog, funcCodes: map[*ssa.Function]*funcCode{}, globals: map[*ssa.Global]rtype.Pointer{}}
	m.currentRun.Store(&run{})
	m.types.machine, m.types.prog = m, prog
	if v := m.symbols.Func("bufio", "ScanLines"); v.IsValid() { // package bufio itself stores this function in values
		m.nativeNames.Store(rtype.PointerWord(v), "bufio.ScanLines")
	}
	m.threads.New = func() any { return newThread(m, nil) }
	return m, nil
}

// codeOf returns the code of a function, which may not be compiled yet.
func (m *Machine) codeOf(fn *ssa.Function) *funcCode {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.funcCodes[fn]
	if c == nil {
		c = &funcCode{machine: m, fn: fn, name: runtimeName(fn), recoverIndex: -1}
		m.funcCodes[fn] = c
	}
	return c
}

// globalAddr returns the address of a package variable. The first call allocates the variable.
func (m *Machine) globalAddr(g *ssa.Global) rtype.Pointer {
	m.mu.Lock()
	p := m.globals[g]
	m.mu.Unlock()
	if p != nil {
		return p
	}
	if v := m.symbols.Var(g.Pkg.Pkg.Path(), g.Name()); v.IsValid() {
		p = v.UnsafePointer()
	} else {
		p = rtype.New(m.typeOf(g.Type().Underlying().(*types.Pointer).Elem()).runtimeType)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if q := m.globals[g]; q != nil { // another goroutine was faster
		return q
	}
	m.globals[g] = p
	return p
}

// FreeMethodEntries returns the number of method entries that this process can still assign to new
// types. A method entry is a stub of machine code through which native code calls a method of the
// program, and the binary has a fixed number of them. Each method of a type needs up to three.
func FreeMethodEntries() int { return rtype.FreeMethodEntries() }

// Close releases the method entries of the machine's types. When Close is called, no code of the
// program may be running, and nobody may use values of its types afterwards.
func (m *Machine) Close() {
	m.types.mu.Lock()
	defer m.types.mu.Unlock()
	for _, f := range m.types.builders {
		f.Release()
	}
	m.types.builders = nil
}

// stopPanic is the panic value that ends a thread when its run has been stopped. The program can
// neither recover nor see it.
type stopPanic struct{}

// errExitZero is the error of a run whose program has called os.Exit(0).
var errExitZero = errors.New("exit 0")

// ExitError is returned if the program calls os.Exit with a code other than 0.
type ExitError struct{ Code int }

func (e *ExitError) Error() string { return fmt.Sprintf("exit status %d", e.Code) }

// LoadError is returned if the VM cannot run a piece of code.
type LoadError struct {
	Msg     string
	Pos     string // position of the code, or "" if it is unknown
	Refused bool   // whether the code uses a feature that the VM refuses on purpose
}

func (e *LoadError) Error() string {
	if e.Pos == "" {
		return e.Msg
	}
	return e.Pos + ": " + e.Msg
}

// ResourceError is returned if the program exceeds one of its MachineLimits.
type ResourceError struct {
	What  string
	Limit int64
	Stack []string // calls as in PanicError; nil if the program did not make the call itself
}

// StackOverflow is the value of ResourceError.What if the program exceeds MachineLimits.Frames or
// MachineLimits.Registers.
const StackOverflow = "stack overflow"

func (e *ResourceError) Error() string { return fmt.Sprintf("%s: limit %d", e.What, e.Limit) }

// PanicError is returned if a goroutine of the program panics.
type PanicError struct {
	Value any
	Text  string   // text of Value; it is made at the time of the panic, because the methods of Value cannot run later
	Stack []string // calls, innermost first, as "function at file:line:column"
}

func (e *PanicError) Error() string { return "panic: " + e.Text }

// newPanicError returns the error for a panic. It must be called while methods of the program can
// still run, because it formats the value.
func newPanicError(v any, stack []string) *PanicError {
	return &PanicError{Value: v, Text: panicText(v), Stack: stack}
}

// panicText formats a panic value. It also handles a method of the value that panics.
func panicText(v any) (text string) {
	defer func() {
		if r := recover(); r != nil {
			text = fmt.Sprintf("a %T whose text cannot be determined, because its method panics", v)
		}
	}()
	if err, ok := v.(error); ok {
		return err.Error()
	}
	return fmt.Sprint(v)
}
