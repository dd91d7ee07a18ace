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

// This file adapts yaegi to the interface engine. Its second part, from openForCodec on, has the
// callbacks with which package codec reads and makes the values in yaegi's interfaces. Yaegi has no
// API for that, so several callbacks load a few lines of generated source. The package comment
// defines box, wrapper, tag, label and form.

// yaegiEngine is an instance of the interpreter yaegi. It runs source that package cell has
// lowered. After an error of any method, the instance must not be used again.
type yaegiEngine struct {
	yaegi           *yaegi.Engine
	host            *interpreterHost
	defs            map[string]cell.Hash     // loaded definitions, shared with the instance
	env             *cell.Env                // the namespace in which types are looked up
	boxer           *codec.Boxer             // lets the codec read and make the contents of yaegi's interfaces
	lastUnit        int                      // number of the unit that was loaded or run last
	lastIsGenerated bool                     // whether that unit is a generated call
	nameCount       int                      // number of names generated for boxer
	globals         map[string]reflect.Value // result of Vars, or nil after a load
	forms           map[string]reflect.Type  // results of form, by the source of the type
	wrapFuncs       map[string]wrapFunc
	broken          bool // a load for boxer failed, or the code called an exit function
}

// newYaegiEngine creates an instance. closeOutput stops its output.
func newYaegiEngine(opt LoadOptions, closeOutput func(), defs map[string]cell.Hash) (*yaegiEngine, error) {
	host := newInterpreterHost(opt)
	host.closeOutput = closeOutput
	interp, err := yaegi.New(yaegi.InterpreterOptions{Stdout: opt.Stdout, Stderr: opt.Stderr, Host: host.allPackages()})
	if err != nil {
		return nil, err
	}
	y := &yaegiEngine{yaegi: interp, host: host, defs: defs, forms: map[string]reflect.Type{}}
	y.boxer = &codec.Boxer{Type: y.typeNamed, Donor: y.sampleBox, Form: y.form, Types: y.namedTypes, Wrap: y.wrap,
		Open: y.openForCodec, Close: y.closeForCodec, Unboxed: isUnboxed}
	return y, nil
}

// Load implements engine.
func (y *yaegiEngine) Load(u *cell.Unit, defs []cell.Def) error {
	y.lastUnit, y.lastIsGenerated = u.Number, u.Generated
	y.globals = nil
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
	y.env = env
	return y.boxer
}

// Host implements engine.
func (y *yaegiEngine) Host() codec.Host { return y.host.Host() }

// Aliased implements engine.
func (y *yaegiEngine) Aliased() bool {
	aliased := y.boxer.Aliased
	y.boxer.Aliased = false
	return aliased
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
	return runError(err, tracer{unit: y.lastUnit, generated: y.lastIsGenerated})
}

// Run implements engine. As in Go, a panic in a goroutine ends the run at once. Other
// goroutines may wait for that goroutine forever.
func (y *yaegiEngine) Run(ctx context.Context, u *cell.Unit, task *ns.TaskInfo, s *submissions) runStatus {
	host := y.host
	y.lastUnit, y.lastIsGenerated = u.Number, u.Generated
	runCtx, cancelRun := context.WithCancel(ctx)
	defer cancelRun()
	declared, err := u.Env.Types()
	if err != nil {
		return runStatus{err: err, broken: true}
	}
	host.declared.Store(declared)
	host.variables = func() []reflect.Value { return y.variablesOf(u) }
	host.tracer = tracer{unit: y.lastUnit, generated: y.lastIsGenerated}
	host.beginRun(task, s, cancelRun)
	host.withTags(func(t *tagTable) { t.unitTypes = u.Tagged })
	afterRun := host.stopWith(runCtx)
	err = y.yaegi.Run(runCtx, u.Func)
	afterRun()
	return y.statusOfRun(ctx, runCtx, err)
}

