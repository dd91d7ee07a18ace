package live

import (
	"context"
	"errors"
	"fmt"
	"go/types"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/engine/yaegi"
	ns "farm/internal/namespace"
	"farm/internal/value/codec"
)

// yaegiEngine is an instance of the interpreter yaegi. It runs source that package cell has
// lowered. After an error of any method, the instance must not be used again.
type yaegiEngine struct {
	yaegi     *yaegi.Engine
	host      *interpreterHost
	defs      map[string]cell.Hash     // loaded definitions, shared with the instance
	types     *cell.Env                // the namespace in which types are looked up
	boxer     *codec.Boxer             // lets the codec read and make the contents of yaegi's interfaces
	unit      int                      // number of the unit that was loaded or run last
	inCall    bool                     // whether that unit is a generated call
	generated int                      // number of names generated for boxer
	globals   map[string]reflect.Value // result of Vars, or nil after a load
	forms     map[string]reflect.Type  // results of form, by the source of the type
	wrappers  map[string]wrapper
	broken    bool // a load for boxer failed, or the code called an exit function
}

// newYaegiEngine creates an instance. The function silence stops its output.
func newYaegiEngine(opt LoadOptions, silence func(), defs map[string]cell.Hash) (*yaegiEngine, error) {
	h := newInterpreterHost(opt)
	h.closeOutput = silence
	e, err := yaegi.New(yaegi.InterpreterOptions{Stdout: opt.Stdout, Stderr: opt.Stderr, Host: h.allPackages()})
	if err != nil {
		return nil, err
	}
	y := &yaegiEngine{yaegi: e, host: h, defs: defs, forms: map[string]reflect.Type{}}
	y.boxer = &codec.Boxer{Type: y.typeNamed, Donor: y.donor, Form: y.form, Types: y.namedTypes, Wrap: y.wrap,
		Open: y.openForCodec, Close: y.closeForCodec, Unboxed: isUnboxed}
	return y, nil
}

// Load implements engine.
func (y *yaegiEngine) Load(u *cell.Unit, defs []cell.Def) error {
	y.unit, y.inCall, y.globals = u.Number, u.Generated, nil
	var head, body strings.Builder
	head.WriteString("package main\n")
	for _, d := range defs {
		if d.ImportPath != "" {
			fmt.Fprintf(&head, "import %s %q\n", d.Key, d.ImportPath)
		} else {
			body.WriteString(d.Code + "\n")
		}
	}
	src := head.String() + body.String() + u.Code + "\n"
	if err := y.yaegi.Load(cell.BaseFile, src); err != nil {
		return err
	}
	return y.yaegi.Prepare(u.Func)
}

// LoadCount implements engine.
func (y *yaegiEngine) LoadCount() int { return y.yaegi.Loads() }

// Vars implements engine.
func (y *yaegiEngine) Vars([]string) (map[string]reflect.Value, error) { return y.yaegi.Vars(), nil }

// Codec implements engine.
func (y *yaegiEngine) Codec(env *cell.Env) codec.Engine {
	y.types = env
	return y.boxer
}

// Host implements engine.
func (y *yaegiEngine) Host() codec.Host { return y.host.Host() }

// Aliased implements engine.
func (y *yaegiEngine) Aliased() bool {
	a := y.boxer.Aliased
	y.boxer.Aliased = false
	return a
}

// ErrorText implements engine.
func (y *yaegiEngine) ErrorText(_ context.Context, v reflect.Value) string {
	if v.CanInterface() {
		return panicText(v.Interface())
	}
	return v.String()
}

// CallCompiled implements engine.
func (*yaegiEngine) CallCompiled(_ context.Context, f func() error) error { return f() }

// CompiledSeesMethods implements engine. Compiled code cannot call the methods of
// interpreted types.
func (*yaegiEngine) CompiledSeesMethods() bool { return false }

// Broken implements engine.
func (y *yaegiEngine) Broken() bool { return y.broken }

// Watch implements engine. Yaegi needs no preparation.
func (*yaegiEngine) Watch(context.Context) (stop func()) { return func() {} }

// TranslateError implements engine.
func (y *yaegiEngine) TranslateError(err error) error {
	return runError(err, tracer{unit: y.unit, generated: y.inCall})
}

