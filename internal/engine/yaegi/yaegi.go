// Package yaegi runs cells on the yaegi interpreter. It is not meant for users.
//
// It loads and runs code that package cell has checked and rewritten. It checks nothing itself, so
// it must not get code from elsewhere. Interpreted code can end the process, for example by running
// out of memory or stack, or by concurrent map writes. So run engines in a process that may die.
package yaegi

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"io"
	"io/fs"
	"maps"
	"path"
	"reflect"
	"strconv"
	"strings"

	"github.com/traefik/yaegi/interp"

	celljson "farm/internal/base/text/celljson"
	"farm/internal/engine/typeinfo/packages"
	"farm/internal/engine/yaegi/internal/stdlib"
)

// InterpreterOptions configures an Engine.
type InterpreterOptions struct {
	Stdout, Stderr io.Writer
	// Host contains functions, constants, variables and types that cells can import, by import path
	// and name. Variables are addressable reflect.Values; types are reflect.Values of nil pointers.
	// Host has priority over the packages of the interpreter.
	Host map[string]map[string]any
}

// Engine is one interpreter. Its methods are not safe for concurrent use.
type Engine struct {
	interp *interp.Interpreter
	calls  map[string]*interp.Program // the prepared calls, by the name of the function
	loads  int
	trace  *traceWriter
}

// LoadError reports that the interpreter cannot load some code. The engine cannot be used
// afterwards.
type LoadError struct{ Msg string }

func (e *LoadError) Error() string { return "the engine yaegi cannot load this code: " + e.Msg }

// CellPanicError reports a panic in a cell. Value is the argument of panic.
type CellPanicError struct {
	Value any
	Trace []string // "file:line:col", innermost frame first
}

func (e *CellPanicError) Error() string { return fmt.Sprint("panic: ", e.Value) }

// New returns an engine that has loaded nothing.
func New(opt InterpreterOptions) (*Engine, error) {
	trace := &traceWriter{out: opt.Stderr}
	interpreter := interp.New(interp.Options{
		Stdin: strings.NewReader(""), Stdout: opt.Stdout, Stderr: trace,
		Args: []string{"cell"}, Env: []string{}, GoPath: "/nonexistent",
		SourcecodeFilesystem: emptyFS{},
	})
	if err := interpreter.Use(nativeSymbols(opt)); err != nil {
		return nil, fmt.Errorf("yaegi: %w", err)
	}
	// The interpreter must run something with a context first. Only then does it compile channel
	// operations so that a context can interrupt them.
	if _, err := interpreter.EvalWithContext(context.Background(), "package main"); err != nil {
		return nil, fmt.Errorf("yaegi: %w", err)
	}
	return &Engine{interp: interpreter, calls: map[string]*interp.Program{}, trace: trace}, nil
}

// emptyFS prevents the interpreter from searching for source packages on disk.
type emptyFS struct{}

func (emptyFS) Open(name string) (fs.File, error) {
	return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
}

// printingPackages lists the packages of the host whose variadic functions without results print
// their arguments. These functions see the methods of interpreted types, like fmt.
var printingPackages = map[string]bool{"farm": true, "log": true}

// nativeSymbols returns the compiled Go functions, variables and types that cells can use: those of
// the allowed packages and of the host. Functions that print use the engine's standard output.
func nativeSymbols(opt InterpreterOptions) interp.Exports {
	// yaegi expects the key "path/name" for a package. A double slash denotes the same import path,
	// but keeps yaegi from compiling its own generic sources for each interpreter. Checked code
	// contains no generic code.
	exports := interp.Exports{}
	for _, pkg := range packages.Allowed {
		name := path.Base(pkg)
		if pkg == "math/rand/v2" {
			name = "rand"
		}
		if symbols, ok := stdlib.Symbols()[pkg]; ok {
			exports[pkg+"//"+name] = symbols
		}
	}
	exports[celljson.Path+"//json"] = jsonSymbols()
	wrappers := wrapperTypes{}
	for function, interfaces := range stdlib.Interfaces() {
		wrappers[function] = withErrorType(interfaces)
	}
	exports["fmt//fmt"] = fmtSymbols(opt.Stdout, wrappers)
	for pkg, members := range opt.Host {
		exports[pkg+"//"+path.Base(pkg)] = hostSymbols(pkg, members, wrappers)
	}
	// yaegi reads the wrappers from this special entry.
	exports["."] = map[string]reflect.Value{"MapTypes": reflect.ValueOf(wrappers)}
	return exports
}

// wrapperTypes lists for a compiled function the interfaces that it looks for in its arguments.
// yaegi wraps a value of an interpreted type so that it implements one of them; see wrap.go.
type wrapperTypes = map[reflect.Value][]reflect.Type

