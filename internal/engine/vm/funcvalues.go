package vm

import (
	"errors"
	"fmt"
	"go/ast"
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
// process. An rtype.Func keeps these variables like registers, as pointers and numbers.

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

// DescribeFunc describes a function value. It returns an error if no name identifies the
// function in another process.
func (p *Incremental) DescribeFunc(funcValue rtype.Pointer) (desc FuncDescription, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = p.loadError(r)
		}
	}()
	closure := rtype.FuncOf(funcValue)
	if closure == nil { // a native function
		name, ok := p.nativeNames.Load(funcValue)
		if !ok {
			return desc, errors.New("a compiled function that no package exports")
		}
		return FuncDescription{Name: name.(string)}, nil
	}
	body, ok := closure.Body.(*closureBody)
	if !ok {
		return desc, errors.New("a compiled function that no package exports")
	}
	if desc, err = describeCode(body.code().fn); err != nil {
		return desc, err
	}
	next := regs{}
	for _, freeVar := range body.code().fn.FreeVars {
		typ := p.typeOf(freeVar.Type())
		mem := rtype.New(typ.runtimeType)
		typ.store(mem, elementAddress(closure.Ptrs, next.ptr), elementAddress(closure.Nums, next.num))
		next = next.plus(typ.size)
		desc.Captured = append(desc.Captured, Captured{Name: freeVar.Name(), Type: freeVar.Type(), Value: rtype.Value(typ.runtimeType, mem)})
	}
	return desc, nil
}

// elementAddress returns the address of s[i], or nil if s is shorter.
func elementAddress[T any](s []T, i int32) rtype.Pointer {
	if int(i) >= len(s) {
		return nil
	}
	return rtype.PointerTo(&s[i])
}

// describeCode returns the description of a function without its captured variables.
func describeCode(fn *ssa.Function) (desc FuncDescription, err error) {
	place := placeOf(fn)
	if isStandIn(fn) {
		place = funcPlace{root: methodOfStandIn(fn)}
	}
	root := place.root
	decl, _ := root.Object().(*types.Func)
	if generic := root.Origin(); generic != nil {
		decl, _ = generic.Object().(*types.Func)
	}
	if decl == nil || decl.Pkg() == nil {
		return desc, errors.New("a function without a declaration")
	}
	typeArgs := root.TypeArgs()
	typeArgs = typeArgs[len(typeArgs)-decl.Signature().TypeParams().Len():] // skips the receiver's type arguments
	nameMethod := func(kind string, recv types.Type) {
		desc.Name = kind + " " + fullTypeString(recv) + " " + decl.Name() + typeArgList(typeArgs)
		desc.Types = append([]types.Type{recv}, typeArgs...)
	}
	isCellBody := strings.HasPrefix(decl.Name(), ReservedPrefix) && !strings.HasPrefix(decl.Name(), KeptPrefix)
	switch {
	case strings.HasPrefix(root.Synthetic, "bound method wrapper"): // a method value, x.M
		nameMethod("bound", root.FreeVars[0].Type())
	case strings.HasPrefix(root.Synthetic, "thunk") || isStandIn(fn): // a method expression, T.M
		nameMethod("method", fn.Params[0].Type())
	case isCellBody:
		if place.literal == nil {
			return desc, errors.New("a function that exists only while its cell runs")
		}
		return FuncDescription{Name: place.pathInLiteral, Literal: place.literal}, nil
	case root.Signature.Recv() != nil && root.Origin() != nil:
		nameMethod("instance", root.Signature.Recv().Type())
	default:
		desc.Name = shortName(decl) + typeArgList(typeArgs)
		desc.Types = typeArgs
	}
	desc.Name += place.path
	if decl.Pkg().Path() == MainPath && !types.IsInterface(receiverType(decl)) {
		desc.Declared = decl
	}
	return desc, nil
}

// funcPlace locates a function, which may be a literal inside other functions.
type funcPlace struct {
	root    *ssa.Function // the declared function that contains it, or the function itself
	path    string        // leads from root to the function, as in "#1#2"
	literal *ast.FuncLit  // the outermost function literal on that path, or nil
	// pathInLiteral is the path from a declaration that contains only that literal.
	pathInLiteral string
}