// Run implements engine. As in Go, a panic in a goroutine ends the run at once. Other
// goroutines may wait for that goroutine forever.
func (y *yaegiEngine) Run(ctx context.Context, u *cell.Unit, task *ns.TaskInfo, s *submissions) runStatus {
	h := y.host
	y.unit, y.inCall = u.Number, u.Generated
	run, cancelRun := context.WithCancel(ctx)
	defer cancelRun()
	declared, err := u.Env.Types()
	if err != nil {
		return runStatus{err: err, broken: true}
	}
	h.declared.Store(declared)
	h.variables = func() []reflect.Value { return y.variablesOf(u) }
	h.tracer = tracer{unit: y.unit, generated: y.inCall}
	h.beginRun(task, s, cancelRun)
	h.withTags(func(t *tagTable) { t.tagged = u.Tagged })
	afterRun := h.stopWith(run)
	err = y.yaegi.Run(run, u.Func)
	afterRun()
	// A run that was cancelled can leave code that still runs.
	unfinished := err != nil && run.Err() != nil
	if e, ok := errors.AsType[*yaegi.CellPanicError](err); ok {
		h.recordUncaught(e.Value)
	}
	code, exited := h.exitCode()
	switch panicked := h.goroutinePanic(); {
	case exited && ctx.Err() == nil: // the goroutine that called os.Exit blocks forever
		if err = h.waitExit(); err == nil && code == 0 {
			err = errExited
		} else if code != 0 {
			err = &ns.ExitError{Code: code}
		}
		y.broken = true
		return runStatus{err: h.refusalOr(err), broken: true, spent: true}
	case err == nil:
		err = h.checkFinished()
	case panicked != nil && ctx.Err() == nil:
		err = panicked
	default:
		err = y.TranslateError(err)
	}
	if !unfinished {
		h.recordSkippedDeferred()
	}
	err = h.refusalOr(err)
	if err == nil {
		err = h.doubtAfterRun()
	}
	return runStatus{err: err, broken: err != nil, spent: err != nil && (unfinished || h.goroutinesLeft() > 0)}
}

// variablesOf returns the variables that a unit can use.
func (y *yaegiEngine) variablesOf(u *cell.Unit) (list []reflect.Value) {
	if y.globals == nil {
		y.globals = y.yaegi.Vars()
	}
	for _, v := range slices.Concat(u.Vars, u.In) {
		list = append(list, y.globals[v.Name])
	}
	return list
}

// openForCodec removes a label or a tag from the content of an interface. A value of a declared
// type with methods keeps its type in a box. So does a value that would print wrongly without it,
// which the codec then refuses.
func (y *yaegiEngine) openForCodec(v reflect.Value) (_ reflect.Value, hadTag bool) {
	if !isBox(v.Type()) && !codec.IsWrapper(v.Type()) {
		return v, false
	}
	if l, ok := labelOf(v.Interface()); ok {
		return withFirstField(v, l.part), false
	}
	b, _ := openBox(v.Interface())
	if b.tag == nil {
		return v, false
	}
	isDeclared := y.typeNamed("main", strings.TrimPrefix(strings.TrimPrefix(b.tag.name, "*"), "main.")) != nil
	// Only the tag of a type with methods has a donor, which is a sample of yaegi's box. hasText
	// means that fmt or json calls one of these methods.
	if b.tag.donor.IsValid() && (isDeclared || b.tag.hasText) {
		return b.asBox(), false
	}
	return reflect.ValueOf(b.value), true
}

// closeForCodec returns a box with a value of type t as the content of an empty interface.
func (y *yaegiEngine) closeForCodec(t types.Type, content reflect.Value, unboxed bool) reflect.Value {
	if types.NewMethodSet(t).Len() == 0 {
		return content
	}
	tag := y.host.tagFor(goName(t), content, hasTextMethod(t))
	return reflect.ValueOf(tagged{tag: tag, value: untagged(content.Interface()), form: formOf(unboxed)})
}

// isUnboxed reports whether a worker of an earlier release, which has no tags, would hold this
// content of an empty interface without a box. The codec stores that fact for such workers.
func isUnboxed(content reflect.Value) bool {
	t, ok := reflect.TypeAssert[tagged](content)
	return ok && t.form.isUnboxed()
}

