package vm

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/internal/gosrc"
	"farm/internal/engine/vm/rtype"
)

// This file lets a namespace store function values. DescribeFunc turns a function value into a name
// for its code and a list of its captured variables, and MakeFunc does the reverse in another
// process. To resolve a name such as "slices.Values[int]", it loads a snippet: a tiny generated
// declaration that mentions the name.

// FuncDescription describes a function value, so that another process can create it again.
type FuncDescription struct {
	// Name identifies the code. A function or method has a name such as "f", "T.M" or
	// "slices.Values[int]". "f#1#2" is the second function literal inside the first literal of f.
	// "bound T M" is a method value, and "method T M" is a method expression. "instance T M" is the
	// method of a generic type with arguments, or a generic method. M has the method's own type
	// arguments, as in "Map[int]".
	Name string
	// Declared is the function or method of package main that contains the code, or nil.
	Declared *types.Func
	// Literal is the outermost function literal that contains the code. It is set only if the
	// surrounding function has a name with ReservedPrefix. Then Name is a path in the declaration
	// that stores this literal.
	Literal  *ast.FuncLit
	Types    []types.Type // types that Name mentions
	Captured []Captured
}

// ReservedPrefix begins the names of generated functions that contain the statements of a cell and
// are not stored. KeptPrefix begins the names of generated functions that a namespace does store.
const (
	ReservedPrefix = "__"
	KeptPrefix     = "__lit_"
)

// Captured is a variable that a function value has captured.
type Captured struct {
	Name  string
	Type  types.Type
	Value reflect.Value // addressable copy
}

// DescribeFunc describes the function value word. It returns an error if no name identifies the
// function in another process.
func (p *Incremental) DescribeFunc(word rtype.Pointer) (f FuncDescription, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = p.loadError(r)
		}
	}()
	fn := rtype.FuncOf(word)
	if fn == nil {
		name, ok := p.nativeNames.Load(word)
		if !ok {
			return f, errors.New("a compiled function that no package exports")
		}
		return FuncDescription{Name: name.(string)}, nil
	}
	body, ok := fn.Body.(*closureBody)
	if !ok {
		return f, errors.New("a compiled function that no package exports")
	}
	if f, err = describeCode(body.code().fn); err != nil {
		return f, err
	}
	at := regs{}
	for _, v := range body.code().fn.FreeVars {
		t := p.typeOf(v.Type())
		mem := rtype.New(t.runtimeType)
		t.store(mem, pointerAt(fn.Ptrs, at.ptr), pointerAt(fn.Nums, at.num))
		at = at.plus(t.size)
		f.Captured = append(f.Captured, Captured{v.Name(), v.Type(), rtype.Value(t.runtimeType, mem)})
	}
	return f, nil
}

// pointerAt returns the address of s[i], or nil if s is shorter.
func pointerAt[T any](s []T, i int32) rtype.Pointer {
	if int(i) >= len(s) {
		return nil
	}
	return rtype.PointerTo(&s[i])
}

