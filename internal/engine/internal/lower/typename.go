package lower

import (
	"fmt"
	"go/types"
	"strconv"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// This file writes the names of types as package reflect prints them in compiled Go. Tags, %T and
// the texts of panics use these names. typesource.go writes types as source instead.

// typeArgsPrefix begins the name of a variable that records the type arguments of an instance of a
// generic type, as the parameters of its function type. The name of the instance follows. Only the
// type checker sees these variables; declaredName reads them to print a name such as
// main.List[int].
const typeArgsPrefix = gosrc.Reserved + "typeArgs"

var chanPrefixes = map[types.ChanDir]string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}

// typeName returns the text that %T prints for a type in compiled Go.
func (l *lowerer) typeName(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		return types.Typ[t.Kind()].Name()
	case *types.Named:
		return l.declaredName(t)
	case *types.Pointer:
		return "*" + l.typeName(t.Elem())
	case *types.Slice:
		return "[]" + l.typeName(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), l.typeName(t.Elem()))
	case *types.Map:
		return "map[" + l.typeName(t.Key()) + "]" + l.typeName(t.Elem())
	case *types.Chan:
		return chanPrefixes[t.Dir()] + l.typeName(t.Elem())
	case *types.Signature:
		return "func" + l.signatureName(t)
	case *types.Struct:
		return "struct" + inBraces(l.fieldNames(t))
	case *types.Interface:
		var methods []string
		for m := range t.Methods() {
			methods = append(methods, m.Id()+l.signatureName(m.Signature()))
		}
		return "interface" + inBraces(methods)
	}
	return t.String()
}

// declaredName is typeName for a named type.
func (l *lowerer) declaredName(t *types.Named) string {
	o := t.Obj()
	if o.Pkg() == nil {
		return o.Name()
	}
	args := l.pkg.Scope().Lookup(typeArgsPrefix + o.Name())
	if args == nil { // not an instance of a generic type
		return types.TypeString(t, (*types.Package).Name)
	}
	// The instance of List has a name such as "__List_1a2b3c4d5e".
	generic := o.Name()[len(gosrc.Reserved):strings.LastIndexByte(o.Name(), '_')]
	return o.Pkg().Name() + "." + generic + "[" + strings.Join(l.typeNames(args.Type().(*types.Signature).Params()), ",") + "]"
}

func (l *lowerer) typeNames(list *types.Tuple) (names []string) {
	for v := range list.Variables() {
		names = append(names, l.typeName(v.Type()))
	}
	return names
}

func (l *lowerer) signatureName(sig *types.Signature) string {
	params, results := l.typeNames(sig.Params()), l.typeNames(sig.Results())
	if sig.Variadic() {
		params[len(params)-1] = "..." + strings.TrimPrefix(params[len(params)-1], "[]")
	}
	text := "(" + strings.Join(params, ", ") + ")"
	switch len(results) {
	case 0:
		return text
	case 1:
		return text + " " + results[0]
	}
	return text + " (" + strings.Join(results, ", ") + ")"
}

func (l *lowerer) fieldNames(s *types.Struct) (fields []string) {
	for i := range s.NumFields() {
		text := l.typeName(s.Field(i).Type())
		if !s.Field(i).Embedded() {
			text = s.Field(i).Name() + " " + text
		}
		if s.Tag(i) != "" {
			text += " " + strconv.Quote(s.Tag(i))
		}
		fields = append(fields, text)
	}
	return fields
}

func inBraces(parts []string) string {
	if len(parts) == 0 {
		return " {}"
	}
	return " { " + strings.Join(parts, "; ") + " }"
}
