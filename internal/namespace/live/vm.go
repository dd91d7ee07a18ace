package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
	"unsafe"

	celljson "farm/internal/base/text/celljson"
	"farm/internal/engine/cell"
	"farm/internal/engine/typeinfo"
	"farm/internal/engine/typeinfo/packages"
	"farm/internal/engine/vm"
	"farm/internal/engine/vm/gonum"
	"farm/internal/engine/vm/stdlib"
	ns "farm/internal/namespace"
	"farm/internal/value/codec"
	"farm/internal/value/os"
	"farm/internal/work/nsimport"
)

// This file adapts the virtual machine to the interface engine. Its first part creates a machine
// and gives it the packages that cells can import. The second loads and runs units. The third, from
// Unbox on, lets package codec store the types and functions of the machine, and find them again.

// stopGrace is the time that code has to end after it is told to stop.
const stopGrace = time.Second

// vmEngine is an instance of the engine vm.
type vmEngine struct {
	hostPackages
	machine         *vm.Incremental // the virtual machine, which loads a program file by file
	comp            *cell.Compiler
	declared        map[string][]types.Object // the objects that each definition declares
	unitFuncs       map[int]*types.Func       // function of each unit
	loads           int
	lastUnit        int  // number of the unit that was loaded or run last
	lastIsGenerated bool // whether that unit is a generated call
	stuck           bool // code has not stopped when it was told to

	stackBytes int                 // LoadOptions.StackBytes
	onStuck    func(vm.CallResult) // calls LoadOptions.Stuck; nil if that is not set
	env        *cell.Env           // the namespace in which types are looked up

	literals       map[*ast.FuncLit]*cell.Literal // in loaded units
	storedLiterals map[string]*cell.Literal       // literals in values that were encoded since the last call of Codec, by name

	importedNamespaces map[string]*vmEngine    // imported namespaces, by alias
	ownPackages        map[*types.Package]bool // packages of this namespace's loaded units

	// storableTypes is the set of types that Unbox has accepted for good. The codec calls
	// Unbox for each value in an interface, and the checks would be a large part of its work.
	storableTypes sync.Map

	prepareNextCall func() bool // prepares the next call of a batch, and reports whether Run should make it; can be nil
}

func emptyVMEngine(comp *cell.Compiler) *vmEngine {
	return &vmEngine{comp: comp, declared: map[string][]types.Object{}, unitFuncs: map[int]*types.Func{}, literals: map[*ast.FuncLit]*cell.Literal{},
		importedNamespaces: map[string]*vmEngine{}, ownPackages: map[*types.Package]bool{}}
}

// sourceBase is the first position of packages that are compiled from source. Positions of
// cells are smaller.
const sourceBase = 1 << 40

// importer returns the types of all packages. It is slow, so all instances in the process
// share the result.
var importer = sync.OnceValues(func() (*vm.Importer, error) {
	sources, err := stdlib.Sources()
	if err != nil {
		return nil, err
	}
	fset := token.NewFileSet()
	// This empty file reserves the lower positions.
	fset.AddFile("", -1, sourceBase)
	im, err := vm.NewImporter(fset, typeinfo.Export, sources, cell.HostPackages()...)
	if err == nil {
		im.UseLayouts(compiledPackages())
		im.Provide(cell.FarmPackage(im))
		im.AddSource(nsimport.Library, cell.LibraryFiles())
	}
	return im, err
})

// LoadOptions.StackBytes is divided by these numbers to get the vm's limits for calls, registers
// and callbacks.
const (
	frameBytes    = 2 * 64 // calls get half of the stack, and each uses about 64 bytes
	registerBytes = 4 * 8  // each of the two kinds of registers gets a quarter, at 8 bytes each
	// A compiled function that calls back into a cell needs a stack of its own and some
	// stack of the process. This value includes a reserve.
	callbackBytes = 32 << 10
)

// maxOverflowTrace is the number of calls in the trace of a stack overflow. Further calls
// usually repeat the first ones.
const maxOverflowTrace = 10