// typeNamed returns the declared type of the namespace with this name, or nil.
func (y *yaegiEngine) typeNamed(pkg, name string) types.Type {
	if pkg != "main" || y.types == nil {
		return nil
	}
	p, err := y.types.Types()
	if err != nil {
		return nil
	}
	o, ok := p.Scope().Lookup(name).(*types.TypeName)
	if !ok {
		return nil
	}
	return o.Type()
}

// donor returns an interface value that holds a zero value of type t. The codec copies the
// interpreter's layout of interfaces from it. t is already loaded, because a variable that
// can hold it requires all types.
func (y *yaegiEngine) donor(t types.Type) (reflect.Value, error) {
	text := types.TypeString(t, func(*types.Package) string { return "" })
	y.generated++
	name := fmt.Sprintf("__box%d", y.generated)
	// For example: var __box1 T; var __box1s = []interface{}{__box1}
	src := fmt.Sprintf("package main\nvar %[1]s %[2]s\nvar %[1]ss = []%[3]s{%[1]s}\n", name, text, interfaceFor(t))
	if err := y.yaegi.Load(cell.BaseFile, src); err != nil {
		y.broken = true
		return reflect.Value{}, err
	}
	v := y.yaegi.Vars()[name+"s"]
	if !v.IsValid() || v.Len() != 1 {
		return reflect.Value{}, bug("no donor of type %s", text)
	}
	return v.Index(0), nil
}

// form returns the run-time type for a declared type. As in donor, that type is already loaded.
func (y *yaegiEngine) form(t types.Type) (reflect.Type, error) {
	text := types.TypeString(t, func(*types.Package) string { return "" })
	if y.forms[text] == nil {
		y.generated++
		name := fmt.Sprintf("__box%d", y.generated)
		if err := y.yaegi.Load(cell.BaseFile, fmt.Sprintf("package main\nvar %s %s\n", name, text)); err != nil {
			y.broken = true
			return nil, err
		}
		y.forms[text] = y.yaegi.Vars()[name].Type()
	}
	return y.forms[text], nil
}

// namedTypes returns the declared types of the namespace, except generic ones.
func (y *yaegiEngine) namedTypes() (out []*types.Named) {
	p, err := y.types.Types()
	if err != nil {
		return nil
	}
	for _, n := range p.Scope().Names() {
		o, ok := p.Scope().Lookup(n).(*types.TypeName)
		if !ok || o.IsAlias() {
			continue
		}
		if t, ok := o.Type().(*types.Named); ok && t.TypeParams() == nil {
			out = append(out, t)
		}
	}
	return out
}

// wrapper is a generated function with the name fn. It converts the value of the variable
// wrapper.in to an interface, and leaves the result as the only element of the slice wrapper.out.
type wrapper struct {
	fn      string
	in, out reflect.Value
}

// wrap converts a value of a declared type to an interface of the standard library, in the
// form that the interpreter uses.
func (y *yaegiEngine) wrap(iface, t types.Type, v reflect.Value) (reflect.Value, error) {
	w, err := y.wrapperFor(iface, t)
	if err != nil {
		y.broken = true
		return reflect.Value{}, err
	}
	if !v.Type().AssignableTo(w.in.Type()) {
		return reflect.Value{}, bug("a %s as a %s", v.Type(), w.in.Type())
	}
	w.in.Set(v)
	defer w.in.SetZero()
	if err := y.yaegi.Run(context.Background(), w.fn); err != nil {
		y.broken = true
		return reflect.Value{}, err
	}
	if w.out.Len() != 1 {
		return reflect.Value{}, bug("nothing was wrapped")
	}
	if isNil(v) {
		holdNil(w.out.Index(0).Addr().Interface())
	}
	label(w.out.Index(0).Addr().Interface(), v.Interface(), goName(t))
	return w.out.Index(0).Elem(), nil
}