// describeCode returns the description of a function without its captured variables.
func describeCode(fn *ssa.Function) (f FuncDescription, err error) {
	// The loop climbs to the declared function, root. path leads from root to fn, as in "#1#2".
	// literalPath is the same path with the outermost function literal counted as the first one.
	path, literalPath := "", ""
	var literal *ast.FuncLit
	root := fn
	for ; root.Parent() != nil; root = root.Parent() {
		if lit, ok := root.Syntax().(*ast.FuncLit); ok {
			literal, literalPath = lit, "#1"+path
		}
		for i, x := range root.Parent().AnonFuncs {
			if x == root {
				path = fmt.Sprintf("#%d%s", i+1, path)
			}
		}
	}
	obj, _ := root.Object().(*types.Func)
	if o := root.Origin(); o != nil {
		obj, _ = o.Object().(*types.Func)
	}
	if obj == nil || obj.Pkg() == nil {
		return f, errors.New("a function without a declaration")
	}
	args := root.TypeArgs()
	args = args[len(args)-obj.Signature().TypeParams().Len():] // skips the receiver's type arguments
	method := func(kind string, recv types.Type) (string, []types.Type) {
		return kind + " " + fullTypeString(recv) + " " + obj.Name() + typeArgList(args), append([]types.Type{recv}, args...)
	}
	switch {
	case strings.HasPrefix(root.Synthetic, "bound method wrapper"):
		f.Name, f.Types = method("bound", root.FreeVars[0].Type())
	case strings.HasPrefix(root.Synthetic, "thunk"):
		f.Name, f.Types = method("method", root.Params[0].Type())
	case strings.HasPrefix(obj.Name(), ReservedPrefix) && !strings.HasPrefix(obj.Name(), KeptPrefix):
		if literal == nil {
			return f, errors.New("a function that exists only while its cell runs")
		}
		f.Name, f.Literal = literalPath, literal
		return f, nil
	case root.Signature.Recv() != nil && root.Origin() != nil:
		f.Name, f.Types = method("instance", root.Signature.Recv().Type())
	default:
		f.Name, f.Types = shortName(obj)+typeArgList(args), args
	}
	f.Name += path
	if obj.Pkg().Path() == MainPath && !types.IsInterface(receiverType(obj)) {
		f.Declared = obj
	}
	return f, nil
}

// typeArgList returns type arguments in brackets, or "" if there are none.
func typeArgList(args []types.Type) string {
	if len(args) == 0 {
		return ""
	}
	texts := make([]string, len(args))
	for i, a := range args {
		texts[i] = fullTypeString(a)
	}
	return "[" + strings.Join(texts, ",") + "]"
}

// cutTypeArgList splits the type arguments off the end of a name: "f[int]" gives "f" and "[int]".
func cutTypeArgList(name string) (before, list string) {
	depth, plain := 0, withoutTags(name)
	for i := len(name) - 1; i >= 0; i-- {
		switch plain[i] {
		case ']':
			depth++
		case '[':
			depth--
		}
		if depth == 0 && plain[i] == '[' {
			return name[:i], name[i:]
		} else if depth == 0 {
			break
		}
	}
	return name, ""
}

// withoutTags returns a name with spaces in place of the tags of its structs, which can hold any
// character.
func withoutTags(name string) string {
	for {
		i := strings.IndexByte(name, '"')
		if i < 0 {
			return name
		}
		tag, _ := strconv.QuotedPrefix(name[i:])
		size := max(len(tag), 1) // only a corrupt name has a single quotation mark
		name = name[:i] + strings.Repeat(" ", size) + name[i+size:]
	}
}

// receiverType returns the type of a method's receiver. For a function it returns int, which the
// callers treat as neither an interface nor a named type.
func receiverType(f *types.Func) types.Type {
	r := f.Signature().Recv()
	if r == nil {
		return types.Typ[types.Int]
	}
	return r.Type()
}

// shortName returns the name of a function or method, such as "f" or "T.M". Outside of package
// main, the import path comes first.
func shortName(f *types.Func) string {
	name := f.Name()
	t := receiverType(f)
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	if n, ok := t.(*types.Named); ok {
		name = n.Obj().Name() + "." + name
	}
	if f.Pkg().Path() != MainPath {
		name = f.Pkg().Path() + "." + name
	}
	return name
}

// DeclarationKey returns the key under which a namespace stores the declaration of f: "f" or "T.M".
func DeclarationKey(f *types.Func) string { return shortName(f) }

// fullTypeString formats a type with complete import paths. It resolves aliases, which a variable
// does not depend on.
func fullTypeString(t types.Type) string { return gosrc.TypeString(t, (*types.Package).Path) }

