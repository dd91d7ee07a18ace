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
	calls  map[string]*interp.Program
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
	t := &traceWriter{out: opt.Stderr}
	i := interp.New(interp.Options{
		Stdin: strings.NewReader(""), Stdout: opt.Stdout, Stderr: t,
		Args: []string{"cell"}, Env: []string{}, GoPath: "/nonexistent",
		SourcecodeFilesystem: emptyFS{},
	})
	if err := i.Use(nativeSymbols(opt)); err != nil {
		return nil, fmt.Errorf("yaegi: %w", err)
	}
	// The interpreter must run something with a context first. Only then does it compile channel
	// operations so that a context can interrupt them.
	if _, err := i.EvalWithContext(context.Background(), "package main"); err != nil {
		return nil, fmt.Errorf("yaegi: %w", err)
	}
	return &Engine{interp: i, calls: map[string]*interp.Program{}, trace: t}, nil
}

// printingPackages lists the packages of the host whose functions without results print their
// arguments. These functions see the methods of interpreted types, like fmt.
var printingPackages = map[string]bool{"farm": true, "log": true}

// nativeSymbols returns the compiled Go functions, variables and types that cells can use: those of
// the allowed packages and of the host. Functions that print use the engine's standard output.
func nativeSymbols(opt InterpreterOptions) interp.Exports {
	ex := interp.Exports{}
	for _, p := range packages.Allowed {
		base := path.Base(p)
		if p == "math/rand/v2" {
			base = "rand"
		}
		if s, ok := stdlib.Symbols()[p]; ok {
			// The double slash denotes the same import path. It keeps yaegi from compiling its own
			// generic sources for each interpreter; checked code contains no generic code.
			ex[p+"//"+base] = s
		}
	}
	ex[celljson.Path+"//json"] = jsonSymbols()
	// Each entry has the function of package fmt, and its replacement for cells.
	printFuncs := map[string][2]any{
		"Print":   {fmt.Print, func(a ...any) (int, error) { return fmt.Fprint(opt.Stdout, a...) }},
		"Printf":  {fmt.Printf, func(f string, a ...any) (int, error) { return fmt.Fprintf(opt.Stdout, f, a...) }},
		"Println": {fmt.Println, func(a ...any) (int, error) { return fmt.Fprintln(opt.Stdout, a...) }},
	}
	// wrapperTypes lists the interfaces that values of interpreted types implement when they are
	// passed to a function.
	wrapperTypes := map[reflect.Value][]reflect.Type{}
	for k, v := range stdlib.Interfaces() {
		wrapperTypes[k] = withErrorType(v)
	}
	fmtSymbols := map[string]reflect.Value{}
	for n, v := range stdlib.Symbols()["fmt"] {
		fmtSymbols[n] = v
	}
	for n, p := range printFuncs {
		fmtSymbols[n] = reflect.ValueOf(p[1])
		wrapperTypes[fmtSymbols[n]] = withErrorType(stdlib.Interfaces()[reflect.ValueOf(p[0])])
	}
	ex["fmt//fmt"] = fmtSymbols
	for p, members := range opt.Host {
		real := stdlib.Symbols()[p]
		m := map[string]reflect.Value{}
		for n, f := range members {
			v, ok := f.(reflect.Value)
			if !ok {
				v = reflect.ValueOf(f)
			}
			m[n] = v
			if printingPackages[p] && v.Kind() == reflect.Func && v.Type().IsVariadic() && v.Type().NumOut() == 0 {
				wrapperTypes[v] = withErrorType(stdlib.Interfaces()[reflect.ValueOf(fmt.Print)])
			}
			// The member "_I" is the wrapper that lets interpreted values implement the interface
			// I.
			if wrapper, ok := real["_"+n]; ok {
				m["_"+n] = wrapper
			}
		}
		ex[p+"//"+path.Base(p)] = m
	}
	// Yaegi reads wrapperTypes from this special entry.
	ex["."] = map[string]reflect.Value{"MapTypes": reflect.ValueOf(wrapperTypes)}
	return ex
}

// jsonSymbols returns package encoding/json as cells see it.
func jsonSymbols() map[string]reflect.Value {
	symbols := maps.Clone(stdlib.Symbols()[celljson.Path])
	symbols["RawMessage"] = reflect.ValueOf((*celljson.RawMessage)(nil))
	symbols["Encoder"] = reflect.ValueOf((*celljson.Encoder)(nil))
	symbols["NewEncoder"] = reflect.ValueOf(celljson.NewEncoder)
	return symbols
}

// setRuntimeTags gives the fields of all structs in a file the tags of their run-time types.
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
	p, err := e.interp.CompileAST(f)
	if err != nil {
		return &LoadError{Msg: err.Error()}
	}
	if _, err := e.interp.Execute(p); err != nil {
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
	p, err := e.interp.Compile(fn + "()")
	if err != nil {
		return &LoadError{Msg: err.Error()}
	}
	e.calls[fn] = p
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
	if p, ok := errors.AsType[interp.Panic](err); ok {
		v := p.Value
		if rv, ok := v.(reflect.Value); ok && rv.IsValid() && rv.CanInterface() {
			v = rv.Interface()
		}
		return &CellPanicError{Value: v, Trace: e.trace.positions()}
	}
	return err
}