// wrapperFor returns the wrapper for an interface and a type and caches it. The generated
// code copies the value to a local variable, because the interpreter binds methods to the
// address of the value. So each result has an address of its own.
func (y *yaegiEngine) wrapperFor(iface, t types.Type) (wrapper, error) {
	var imports strings.Builder
	text := func(t types.Type) string {
		return types.TypeString(t, func(p *types.Package) string {
			if p.Path() == "main" {
				return ""
			}
			name := "__std" + strings.NewReplacer("/", "_", ".", "_").Replace(p.Path())
			fmt.Fprintf(&imports, "import %s %q\n", name, p.Path())
			return name
		})
	}
	i, of := text(iface), text(t)
	if w, ok := y.wrappers[i+" "+of]; ok {
		return w, nil
	}
	y.generated++
	n := fmt.Sprintf("__box%d", y.generated)
	// Yaegi would make the interface nil if it got a nil pointer, slice or map. So the generated
	// function gives it another value first, which holdNil replaces later.
	start := ""
	switch t.Underlying().(type) {
	case *types.Pointer:
		start = "new(" + strings.TrimPrefix(of, "*") + ")"
	case *types.Slice, *types.Map:
		start = "make(" + of + ", 0)"
	}
	if start != "" {
		start = fmt.Sprintf("if v == nil { other := %s; null := v; v = other; var w %s = v; v = null; return w }; ", start, i)
	}
	// With the name n, the source declares the input n, the output ns, the conversion nw, and the
	// function nf that connects them.
	src := "package main\n" + imports.String() + fmt.Sprintf("var %[1]s %[2]s\nvar %[1]ss []%[3]s\n"+
		"func %[1]sw() %[3]s { v := %[1]s; %[4]sreturn v }\nfunc %[1]sf() { %[1]ss = []%[3]s{%[1]sw()} }\n", n, of, i, start)
	if err := y.yaegi.Load(cell.BaseFile, src); err != nil {
		return wrapper{}, err
	}
	if err := y.yaegi.Prepare(n + "f"); err != nil {
		return wrapper{}, err
	}
	vars := y.yaegi.Vars()
	w := wrapper{fn: n + "f", in: vars[n], out: vars[n+"s"]}
	if !w.in.IsValid() || !w.in.CanSet() || !w.out.IsValid() {
		return wrapper{}, bug("no wrapper of a %s", of)
	}
	if y.wrappers == nil {
		y.wrappers = map[string]wrapper{}
	}
	y.wrappers[i+" "+of] = w
	return w, nil
}

// interfaceFor returns the source of an interface in which the interpreter keeps the type t. The
// signature of the method does not matter, because the interpreter compares only names.
func interfaceFor(t types.Type) string {
	methods := slices.Collect(types.NewMethodSet(t).Methods())
	if len(methods) == 0 {
		return "interface{}"
	}
	declared := slices.IndexFunc(methods, func(m *types.Selection) bool { return m.Obj().Pkg() != nil && m.Obj().Pkg().Path() == "main" })
	return "interface{ " + methods[max(declared, 0)].Obj().Name() + "() }"
}

// loadMessage splits an error of yaegi into its position and its text.
var loadMessage = regexp.MustCompile(`^(\S+:\d+(?::\d+)?): (.*)$`)

// runError converts an error of yaegi into an error of package namespace.
func runError(err error, at tracer) error {
	if e, ok := errors.AsType[*yaegi.CellPanicError](err); ok {
		return &ns.PanicError{Value: panicText(e.Value), Stack: at.trace(e.Trace)}
	}
	if e, ok := errors.AsType[*yaegi.LoadError](err); ok {
		pos, msg := "1:1", e.Msg
		if m := loadMessage.FindStringSubmatch(e.Msg); m != nil {
			msg = m[2]
			if at := at.trace([]string{m[1]}); len(at) > 0 {
				pos = at[0]
			}
		}
		refusal := faultRefusal(msg)
		refusal.Pos = strings.TrimPrefix(pos, "cell:")
		return refusal
	}
	return err
}

func panicText(v any) string {
	v = goPanicValue(v)
	if t, ok := v.(tagged); ok && !t.tag.hasText {
		v = opened(t, nil)
	}
	if e, ok := v.(error); ok {
		return e.Error()
	}
	return fmt.Sprint(v)
}

// Literals implements engine. Yaegi cannot store functions.
func (*yaegiEngine) Literals() map[string]*cell.Literal { return nil }

// Close implements engine. Nothing outside the interpreter refers to it, so there is
// nothing to release.
func (y *yaegiEngine) Close() {}
