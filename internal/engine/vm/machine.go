package vm

import (
	"errors"
	"fmt"
	"go/token"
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
	Registers int   // greatest number of registers of each kind in one goroutine, counted without optimisations
	Callbacks int   // greatest depth of calls from native code into the VM in one goroutine
	Memory    int64 // greatest size of one allocation, in bytes
}

// withDefaults replaces zero fields by their defaults.
func (l MachineLimits) withDefaults() MachineLimits {
	setDefault := func(field *int, defaultValue int) {
		if *field == 0 {
			*field = defaultValue
		}
	}
	setDefault(&l.Frames, 4<<20)
	setDefault(&l.Registers, 32<<20)
	setDefault(&l.Callbacks, 10_000)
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
// first calls it. The program can call native code, which is compiled into the farm binary, and
// native code can call it back. run.go has the methods that start and stop the program.
type Machine struct {
	options MachineOptions
	limits  MachineLimits
	symbols Symbols
	prog    *ssa.Program
	types   typeTable

	compileMu sync.Mutex  // one compilation at a time, because it reorders ssa code that others read
	minMode   compileMode // tests raise it to turn optimisations off

	mu        sync.Mutex // guards the two maps
	funcCodes map[*ssa.Function]*funcCode
	globals   map[*ssa.Global]rtype.Pointer

	currentRun      atomic.Pointer[run] // the latest run; calls from native code belong to it
	watchedDone     <-chan struct{}     // Done channel of the context of Watch; nil without one
	activeCallbacks atomic.Int64        // calls from native code that are in progress
	threadPool      sync.Pool           // unused threads
	spareThread     *thread             // an unused thread for a callback that runs alone
	programCounters pcTable             // the invented results of runtime.Caller
	callbackPanics  callbackPanics      // panics that a call from native code may recover
	nativeNames     sync.Map            // rtype.Pointer → string: the names of native functions that are used as values
}

// New returns a machine for a program. The caller must have built all packages of the program.
func New(prog *ssa.Program, opt MachineOptions) (*Machine, error) {
	if err := rtype.Supported(); err != nil {
		return nil, err
	}
	m := &Machine{
		options: opt, limits: opt.Limits.withDefaults(), symbols: opt.Symbols, prog: prog,
		funcCodes: map[*ssa.Function]*funcCode{}, globals: map[*ssa.Global]rtype.Pointer{},
	}
	m.currentRun.Store(&run{})
	m.types.machine, m.types.prog = m, prog
	// A native function gets its entry in nativeNames when the program uses it as a value. But a
	// bufio.Scanner contains ScanLines even if the program never names that function.
	if scanLines := m.symbols.Func("bufio", "ScanLines"); scanLines.IsValid() {
		m.nativeNames.Store(rtype.PointerWord(scanLines), "bufio.ScanLines")
	}
	m.threadPool.New = func() any { return newThread(m, nil) }
	return m, nil
}

// codeOf returns the code of a function, which may not be compiled yet.
func (m *Machine) codeOf(fn *ssa.Function) *funcCode {
	m.mu.Lock()
	defer m.mu.Unlock()
	code := m.funcCodes[fn]
	if code == nil {
		code = &funcCode{machine: m, fn: fn, name: runtimeName(fn), recoverIndex: -1}
		m.funcCodes[fn] = code
	}
	return code
}

// globalAddr returns the address of a package variable. The first call allocates the variable,
// unless it belongs to a native package.
func (m *Machine) globalAddr(global *ssa.Global) rtype.Pointer {
	m.mu.Lock()
	addr := m.globals[global]
	m.mu.Unlock()
	if addr != nil {
		return addr
	}
	if nativeVar := m.symbols.Var(global.Pkg.Pkg.Path(), global.Name()); nativeVar.IsValid() {
		addr = nativeVar.UnsafePointer()
	} else {
		addr = rtype.New(m.typeOf(deref(global.Type())).runtimeType)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if existing := m.globals[global]; existing != nil { // another goroutine was faster
		return existing
	}
	m.globals[global] = addr
	return addr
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
	for _, builder := range m.types.builders {
		builder.Release()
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