// statusOfRun finds out how a run has ended for which the interpreter has returned err. ctx is the
// caller's context. runCtx also ends with an exit of the code, or a panic in a goroutine.
func (y *yaegiEngine) statusOfRun(ctx, runCtx context.Context, err error) runStatus {
	host := y.host
	// A run that was cancelled can leave code that still runs.
	unfinished := err != nil && runCtx.Err() != nil
	if e, ok := errors.AsType[*yaegi.CellPanicError](err); ok {
		host.recordUncaught(e.Value)
	}
	code, exited := host.exitCode()
	switch panicked := host.goroutinePanic(); {
	case exited && ctx.Err() == nil: // the goroutine that called os.Exit blocks forever
		err = host.waitExit()
		if code != 0 {
			err = &ns.ExitError{Code: code}
		} else if err == nil {
			err = errExited
		}
		y.broken = true
		return runStatus{err: host.refusalOr(err), broken: true, spent: true}
	case err == nil:
		err = host.checkFinished()
	case panicked != nil && ctx.Err() == nil:
		err = panicked
	default:
		err = y.TranslateError(err)
	}
	if !unfinished {
		host.recordSkippedDeferred()
	}
	err = host.refusalOr(err)
	if err == nil {
		err = host.doubtAfterRun()
	}
	return runStatus{err: err, broken: err != nil, spent: err != nil && (unfinished || host.goroutinesLeft() > 0)}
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
		return withFirstField(v, l.yaegiValue), false
	}
	b, _ := openBox(v.Interface())
	if b.tag == nil {
		return v, false
	}
	isDeclared := y.typeNamed("main", strings.TrimPrefix(strings.TrimPrefix(b.tag.name, "*"), "main.")) != nil
	// Only the tag of a type with methods has a sample box. hasText means that fmt or json calls
	// one of these methods.
	if b.tag.sampleBox.IsValid() && (isDeclared || b.tag.hasText) {
		return b.asBox(), false
	}
	return reflect.ValueOf(b.value), true
}

// closeForCodec is the reverse of openForCodec. It turns a decoded box with a value of type t into
// a tagged value, for an empty interface. A type without methods gets no tag.
func (y *yaegiEngine) closeForCodec(t types.Type, content reflect.Value, unboxed bool) reflect.Value {
	if types.NewMethodSet(t).Len() == 0 {
		return content
	}
	tag := y.host.tagFor(goName(t), content, hasTextMethod(t))
	return reflect.ValueOf(tagged{tag: tag, value: untagged(content.Interface()), boxing: storedBoxingOf(unboxed)})
}

// isUnboxed reports whether this content of an empty interface would have no box without its tag.
// The codec then stores it without a box.
func isUnboxed(content reflect.Value) bool {
	t, ok := reflect.TypeAssert[tagged](content)
	return ok && t.boxing.isUnboxed()
}

// typeNamed returns the declared type of the namespace with this name, or nil.
func (y *yaegiEngine) typeNamed(pkg, name string) types.Type {
	if pkg != "main" || y.env == nil {
		return nil
	}
	p, err := y.env.Types()
	if err != nil {
		return nil
	}
	o, ok := p.Scope().Lookup(name).(*types.TypeName)
	if !ok {
		return nil
	}
	return o.Type()
}