// newVMEngine creates an instance for units that comp compiles.
func newVMEngine(comp *cell.Compiler, opt LoadOptions) (*vmEngine, error) {
	imp, err := importer()
	if err != nil {
		return nil, err
	}
	m := emptyVMEngine(comp)
	if opt.Stuck != nil {
		m.onStuck = func(e vm.CallResult) { opt.Stuck(exitError(m.TranslateError(e.Err))) }
	}
	exit := func(code int) { panic(&vm.ExitError{Code: code}) }
	m.hostPackages.init(opt, exit, func() int { return m.machine.Goroutines() })
	stack := opt.StackBytes
	m.stackBytes = stack
	m.machine, err = vm.NewIncremental(imp, vm.MachineOptions{
		Stdout: opt.Stdout, Stderr: opt.Stderr, Fset: comp.FileSet(), Symbols: newSymbols(m.packages()),
		Limits: vm.MachineLimits{Registers: stack / registerBytes, Frames: stack / frameBytes, Callbacks: stack / callbackBytes},
	})
	if err != nil {
		return nil, err
	}
	return m, nil
}

// compiledPackages returns the compiled packages that cells can import.
var compiledPackages = sync.OnceValue(func() stdlib.Table {
	all := maps.Clone(stdlib.Std())
	maps.Copy(all, gonum.Packages())
	all[celljson.Path] = cellJSON(all[celljson.Path])
	return all
})

// cellJSON returns package encoding/json as cells see it.
func cellJSON(std stdlib.Package) stdlib.Package {
	replaced := map[string]reflect.Type{"RawMessage": reflect.TypeFor[celljson.RawMessage](), "Encoder": reflect.TypeFor[celljson.Encoder]()}
	return stdlib.Package{
		Type: func(name string) reflect.Type { return cmp.Or(replaced[name], std.Type(name)) },
		Func: func(name string) any {
			if name == "NewEncoder" {
				return celljson.NewEncoder
			}
			return std.Func(name)
		},
		Var: std.Var,
	}
}

// symbols combines the host's packages with the compiled packages.
type symbols struct {
	stdlib.Table
	host map[string]map[string]any
}

func newSymbols(host map[string]map[string]any) symbols {
	return symbols{Table: compiledPackages(), host: host}
}

// Type implements vm.Symbols. A type of the host is given as a nil pointer to that type.
func (s symbols) Type(pkg, name string) reflect.Type {
	if members, ok := s.host[pkg]; ok {
		if t := reflect.TypeOf(members[name]); t != nil && t.Kind() == reflect.Pointer && reflect.ValueOf(members[name]).IsNil() {
			return t.Elem()
		}
		return nil
	}
	return s.Table.Type(pkg, name)
}

// Func implements vm.Symbols.
func (s symbols) Func(pkg, name string) reflect.Value {
	if members, ok := s.host[pkg]; ok {
		if v := reflect.ValueOf(members[name]); v.IsValid() && v.Kind() == reflect.Func {
			return v
		}
		return reflect.Value{}
	}
	return s.Table.Func(pkg, name)
}

// Var implements vm.Symbols. It returns a pointer to the variable. The host gives a variable as an
// addressable reflect.Value, or as a non-nil *os.File, such as os.Stdout.
func (s symbols) Var(pkg, name string) reflect.Value {
	members, ok := s.host[pkg]
	if !ok {
		return s.Table.Var(pkg, name)
	}
	switch m := members[name].(type) {
	case reflect.Value:
		return m.Addr()
	case *os.File:
		if m != nil {
			return reflect.ValueOf(&m)
		}
	}
	return reflect.Value{}
}

// Load implements engine.
func (m *vmEngine) Load(u *cell.Unit, defs []cell.Def) error {
	m.loads++
	m.lastUnit, m.lastIsGenerated = u.Number, u.Generated
	isNew := map[string]bool{}
	for _, def := range defs {
		isNew[def.Key] = true
	}
	var scope []types.Object // what the unit needs from earlier loads
	for _, def := range u.Defs {
		if !isNew[def.Key] {
			scope = append(scope, m.declared[def.Key]...)
		}
	}
	file := m.comp.File(u, defs)
	loaded, err := m.machine.LoadWithViews(file, scope, m.importedMembers(file))
	if err != nil {
		return err
	}
	for _, def := range defs {
		for _, name := range def.Names {
			if obj := loaded.Lookup(name); obj != nil {
				m.declared[def.Key] = append(m.declared[def.Key], obj)
			}
		}
	}
	fn, ok := loaded.Lookup(u.Func).(*types.Func)
	if !ok {
		return bug("no function %s", u.Func)
	}
	m.unitFuncs[u.Number] = fn
	m.ownPackages[fn.Pkg()] = true
	maps.Copy(m.literals, u.Literals)
	return nil
}

