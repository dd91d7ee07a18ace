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

// stopGrace is the time that code has to end after it is told to stop.
const stopGrace = time.Second

// vmEngine is an instance of the engine vm.
type vmEngine struct {
	hostPackages
	parts     *vm.Incremental // the virtual machine, which loads a program file by file
	comp      *cell.Compiler
	declared  map[string][]types.Object // the objects that each definition declares
	unitFuncs map[int]*types.Func       // function of each unit
	loads     int
	unit      int  // number of the unit that was loaded or run last
	inCall    bool // whether that unit is a generated call
	stuck     bool // code has not stopped when it was told to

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

	again func() bool // prepares the next call of a batch, and reports whether Run should make it; can be nil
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
// and callbacks. Calls get half of the stack, and each of the two kinds of registers gets a
// quarter.
const (
	frameBytes    = 2 * 64 // a call uses about 64 bytes
	registerBytes = 4 * 8
	// A compiled function that calls back into a cell needs a stack of its own and some
	// stack of the process. This value includes a reserve.
	callbackBytes = 32 << 10
)

// overflowTrace is the number of calls in the trace of a stack overflow. Further calls
// usually repeat the first ones.
const overflowTrace = 10

// newVMEngine creates an instance for units that comp compiles.
func newVMEngine(comp *cell.Compiler, opt LoadOptions) (*vmEngine, error) {
	im, err := importer()
	if err != nil {
		return nil, err
	}
	m := emptyVMEngine(comp)
	if opt.Stuck != nil {
		m.onStuck = func(e vm.CallResult) { opt.Stuck(exitError(m.TranslateError(e.Err))) }
	}
	exit := func(code int) { panic(&vm.ExitError{Code: code}) }
	m.hostPackages.init(opt, exit, func() int { return m.parts.Goroutines() })
	stack := opt.StackBytes
	m.stackBytes = stack
	m.parts, err = vm.NewIncremental(im, vm.MachineOptions{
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
	own := map[string]reflect.Type{"RawMessage": reflect.TypeFor[celljson.RawMessage](), "Encoder": reflect.TypeFor[celljson.Encoder]()}
	return stdlib.Package{
		Type: func(name string) reflect.Type { return cmp.Or(own[name], std.Type(name)) },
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

func newSymbols(host map[string]map[string]any) symbols { return symbols{compiledPackages(), host} }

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

// Var implements vm.Symbols. A variable of the host is an addressable value or a pointer.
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
	m.unit, m.inCall = u.Number, u.Generated
	fresh := map[string]bool{}
	for _, d := range defs {
		fresh[d.Key] = true
	}
	var scope []types.Object
	for _, d := range u.Defs {
		if !fresh[d.Key] {
			scope = append(scope, m.declared[d.Key]...)
		}
	}
	file := m.comp.File(u, defs)
	made, err := m.parts.LoadWithViews(file, scope, m.importedMembers(file))
	if err != nil {
		return err
	}
	for _, d := range defs {
		for _, n := range d.Names {
			if o := made.Lookup(n); o != nil {
				m.declared[d.Key] = append(m.declared[d.Key], o)
			}
		}
	}
	fn, ok := made.Lookup(u.Func).(*types.Func)
	if !ok {
		return bug("no function %s", u.Func)
	}
	m.unitFuncs[u.Number], m.ownPackages[fn.Pkg()] = fn, true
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
		m.parts.Close()
	}
}

// Vars implements engine.
func (m *vmEngine) Vars(names []string) (map[string]reflect.Value, error) {
	out := map[string]reflect.Value{}
	for _, n := range names {
		for _, o := range m.declared[n] {
			v, ok := o.(*types.Var)
			if !ok {
				continue
			}
			r, err := m.parts.Var(v)
			if err != nil { // the process can lack memory for the methods of the type
				return nil, err
			}
			out[n] = r
		}
	}
	return out, nil
}

// Run implements engine.
func (m *vmEngine) Run(ctx context.Context, u *cell.Unit, task *ns.TaskInfo, s *submissions) runStatus {
	m.hostPackages.beginRun(task, s)
	m.unit, m.inCall = u.Number, u.Generated
	end := m.parts.Call(ctx, m.parts.Func(m.unitFuncs[u.Number]), vm.CallOptions{Program: u.Program, Grace: goroutineGrace, StopTimeout: stopGrace, OnStuck: m.onStuck, Again: m.again})
	m.stuck = m.stuck || end.Stuck
	err := m.TranslateError(end.Err)
	if err == nil && end.Unfinished > 0 {
		err = &ns.GoroutineError{Count: end.Unfinished}
	}
	return runStatus{err: err, broken: end.Stuck, spent: end.Stuck}
}

// Watch implements engine.
func (m *vmEngine) Watch(ctx context.Context) (stop func()) { return m.parts.Watch(ctx) }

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
			limit.What, limit.Limit = e.What+": nested calls, bytes of stack", int64(m.stackBytes)
			limit.Stack = limit.Stack[:min(len(limit.Stack), overflowTrace)]
		}
		return limit
	}
	if e, ok := errors.AsType[*vm.LoadError](err); ok {
		pos := "1:1"
		if at := m.tracer().trace([]string{e.Pos}); len(at) > 0 {
			pos = at[0]
		}
		return &ns.NotAllowedError{What: "this code", Why: "the engine vm cannot run it: " + e.Msg, Pos: pos, Internal: !e.Refused}
	}
	return err
}