// MakeFunc creates a function value of type rt from the name and the captured variables in a
// FuncDescription. scope contains the objects that the name may mention.
func (p *Incremental) MakeFunc(rt reflect.Type, name string, captured []reflect.Value, scope []types.Object) (word rtype.Pointer, err error) {
	defer func() {
		if r := recover(); r != nil {
			word, err = nil, p.loadError(r)
		}
	}()
	fn, err := p.findCode(name, scope)
	if err != nil {
		return nil, err
	}
	if len(captured) != len(fn.FreeVars) {
		return nil, fmt.Errorf("the function captures %d variables, but the stored value has %d", len(fn.FreeVars), len(captured))
	}
	if st := p.reflectOf(withoutReceiver(fn.Signature)); !st.ConvertibleTo(rt) {
		return nil, fmt.Errorf("the function has type %s, which does not fit the variable's type %s", st, rt)
	}
	if len(captured) == 0 {
		return p.funcValue(fn), nil
	}
	var ptrs []rtype.Pointer
	var nums []uint64
	for i, v := range fn.FreeVars {
		t := p.typeOf(v.Type())
		if captured[i].Type() != t.reflectType {
			return nil, fmt.Errorf("the function captures a %s, but the stored value has a %s", t.reflectType, captured[i].Type())
		}
		// One more element each, so that element 0 has an address even if t needs no such register.
		ps, ns := make([]rtype.Pointer, t.size.ptr+1), make([]uint64, t.size.num+1)
		t.load(rtype.PointerTo(&ps[0]), rtype.PointerTo(&ns[0]), rtype.ValueAddr(captured[i]))
		ptrs, nums = append(ptrs, ps[:t.size.ptr]...), append(nums, ns[:t.size.num]...)
	}
	return p.funcMaker(fn.Signature).Make(p.closureBodyOf(fn), ptrs, nums).Value(), nil
}

// CapturedParams returns an entry for each variable that the function with a name from
// FuncDescription captures: its name if it is a parameter of the surrounding declaration, and
// otherwise "".
func (p *Incremental) CapturedParams(name string, scope []types.Object) ([]string, error) {
	fn, err := p.findCode(name, scope)
	if err != nil {
		return nil, err
	}
	declared := fn
	for declared.Parent() != nil {
		declared = declared.Parent()
	}
	names := make([]string, len(fn.FreeVars))
	for i, v := range fn.FreeVars {
		if slices.ContainsFunc(declared.Params, func(param *ssa.Parameter) bool { return param.Pos() == v.Pos() }) {
			names[i] = v.Name()
		}
	}
	return names, nil
}

// findCode returns the function with a name from FuncDescription.
func (p *Incremental) findCode(name string, scope []types.Object) (*ssa.Function, error) {
	path := ""
	if i := strings.IndexByte(withoutTags(name), '#'); i >= 0 {
		name, path = name[:i], name[i+1:]
	}
	fn, err := p.findDeclaredCode(name, scope)
	if err != nil || path == "" {
		return fn, err
	}
	for step := range strings.SplitSeq(path, "#") {
		i, err := strconv.Atoi(step)
		if err != nil || i < 1 || i > len(fn.AnonFuncs) {
			return nil, fmt.Errorf("there is no function literal number %s", step)
		}
		fn = fn.AnonFuncs[i-1]
	}
	return fn, nil
}

func (p *Incremental) findDeclaredCode(name string, scope []types.Object) (*ssa.Function, error) {
	switch kind, rest, _ := strings.Cut(name, " "); {
	case rest == "": // a plain name such as "f" or "T.M"
	case kind == "bound", kind == "method", kind == "instance":
		return p.findMethodCode(kind, rest, scope)
	}
	for _, o := range scope {
		if f, ok := o.(*types.Func); ok && f.Name() == name {
			return p.Func(f), nil
		}
	}
	if t, m, ok := strings.Cut(name, "."); ok && token.IsIdentifier(t) && token.IsIdentifier(m) {
		for _, o := range scope {
			if tn, ok := o.(*types.TypeName); ok && tn.Name() == t {
				x, _, _ := types.LookupFieldOrMethod(tn.Type(), true, tn.Pkg(), m)
				if f, ok := x.(*types.Func); ok {
					return p.Func(f), nil
				}
			}
		}
	}
	// The name belongs to another package or has type arguments, so it needs a snippet.
	return p.functionOf("int", name, scope)
}