// sampleBox returns an interface value that holds a zero value of type t. The codec copies the
// interpreter's layout of interfaces from it. t is already loaded, because a variable that
// can hold it requires all types.
func (y *yaegiEngine) sampleBox(t types.Type) (reflect.Value, error) {
	text := types.TypeString(t, func(*types.Package) string { return "" })
	y.nameCount++
	name := fmt.Sprintf("__box%d", y.nameCount)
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

// form returns the run-time type for a declared type. As in sampleBox, that type is already loaded.
func (y *yaegiEngine) form(t types.Type) (reflect.Type, error) {
	text := types.TypeString(t, func(*types.Package) string { return "" })
	if y.forms[text] == nil {
		y.nameCount++
		name := fmt.Sprintf("__box%d", y.nameCount)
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
	p, err := y.env.Types()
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

// wrapFunc is a generated function that puts a value into a wrapper.
type wrapFunc struct {
	fn  string        // its name
	in  reflect.Value // the variable from which it reads the value
	out reflect.Value // the slice in which it leaves the interface, as the only element
}

// wrap converts a value of a declared type to an interface of the standard library, in the
// form that the interpreter uses.
func (y *yaegiEngine) wrap(iface, t types.Type, v reflect.Value) (reflect.Value, error) {
	w, err := y.wrapFuncFor(iface, t)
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
	addLabel(w.out.Index(0).Addr().Interface(), v.Interface(), goName(t))
	return w.out.Index(0).Elem(), nil
}

// wrapFuncFor returns the wrapFunc for an interface and a type, and caches it. The generated
// code copies the value to a local variable, because the interpreter binds methods to the
// address of the value. So each result has an address of its own.
func (y *yaegiEngine) wrapFuncFor(iface, t types.Type) (wrapFunc, error) {
	var imports strings.Builder
	sourceOf := func(t types.Type) string {
		return types.TypeString(t, func(p *types.Package) string {
			if p.Path() == "main" {
				return ""
			}
			name := "__std" + strings.NewReplacer("/", "_", ".", "_").Replace(p.Path())
			fmt.Fprintf(&imports, "import %s %q\n", name, p.Path())
			return name
		})
	}
	ifaceText, typeText := sourceOf(iface), sourceOf(t)
	key := ifaceText + " " + typeText
	if w, ok := y.wrapFuncs[key]; ok {
		return w, nil
	}
	y.nameCount++
	name := fmt.Sprintf("__box%d", y.nameCount)
	// Yaegi would make the interface nil if it got a nil pointer, slice or map. So the generated
	// function gives it another value first, which holdNil replaces later.
	nonNil, nilCase := "", ""
	switch t.Underlying().(type) {
	case *types.Pointer:
		nonNil = "new(" + strings.TrimPrefix(typeText, "*") + ")"
	case *types.Slice, *types.Map:
		nonNil = "make(" + typeText + ", 0)"
	}
	if nonNil != "" {
		nilCase = fmt.Sprintf("if v == nil { other := %s; null := v; v = other; var w %s = v; v = null; return w }; ", nonNil, ifaceText)
	}
	// For a type T and an interface I, the source is:
	//
	//	var __box1 T
	//	var __box1s []I
	//	func __box1w() I { v := __box1; return v }
	//	func __box1f() { __box1s = []I{__box1w()} }
	src := "package main\n" + imports.String() + fmt.Sprintf("var %[1]s %[2]s\nvar %[1]ss []%[3]s\n"+
		"func %[1]sw() %[3]s { v := %[1]s; %[4]sreturn v }\nfunc %[1]sf() { %[1]ss = []%[3]s{%[1]sw()} }\n", name, typeText, ifaceText, nilCase)
	if err := y.yaegi.Load(cell.BaseFile, src); err != nil {
		return wrapFunc{}, err
	}
	if err := y.yaegi.Prepare(name + "f"); err != nil {
		return wrapFunc{}, err
	}
	vars := y.yaegi.Vars()
	w := wrapFunc{fn: name + "f", in: vars[name], out: vars[name+"s"]}
	if !w.in.IsValid() || !w.in.CanSet() || !w.out.IsValid() {
		return wrapFunc{}, bug("no wrapper of a %s", typeText)
	}
	if y.wrapFuncs == nil {
		y.wrapFuncs = map[string]wrapFunc{}
	}
	y.wrapFuncs[key] = w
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
	// Prefer a method that the namespace declares to one of an embedded standard type.
	return "interface{ " + methods[max(declared, 0)].Obj().Name() + "() }"
}

// loadMessage splits an error of yaegi into its position and its text.
var loadMessage = regexp.MustCompile(`^(\S+:\d+(?::\d+)?): (.*)$`)

// runError converts an error of yaegi into an error of package namespace.
func runError(err error, positions tracer) error {
	if e, ok := errors.AsType[*yaegi.CellPanicError](err); ok {
		return &ns.PanicError{Value: panicText(e.Value), Stack: positions.trace(e.Trace)}
	}
	if e, ok := errors.AsType[*yaegi.LoadError](err); ok {
		pos, msg := unknownPosition, e.Msg
		if match := loadMessage.FindStringSubmatch(e.Msg); match != nil {
			rawPos := match[1]
			msg = match[2]
			if at := positions.trace([]string{rawPos}); len(at) > 0 {
				pos = at[0]
			}
		}
		refusal := faultRefusal(msg)
		refusal.Pos = strings.TrimPrefix(pos, "cell:")
		return refusal
	}
	return err
}

// panicText returns the text that Go would print for a panic value of the interpreter.
func panicText(v any) string {
	v = goPanicValue(v)
	if t, ok := v.(tagged); ok && !t.tag.hasText {
		v = withBoxesOpened(t, nil)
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