// userTrace returns the positions of a stack trace that are in user code.
func (m *vmEngine) userTrace(stack []string) []string {
	var at []string
	for _, s := range stack {
		if _, pos, ok := strings.Cut(s, " at "); ok { // the position follows " at "
			at = append(at, pos)
		}
	}
	return m.tracer().trace(at)
}

func (m *vmEngine) tracer() tracer {
	return tracer{unit: m.unit, generated: m.inCall, files: m.comp.FileSet(), literals: m.literals}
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
	text, end := m.parts.Text(ctx, v.Interface(), vm.CallOptions{StopTimeout: stopGrace})
	m.stuck = m.stuck || end.Stuck
	if end.Err != nil {
		return "an error whose text is not available: " + end.Err.Error()
	}
	return text
}

// CallCompiled implements engine.
func (m *vmEngine) CallCompiled(ctx context.Context, f func() error) error {
	end := m.parts.Do(ctx, f, vm.CallOptions{StopTimeout: stopGrace})
	m.stuck = m.stuck || end.Stuck
	return m.TranslateError(end.Err)
}

// CompiledSeesMethods implements engine.
func (*vmEngine) CompiledSeesMethods() bool { return true }

// Unbox implements codec.Engine. It returns a static type only if the codec could not find the type
// without the vm.
func (m *vmEngine) Unbox(_ types.Type, v reflect.Value) (types.Type, reflect.Value, error) {
	t := m.parts.StaticType(v.Type())
	if t == nil {
		return nil, v, nil
	}
	if _, ok := m.storableTypes.Load(t); ok {
		return t, v, nil
	}
	own, err := onlyVMFinds(t)
	if err != nil || !own {
		return nil, v, err
	}
	if err := m.checkOwnType(t); err != nil {
		return t, v, err
	}
	if m.checkNames(t) != nil { // the verdict can depend on the current namespace
		return t, v, m.checkRestorable(t, v.Type())
	}
	m.storableTypes.Store(t, nil)
	return t, v, nil
}

// onlyVMFinds reports whether only a vm instance can find type t again. This is true for
// types that the namespace or gonum declares, and for standard types that package codec does not
// list. It returns an error for types that cannot be found again at all.
func onlyVMFinds(t types.Type) (own bool, err error) {
	each := func(ts ...types.Type) {
		for _, t := range ts {
			o, bad := onlyVMFinds(t)
			own = own || o
			if err == nil {
				err = bad
			}
		}
	}
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		o := t.Obj()
		if o.Pkg() == nil {
			return false, nil
		}
		if o.Parent() != nil && o.Parent() != o.Pkg().Scope() && o.Pkg().Path() == vm.MainPath && declaredInFunc(o) {
			return true, fmt.Errorf("of type %s, which is declared inside a function", o.Name())
		}
		own = o.Pkg().Path() == vm.MainPath || o.Pkg().Path() == nsimport.Library || packages.IsGonum(o.Pkg().Path()) ||
			(o.Exported() && !codec.FindsType(o.Pkg().Path(), o.Name()) && slices.Contains(packages.Allowed, o.Pkg().Path()))
		for a := range t.TypeArgs().Types() {
			own = true
			each(a)
		}
	case *types.Pointer:
		each(t.Elem())
	case *types.Slice:
		each(t.Elem())
	case *types.Array:
		each(t.Elem())
	case *types.Map:
		each(t.Key(), t.Elem())
	case *types.Chan:
		own = true
		each(t.Elem())
	case *types.Signature:
		own = true
		for _, list := range []*types.Tuple{t.Params(), t.Results()} {
			for v := range list.Variables() {
				each(v.Type())
			}
		}
	case *types.Interface:
		own = !t.Empty()
	case *types.Struct:
		for f := range t.Fields() {
			own = own || f.Embedded() || !f.Exported()
			each(f.Type())
		}
	}
	return own, err
}