// findMethodCode returns the code of a method. The name consists of the receiver's type and the
// method's name.
func (p *Incremental) findMethodCode(kind, name string, scope []types.Object) (*ssa.Function, error) {
	name, args := cutTypeArgList(name)
	recv, method, ok := strings.CutLast(name, " ")
	if !ok || !token.IsIdentifier(method) {
		return nil, errors.New("invalid name of a method")
	}
	switch {
	case kind == "bound":
		return p.functionOf(recv, "__r."+method+args, scope)
	case kind == "method":
		return p.functionOf("int", "("+recv+")."+method+args, scope)
	case args != "":
		return p.genericMethodCode(recv, method+args, scope)
	}
	t, _, err := p.ParseType(recv, scope)
	if err != nil {
		return nil, err
	}
	for m := range types.NewMethodSet(t).Methods() {
		if m.Obj().Name() == method && len(m.Index()) == 1 { // not promoted from a field
			return p.prog.MethodValue(m), nil
		}
	}
	return nil, fmt.Errorf("the type %s has no method %s", recv, method)
}

// genericMethodCode returns the instance of a generic method. Package ssa creates it only for code
// that uses it.
func (p *Incremental) genericMethodCode(recv, method string, scope []types.Object) (*ssa.Function, error) {
	wrapper, err := p.functionOf(recv, "__r."+method, scope)
	if err != nil {
		return nil, err
	}
	for _, in := range wrapper.Blocks[0].Instrs {
		if call, ok := in.(*ssa.Call); ok {
			return call.Call.StaticCallee(), nil
		}
	}
	return nil, fmt.Errorf("the type %s has no method %s", recv, method)
}

// functionOf returns the function that an expression denotes. The expression can use the variable
// __r, whose type is recv. Callers that need no such variable pass "int".
func (p *Incremental) functionOf(recv, expr string, scope []types.Object) (*ssa.Function, error) {
	pkg, err := p.loadSnippet("func __probe(__r "+recv+") any { return "+expr+" }", scope)
	if err != nil {
		return nil, err
	}
	for _, b := range p.Func(pkg.Lookup("__probe").(*types.Func)).Blocks {
		for _, in := range b.Instrs {
			switch in := in.(type) {
			case *ssa.MakeClosure:
				return in.Fn.(*ssa.Function), nil
			case *ssa.MakeInterface:
				if fn, ok := in.X.(*ssa.Function); ok {
					return fn, nil
				}
			}
		}
	}
	return nil, errors.New("the name does not denote a function")
}

// ParseType returns the type with the given text, which must contain complete import paths.
func (p *Incremental) ParseType(text string, scope []types.Object) (types.Type, reflect.Type, error) {
	pkg, err := p.loadSnippet("type __type = []"+text, scope) // an alias of a type from another file does not load
	if err != nil {
		return nil, nil, err
	}
	t := types.Unalias(types.Unalias(pkg.Lookup("__type").Type()).(*types.Slice).Elem())
	rt, err := p.ReflectType(t)
	return t, rt, err
}

// CanName reports whether ParseType and MakeFunc find a type of another package than main by its
// name. They find no type of a package that programs cannot import.
func (p *Incremental) CanName(o *types.TypeName) bool {
	pkg, err := p.importer.Import(o.Pkg().Path())
	return err == nil && pkg.Scope().Lookup(o.Name()) != nil
}