// LoadCount implements engine.
func (m *vmEngine) LoadCount() int { return m.loads }

// Broken implements engine.
func (m *vmEngine) Broken() bool { return m.stuck }

// Close implements engine. If code is stuck, the vm must remain, because the code still
// uses it.
func (m *vmEngine) Close() {
	if !m.stuck {
		m.machine.Close()
	}
}

// Vars implements engine.
func (m *vmEngine) Vars(names []string) (map[string]reflect.Value, error) {
	out := map[string]reflect.Value{}
	for _, name := range names {
		for _, obj := range m.declared[name] {
			v, ok := obj.(*types.Var)
			if !ok {
				continue
			}
			value, err := m.machine.Var(v)
			if err != nil { // the process can lack memory for the methods of the type
				return nil, err
			}
			out[name] = value
		}
	}
	return out, nil
}

// Run implements engine.
func (m *vmEngine) Run(ctx context.Context, u *cell.Unit, task *ns.TaskInfo, s *submissions) runStatus {
	m.hostPackages.beginRun(task, s)
	m.lastUnit, m.lastIsGenerated = u.Number, u.Generated
	res := m.machine.Call(ctx, m.machine.Func(m.unitFuncs[u.Number]), vm.CallOptions{Program: u.Program, Grace: goroutineGrace, StopTimeout: stopGrace, OnStuck: m.onStuck, Again: m.prepareNextCall})
	m.stuck = m.stuck || res.Stuck
	err := m.TranslateError(res.Err)
	if err == nil && res.Unfinished > 0 {
		err = &ns.GoroutineError{Count: res.Unfinished}
	}
	return runStatus{err: err, broken: res.Stuck, spent: res.Stuck}
}

// Watch implements engine.
func (m *vmEngine) Watch(ctx context.Context) (stop func()) { return m.machine.Watch(ctx) }

// TranslateError implements engine.
func (m *vmEngine) TranslateError(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, vm.ErrGoexit) {
		return &ns.ExitError{}
	}
	if e, ok := errors.AsType[*vm.ExitError](err); ok {
		if e.Code == 0 {
			return errExited
		}
		return &ns.ExitError{Code: e.Code}
	}
	if e, ok := errors.AsType[*vm.PanicError](err); ok {
		return &ns.PanicError{Value: e.Text, Stack: m.userTrace(e.Stack)}
	}
	if e, ok := errors.AsType[*vm.ResourceError](err); ok {
		limit := &ns.LimitError{What: e.What, Limit: e.Limit, Stack: m.userTrace(e.Stack)}
		if e.What == vm.StackOverflow {
			limit.What += ": nested calls, bytes of stack"
			limit.Limit = int64(m.stackBytes)
			limit.Stack = limit.Stack[:min(len(limit.Stack), maxOverflowTrace)]
		}
		return limit
	}
	if e, ok := errors.AsType[*vm.LoadError](err); ok {
		pos := unknownPosition
		if at := m.tracer().trace([]string{e.Pos}); len(at) > 0 {
			pos = at[0]
		}
		return &ns.NotAllowedError{What: "this code", Why: "the engine vm cannot run it: " + e.Msg, Pos: pos, Internal: !e.Refused}
	}
	return err
}

// userTrace returns the positions of a stack trace that are in user code.
func (m *vmEngine) userTrace(stack []string) []string {
	var positions []string
	for _, frame := range stack {
		if _, pos, ok := strings.Cut(frame, " at "); ok { // the position follows " at "
			positions = append(positions, pos)
		}
	}
	return m.tracer().trace(positions)
}

func (m *vmEngine) tracer() tracer {
	return tracer{unit: m.lastUnit, generated: m.lastIsGenerated, files: m.comp.FileSet(), literals: m.literals}
}

// Codec implements engine.
func (m *vmEngine) Codec(env *cell.Env) codec.Engine {
	m.env, m.storedLiterals = env, map[string]*cell.Literal{}
	return m
}

// Literals implements engine.
func (m *vmEngine) Literals() map[string]*cell.Literal { return m.storedLiterals }

// Aliased implements engine. The vm copies each value that it puts into an interface.
func (m *vmEngine) Aliased() bool { return false }