// checkNames returns an error if the vm cannot parse the text of type t. Type inference gives a
// cell types that it cannot import, such as the *parse.Tree in a template.
func (m *vmEngine) checkNames(t types.Type) (err error) {
	cell.NamedTypes(t, func(o *types.TypeName) {
		if o.Pkg().Path() != vm.MainPath && !m.parts.CanName(o) {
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

// Func implements codec.FuncEngine.
func (m *vmEngine) Func(word unsafe.Pointer) (codec.Func, error) {
	f, err := m.parts.DescribeFunc(word)
	if err != nil {
		return codec.Func{}, err
	}
	out := codec.Func{Name: f.Name}
	needs := map[string]bool{}
	if f.Literal != nil {
		lit := m.literals[f.Literal]
		if lit == nil {
			return out, errors.New("a function literal of another namespace")
		}
		if lit.Refused != "" {
			return out, errors.New("a function literal: " + lit.Refused)
		}
		out.Name = lit.Name + f.Name
		needs[lit.Name], m.storedLiterals[lit.Name] = true, lit
	}
	if f.Declared != nil {
		if !m.ownPackages[f.Declared.Pkg()] {
			return out, errors.New("a function of another namespace")
		}
		needs[vm.DeclarationKey(f.Declared)] = true
	}
	for _, t := range f.Types {
		_, err := onlyVMFinds(t)
		if err := cmp.Or(err, m.checkOwnType(t), m.checkNames(t)); err != nil {
			return out, fmt.Errorf("a function %w", err)
		}
		addNamespaceTypes(needs, t)
	}
	for _, c := range f.Captured {
		addNamespaceTypes(needs, c.Type)
		_, err := onlyVMFinds(c.Type)
		if err := cmp.Or(err, m.checkOwnType(c.Type), m.checkRestorable(c.Type, c.Value.Type())); err != nil {
			return out, fmt.Errorf("a function that captured %s, %w", c.Name, err)
		}
		out.Captured = append(out.Captured, codec.Captured(c))
	}
	out.Decls = slices.Sorted(maps.Keys(needs))
	return out, nil
}

// addNamespaceTypes adds the names of all types of the namespace that t mentions.
func addNamespaceTypes(names map[string]bool, t types.Type) {
	cell.DeclaredTypes(t, func(o *types.TypeName) { names[o.Name()] = true })
}

// MakeFunc implements codec.FuncEngine.
func (m *vmEngine) MakeFunc(rt reflect.Type, name string, captured []reflect.Value) (unsafe.Pointer, error) {
	return m.parts.MakeFunc(rt, name, captured, m.loadedObjects())
}

// TypeOf implements codec.FuncEngine.
func (m *vmEngine) TypeOf(text string) (types.Type, reflect.Type, error) {
	return m.parts.ParseType(text, m.loadedObjects())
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
		return m.parts.LookupType(pkg, name)
	}
	d := m.env.Find(name)
	if d == nil {
		return nil, nil, errors.New("it is not declared")
	}
	for _, o := range m.declared[d.Key] {
		if tn, ok := o.(*types.TypeName); ok && tn.Name() == name {
			rt, err := m.parts.ReflectType(tn.Type())
			return tn.Type(), rt, err
		}
	}
	return nil, nil, errors.New("it is not loaded")
}