// loadSnippet loads a declaration in which types have complete import paths.
func (p *Incremental) loadSnippet(decl string, scope []types.Object) (*types.Scope, error) {
	key := snippetKey{decl: decl}
	if len(scope) > 0 {
		key.scope = scope[0]
	}
	if s := p.snippets[key]; s != nil {
		return s, nil
	}
	src, private := addImports(decl)
	views, err := p.privateViews(private)
	if err != nil {
		return nil, err
	}
	f, err := parser.ParseFile(token.NewFileSet(), "", src, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	stripPositions(f)
	s, err := p.LoadWithViews(f, scope, views)
	if err != nil {
		return nil, err
	}
	if p.snippets == nil || len(p.snippets) >= maxSnippets {
		p.snippets = map[snippetKey]*types.Scope{}
	}
	p.snippets[key] = s
	return s, nil
}

// privateViewPrefix precedes the import path of a package in the path of the view that has its
// unexported names.
const privateViewPrefix = viewName + "/"

// privateViews returns a view of each package: a list of its unexported types, which a snippet can
// import. A cell cannot write the name of an unexported type, but its values can have such a type:
// the method value binary.LittleEndian.Uint32 has a receiver of type binary.littleEndian.
func (p *Incremental) privateViews(paths []string) (map[string][]types.Object, error) {
	views := map[string][]types.Object{}
	for _, path := range paths {
		pkg, err := p.importer.Import(path)
		if err != nil {
			return nil, err
		}
		for _, name := range pkg.Scope().Names() {
			if o, ok := pkg.Scope().Lookup(name).(*types.TypeName); ok && !o.Exported() {
				views[privateViewPrefix+path] = append(views[privateViewPrefix+path], o)
			}
		}
	}
	return views, nil
}

// snippetKey identifies a declaration in a scope. Scopes in which a name has different meanings
// have no object in common.
type snippetKey struct {
	decl  string
	scope types.Object
}

// maxSnippets is the greatest number of results that loadSnippet caches.
const maxSnippets = 1000

// stripPositions replaces all valid positions in f by 1, because they belong to another file set.
func stripPositions(f *ast.File) {
	ast.Inspect(f, func(n ast.Node) bool {
		if n == nil {
			return false
		}
		v := reflect.ValueOf(n).Elem()
		for i := range v.NumField() {
			if x := v.Field(i); x.Type() == reflect.TypeFor[token.Pos]() && x.CanSet() && x.Int() != 0 {
				x.SetInt(1) // not 0, which is token.NoPos
			}
		}
		return true
	})
}

// addImports converts a declaration with complete import paths to a file with import declarations.
// It also returns the packages whose unexported types the file takes from privateViews.
func addImports(decl string) (file string, private []string) {
	var s scanner.Scanner
	fset := token.NewFileSet()
	s.Init(fset.AddFile("", -1, len(decl)), []byte(decl), func(token.Position, string) {}, 0)
	var toks []struct {
		tok token.Token
		lit string
	}
	for {
		_, t, lit := s.Scan()
		if t == token.EOF || t == token.SEMICOLON && lit == "\n" {
			break
		}
		if lit == "" || t.IsOperator() {
			lit = t.String()
		}
		toks = append(toks, struct {
			tok token.Token
			lit string
		}{t, lit})
	}
	is := func(i int, t token.Token) bool { return i < len(toks) && toks[i].tok == t }
	imports := map[string]string{}
	var head, body strings.Builder
	importAs := func(path string) string {
		if imports[path] == "" {
			imports[path] = fmt.Sprintf("__p%d", len(imports))
			fmt.Fprintf(&head, "import %s %q\n", imports[path], path)
		}
		return imports[path]
	}
	for i := 0; i < len(toks); i++ {
		// Go's scanner splits "math/big.Int" into math, /, big, the period and Int. Join the tokens
		// of such an import path; j is the last of them.
		path, j := toks[i].lit, i
		for is(i, token.IDENT) && is(j+2, token.IDENT) && (is(j+1, token.QUO) || is(j+1, token.PERIOD) && is(j+3, token.QUO)) {
			path += toks[j+1].lit + toks[j+2].lit // a period before a slash belongs to the path, as in gonum.org/v1
			j += 2
		}
		if is(i, token.IDENT) && is(j+1, token.PERIOD) && is(j+2, token.IDENT) && path != "__r" {
			if path != MainPath {
				name := importAs(path)
				if !token.IsExported(toks[j+2].lit) {
					name, private = importAs(privateViewPrefix+path), append(private, path)
				}
				body.WriteString(name + ".")
			}
			body.WriteString(toks[j+2].lit + " ")
			i = j + 2
			continue
		}
		body.WriteString(toks[i].lit + " ")
	}
	return "package main\n" + head.String() + body.String() + "\n", private
}