func placeOf(fn *ssa.Function) funcPlace {
	var place funcPlace
	for ; fn.Parent() != nil; fn = fn.Parent() {
		if literal, ok := fn.Syntax().(*ast.FuncLit); ok {
			place.literal = literal
			place.pathInLiteral = "#1" + place.path
		}
		if i := slices.Index(literalsOf(fn.Parent()), fn); i >= 0 {
			place.path = fmt.Sprintf("#%d%s", i+1, place.path)
		}
	}
	place.root = fn
	return place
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
	plain := withoutTags(name)
	depth := 0 // of the brackets, counted from the end
	for i := len(name) - 1; i >= 0; i-- {
		switch plain[i] {
		case ']':
			depth++
		case '[':
			depth--
		}
		if depth != 0 {
			continue
		}
		if plain[i] == '[' {
			return name[:i], name[i:]
		}
		break // the name does not end with a bracket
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
	recv := receiverType(f)
	if p, ok := recv.(*types.Pointer); ok {
		recv = p.Elem()
	}
	if n, ok := recv.(*types.Named); ok {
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
func (p *Incremental) MakeFunc(rt reflect.Type, name string, captured []reflect.Value, scope []types.Object) (funcValue rtype.Pointer, err error) {
	defer func() {
		if r := recover(); r != nil {
			funcValue, err = nil, p.loadError(r)
		}
	}()
	fn, err := p.findCode(name, scope)
	if err != nil {
		return nil, err
	}
	if len(captured) != len(fn.FreeVars) {
		return nil, fmt.Errorf("the function captures %d variables, but the stored value has %d", len(fn.FreeVars), len(captured))
	}
	if actual := p.reflectOf(withoutReceiver(fn.Signature)); !actual.ConvertibleTo(rt) {
		return nil, fmt.Errorf("the function has type %s, which does not fit the variable's type %s", actual, rt)
	}
	if len(captured) == 0 {
		return p.funcValue(fn), nil
	}
	var ptrs []rtype.Pointer
	var nums []uint64
	for i, freeVar := range fn.FreeVars {
		typ := p.typeOf(freeVar.Type())
		if captured[i].Type() != typ.reflectType {
			return nil, fmt.Errorf("the function captures a %s, but the stored value has a %s", typ.reflectType, captured[i].Type())
		}
		// One more element each, so that element 0 always has an address.
		varPtrs, varNums := make([]rtype.Pointer, typ.size.ptr+1), make([]uint64, typ.size.num+1)
		typ.load(rtype.PointerTo(&varPtrs[0]), rtype.PointerTo(&varNums[0]), rtype.ValueAddr(captured[i]))
		ptrs = append(ptrs, varPtrs[:typ.size.ptr]...)
		nums = append(nums, varNums[:typ.size.num]...)
	}
	return p.funcMaker(fn.Signature).Make(p.closureBodyOf(fn), ptrs, nums).Value(), nil
}

// CapturedParams takes a name from a FuncDescription, and returns an entry for each variable that
// this function captures. The entry is the variable's name if it is a parameter of the surrounding
// declaration, and otherwise "".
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
	path := "" // the numbers of function literals, as in "1#2"
	if i := strings.IndexByte(withoutTags(name), '#'); i >= 0 {
		name, path = name[:i], name[i+1:]
	}
	fn, err := p.findDeclaredCode(name, scope)
	if err != nil || path == "" {
		return fn, err
	}
	for step := range strings.SplitSeq(path, "#") {
		i, err := strconv.Atoi(step)
		literals := literalsOf(fn)
		if err != nil || i < 1 || i > len(literals) {
			return nil, fmt.Errorf("there is no function literal number %s", step)
		}
		fn = literals[i-1]
	}
	return fn, nil
}

func (p *Incremental) findDeclaredCode(name string, scope []types.Object) (*ssa.Function, error) {
	kind, rest, _ := strings.Cut(name, " ")
	if rest != "" && (kind == "bound" || kind == "method" || kind == "instance") {
		return p.findMethodCode(kind, rest, scope)
	}
	for _, obj := range scope {
		if fn, ok := obj.(*types.Func); ok && fn.Name() == name {
			return p.Func(fn), nil
		}
	}
	if method := methodInScope(name, scope); method != nil {
		return p.Func(method), nil
	}
	// The name belongs to another package or has type arguments, so it needs the type checker.
	return p.funcOfExpr(noReceiver, name, scope)
}

// methodInScope returns the method for a name of the form "T.M" whose type is in scope, or nil.
func methodInScope(name string, scope []types.Object) *types.Func {
	typeName, methodName, ok := strings.Cut(name, ".")
	if !ok || !token.IsIdentifier(typeName) || !token.IsIdentifier(methodName) {
		return nil
	}
	for _, obj := range scope {
		if recv, ok := obj.(*types.TypeName); ok && recv.Name() == typeName {
			member, _, _ := types.LookupFieldOrMethod(recv.Type(), true /* addressable */, recv.Pkg(), methodName)
			if method, ok := member.(*types.Func); ok {
				return method
			}
		}
	}
	return nil
}

// findMethodCode returns the code of a method. The name consists of the receiver's type and the
// method's name.
func (p *Incremental) findMethodCode(kind, name string, scope []types.Object) (*ssa.Function, error) {
	name, typeArgs := cutTypeArgList(name)
	recv, method, ok := strings.CutLast(name, " ")
	if !ok || !token.IsIdentifier(method) {
		return nil, errors.New("invalid name of a method")
	}
	switch {
	case kind == "bound":
		return p.funcOfExpr(recv, probeReceiver+"."+method+typeArgs, scope)
	case kind == "method":
		return p.funcOfExpr(noReceiver, "("+recv+")."+method+typeArgs, scope)
	case typeArgs != "":
		return p.genericMethodCode(recv, method+typeArgs, scope)
	}
	// An instance of a method that has no type parameters of its own.
	t, _, err := p.ParseType(recv, scope)
	if err != nil {
		return nil, err
	}
	for selection := range types.NewMethodSet(t).Methods() {
		if selection.Obj().Name() == method && len(selection.Index()) == 1 { // not promoted from a field
			return p.prog.MethodValue(selection), nil
		}
	}
	return nil, fmt.Errorf("the type %s has no method %s", recv, method)
}

// genericMethodCode returns the instance of a generic method. Package ssa creates it only for code
// that uses it, so this function asks for a method value, whose wrapper calls the instance.
func (p *Incremental) genericMethodCode(recv, method string, scope []types.Object) (*ssa.Function, error) {
	wrapper, err := p.funcOfExpr(recv, probeReceiver+"."+method, scope)
	if err != nil {
		return nil, err
	}
	for _, ssaInstr := range wrapper.Blocks[0].Instrs {
		if call, ok := ssaInstr.(*ssa.Call); ok {
			return call.Call.StaticCallee(), nil
		}
	}
	return nil, fmt.Errorf("the type %s has no method %s", recv, method)
}