// fmtSymbols returns package fmt with functions that print to stdout, and adds them to the
// wrappers.
func fmtSymbols(stdout io.Writer, wrappers wrapperTypes) map[string]reflect.Value {
	symbols := map[string]reflect.Value{}
	maps.Copy(symbols, stdlib.Symbols()["fmt"])
	replace := func(name string, original, replacement any) {
		symbols[name] = reflect.ValueOf(replacement)
		wrappers[symbols[name]] = withErrorType(stdlib.Interfaces()[reflect.ValueOf(original)])
	}
	replace("Print", fmt.Print, func(a ...any) (int, error) { return fmt.Fprint(stdout, a...) })
	replace("Printf", fmt.Printf, func(f string, a ...any) (int, error) { return fmt.Fprintf(stdout, f, a...) })
	replace("Println", fmt.Println, func(a ...any) (int, error) { return fmt.Fprintln(stdout, a...) })
	return symbols
}

// hostSymbols returns a package of the host, and adds its printing functions to the wrappers.
func hostSymbols(pkg string, members map[string]any, wrappers wrapperTypes) map[string]reflect.Value {
	standard := stdlib.Symbols()[pkg] // the package that the host replaces, if any
	symbols := map[string]reflect.Value{}
	for name, member := range members {
		value, ok := member.(reflect.Value)
		if !ok {
			value = reflect.ValueOf(member)
		}
		symbols[name] = value
		prints := printingPackages[pkg] && value.Kind() == reflect.Func && value.Type().IsVariadic() && value.Type().NumOut() == 0
		if prints {
			wrappers[value] = withErrorType(stdlib.Interfaces()[reflect.ValueOf(fmt.Print)])
		}
		// The member "_I" is the wrapper that lets interpreted values implement the interface I.
		if wrapper, ok := standard["_"+name]; ok {
			symbols["_"+name] = wrapper
		}
	}
	return symbols
}

// jsonSymbols returns package encoding/json as cells see it.
func jsonSymbols() map[string]reflect.Value {
	symbols := maps.Clone(stdlib.Symbols()[celljson.Path])
	symbols["RawMessage"] = reflect.ValueOf((*celljson.RawMessage)(nil))
	symbols["Encoder"] = reflect.ValueOf((*celljson.Encoder)(nil))
	symbols["NewEncoder"] = reflect.ValueOf(celljson.NewEncoder)
	return symbols
}

// setRuntimeTags replaces the tag of each field in a file by the tag that encoding/json must see at
// run time; see celljson.RuntimeTag.
func setRuntimeTags(f *ast.File) {
	ast.Inspect(f, func(n ast.Node) bool {
		if field, ok := n.(*ast.Field); ok && field.Tag != nil {
			declared, _ := strconv.Unquote(field.Tag.Value) // the parser has checked the literal
			if tag := celljson.RuntimeTag(declared); tag != declared {
				field.Tag.Value = strconv.Quote(tag)
			}
		}
		return true
	})
}

// Load loads the declarations of a source file. Each load needs another name. If Load returns a
// *LoadError, the engine cannot be used any more.
func (e *Engine) Load(name, src string) (err error) {
	e.loads++
	defer func() {
		if r := recover(); r != nil {
			err = &LoadError{Msg: fmt.Sprint(r)}
		}
	}()
	f, err := parser.ParseFile(e.interp.FileSet(), name, src, parser.SkipObjectResolution)
	if err != nil {
		return &LoadError{Msg: err.Error()}
	}
	setRuntimeTags(f)
	program, err := e.interp.CompileAST(f)
	if err != nil {
		return &LoadError{Msg: err.Error()}
	}
	if _, err := e.interp.Execute(program); err != nil {
		return &LoadError{Msg: err.Error()}
	}
	return nil
}

// Loads returns the number of loads. The interpreter keeps everything that it has compiled, so it
// becomes slower with each load.
func (e *Engine) Loads() int { return e.loads }

// Vars returns the loaded variables as addressable values, in a new map.
func (e *Engine) Vars() map[string]reflect.Value { return e.interp.Globals() }

// Prepare compiles a call of a loaded function without parameters and results. Errors have the type
// *LoadError.
func (e *Engine) Prepare(fn string) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = &LoadError{Msg: fmt.Sprint(r)}
		}
	}()
	program, err := e.interp.Compile(fn + "()")
	if err != nil {
		return &LoadError{Msg: err.Error()}
	}
	e.calls[fn] = program
	return nil
}

// Run calls a prepared function. It returns a *CellPanicError if the function panics, and the
// context's error if the context ends first. In that case the code may still be running, for
// example in a blocked native call, so the engine must not be used any more.
func (e *Engine) Run(ctx context.Context, fn string) error {
	e.trace.reset()
	_, err := e.interp.ExecuteWithContext(ctx, e.calls[fn])
	// When the context ends, ExecuteWithContext returns while its goroutine may still write the
	// returned error. So ignore that error.
	if cause := ctx.Err(); cause != nil {
		return cause
	}
	if panicked, ok := errors.AsType[interp.Panic](err); ok {
		v := panicked.Value
		if rv, ok := v.(reflect.Value); ok && rv.IsValid() && rv.CanInterface() {
			v = rv.Interface()
		}
		return &CellPanicError{Value: v, Trace: e.trace.positions()}
	}
	return err
}