// ErrorText implements engine.
func (m *vmEngine) ErrorText(ctx context.Context, v reflect.Value) string {
	text, res := m.machine.Text(ctx, v.Interface(), vm.CallOptions{StopTimeout: stopGrace})
	m.stuck = m.stuck || res.Stuck
	if res.Err != nil {
		return "an error whose text is not available: " + res.Err.Error()
	}
	return text
}

// CallCompiled implements engine.
func (m *vmEngine) CallCompiled(ctx context.Context, f func() error) error {
	res := m.machine.Do(ctx, f, vm.CallOptions{StopTimeout: stopGrace})
	m.stuck = m.stuck || res.Stuck
	return m.TranslateError(res.Err)
}

// CompiledSeesMethods implements engine.
func (*vmEngine) CompiledSeesMethods() bool { return true }

// Unbox implements codec.Engine. v is the value in an interface. Unbox returns its static type only
// if the codec could not find that type without the vm, and an error if no decoder could find it.
func (m *vmEngine) Unbox(_ types.Type, v reflect.Value) (types.Type, reflect.Value, error) {
	t := m.machine.StaticType(v.Type())
	if t == nil {
		return nil, v, nil
	}
	if _, ok := m.storableTypes.Load(t); ok {
		return t, v, nil
	}
	needsVM, err := onlyVMFinds(t)
	if err != nil || !needsVM {
		return nil, v, err
	}
	if err := m.checkOwnType(t); err != nil {
		return t, v, err
	}
	if m.checkNames(t) != nil { // not cached, because the verdict can depend on the namespace
		return t, v, m.checkRestorable(t, v.Type())
	}
	m.storableTypes.Store(t, nil)
	return t, v, nil
}

// onlyVMFinds reports whether only a vm instance can find type t again. This is true for
// types that the namespace or gonum declares, and for standard types that package codec does not
// list. It returns an error for types that cannot be found again at all.
func onlyVMFinds(t types.Type) (needsVM bool, err error) {
	// visit merges the results for the components of the type.
	visit := func(ts ...types.Type) {
		for _, t := range ts {
			partNeedsVM, partErr := onlyVMFinds(t)
			needsVM = needsVM || partNeedsVM
			if err == nil {
				err = partErr
			}
		}
	}
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		o := t.Obj()
		if o.Pkg() == nil { // a predeclared type, such as error
			return false, nil
		}
		path := o.Pkg().Path()
		isInInnerScope := o.Parent() != nil && o.Parent() != o.Pkg().Scope()
		if isInInnerScope && path == vm.MainPath && declaredInFunc(o) {
			return true, fmt.Errorf("of type %s, which is declared inside a function", o.Name())
		}
		needsVM = path == vm.MainPath || path == nsimport.Library || packages.IsGonum(path)
		if !needsVM { // a standard type, which package codec may not list
			needsVM = o.Exported() && !codec.FindsType(path, o.Name()) && slices.Contains(packages.Allowed, path)
		}
		for a := range t.TypeArgs().Types() {
			needsVM = true
			visit(a)
		}
	case *types.Pointer:
		visit(t.Elem())
	case *types.Slice:
		visit(t.Elem())
	case *types.Array:
		visit(t.Elem())
	case *types.Map:
		visit(t.Key(), t.Elem())
	case *types.Chan:
		needsVM = true
		visit(t.Elem())
	case *types.Signature:
		needsVM = true
		for _, list := range []*types.Tuple{t.Params(), t.Results()} {
			for v := range list.Variables() {
				visit(v.Type())
			}
		}
	case *types.Interface:
		needsVM = !t.Empty()
	case *types.Struct:
		for f := range t.Fields() {
			needsVM = needsVM || f.Embedded() || !f.Exported()
			visit(f.Type())
		}
	}
	return needsVM, err
}

// checkNames returns an error if the vm cannot parse the text of type t. Type inference gives a
// cell types that it cannot import, such as the *parse.Tree in a template.
func (m *vmEngine) checkNames(t types.Type) (err error) {
	cell.NamedTypes(t, func(o *types.TypeName) {
		if o.Pkg().Path() != vm.MainPath && !m.machine.CanName(o) {
			err = fmt.Errorf("of a type that mentions %s.%s, which a cell cannot import", o.Pkg().Path(), o.Name())
		}
	})
	return err
}

// checkRestorable returns an error if a decoder would not find type t. The codec finds some types
// without the vm, so it decides about a type that fails checkNames.
func (m *vmEngine) checkRestorable(t types.Type, rt reflect.Type) error {
	if err := m.checkNames(t); err != nil && !codec.RestoresType(m, codec.ExtendedPlanOf(t, rt)) {
		return err
	}
	return nil
}

// declaredInFunc reports whether a type is declared inside a function. Types at top level
// are in the scope of their package.
func declaredInFunc(o *types.TypeName) bool { return o.Pkg().Scope().Lookup(o.Name()) != o }

// Func implements codec.FuncEngine. It describes a function value by its name, its captured
// variables and the declarations that it needs. It returns an error if another process could not
// make the function again.
func (m *vmEngine) Func(funcValue unsafe.Pointer) (codec.Func, error) {
	fn, err := m.machine.DescribeFunc(funcValue)
	if err != nil {
		return codec.Func{}, err
	}
	out := codec.Func{Name: fn.Name}
	neededDecls := map[string]bool{}
	if fn.Literal != nil {
		lit := m.literals[fn.Literal]
		if lit == nil {
			return out, errors.New("a function literal of another namespace")
		}
		if lit.Refused != "" {
			return out, errors.New("a function literal: " + lit.Refused)
		}
		out.Name = lit.Name + fn.Name
		neededDecls[lit.Name] = true
		m.storedLiterals[lit.Name] = lit
	}
	if fn.Declared != nil {
		if !m.ownPackages[fn.Declared.Pkg()] {
			return out, errors.New("a function of another namespace")
		}
		neededDecls[vm.DeclarationKey(fn.Declared)] = true
	}
	for _, t := range fn.Types {
		_, err := onlyVMFinds(t)
		if err := cmp.Or(err, m.checkOwnType(t), m.checkNames(t)); err != nil {
			return out, fmt.Errorf("a function %w", err)
		}
		addNamespaceTypes(neededDecls, t)
	}
	for _, captured := range fn.Captured {
		addNamespaceTypes(neededDecls, captured.Type)
		_, err := onlyVMFinds(captured.Type)
		if err := cmp.Or(err, m.checkOwnType(captured.Type), m.checkRestorable(captured.Type, captured.Value.Type())); err != nil {
			return out, fmt.Errorf("a function that captured %s, %w", captured.Name, err)
		}
		out.Captured = append(out.Captured, codec.Captured(captured))
	}
	out.Decls = slices.Sorted(maps.Keys(neededDecls))
	return out, nil
}

// addNamespaceTypes adds the names of all types of the namespace that t mentions.
func addNamespaceTypes(names map[string]bool, t types.Type) {
	cell.DeclaredTypes(t, func(o *types.TypeName) { names[o.Name()] = true })
}

// MakeFunc implements codec.FuncEngine.
func (m *vmEngine) MakeFunc(rt reflect.Type, name string, captured []reflect.Value) (unsafe.Pointer, error) {
	return m.machine.MakeFunc(rt, name, captured, m.loadedObjects())
}

// TypeOf implements codec.FuncEngine.
func (m *vmEngine) TypeOf(text string) (types.Type, reflect.Type, error) {
	return m.machine.ParseType(text, m.loadedObjects())
}

// loadedObjects returns the loaded objects of the current namespace.
func (m *vmEngine) loadedObjects() (out []types.Object) {
	for _, d := range m.env.Decls {
		out = append(out, m.declared[d.Key]...)
	}
	return out
}

// Box implements codec.Engine. The vm stores values in interfaces without a wrapper.
func (m *vmEngine) Box(_ types.Type, _ reflect.Type, _ types.Type, v reflect.Value) (reflect.Value, error) {
	return v, nil
}

// Named implements codec.Engine.
func (m *vmEngine) Named(pkg, name string) (types.Type, reflect.Type, error) {
	if strings.Contains(name, "[") || packages.IsGonum(pkg) { // a generic type with arguments, or a compiled type
		return m.TypeOf(pkg + "." + name)
	}
	if pkg != vm.MainPath {
		return m.machine.LookupType(pkg, name)
	}
	d := m.env.Find(name)
	if d == nil {
		return nil, nil, errors.New("it is not declared")
	}
	for _, o := range m.declared[d.Key] {
		if tn, ok := o.(*types.TypeName); ok && tn.Name() == name {
			rt, err := m.machine.ReflectType(tn.Type())
			return tn.Type(), rt, err
		}
	}
	return nil, nil, errors.New("it is not loaded")
}
