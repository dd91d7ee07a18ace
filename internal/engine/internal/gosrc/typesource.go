package gosrc

import (
	"fmt"
	"go/types"
	"slices"
	"strconv"
	"strings"
)

// CheckWritable returns an error if source at the top level of the package self cannot name a type,
// because a part of the type is local to a function, or private to another package.
func CheckWritable(t types.Type, self *types.Package) error {
	return checkWritable(t, self, map[types.Type]bool{})
}

func checkWritable(t types.Type, self *types.Package, seen map[types.Type]bool) error {
	if seen[t] {
		return nil
	}
	seen[t] = true
	checkAll := func(ts ...types.Type) error {
		for _, t := range ts {
			if err := checkWritable(t, self, seen); err != nil {
				return err
			}
		}
		return nil
	}
	switch t := t.(type) {
	case *types.Alias:
		return checkAll(types.Unalias(t))
	case *types.Named:
		typeName := t.Obj()
		if typeName.Pkg() != nil && typeName.Parent() != typeName.Pkg().Scope() {
			return fmt.Errorf("its type %s is declared inside a function: declare it at top level", typeName.Name())
		}
		if typeName.Pkg() != nil && typeName.Pkg() != self && !IsImportedNamespace(typeName.Pkg()) && !typeName.Exported() {
			return fmt.Errorf("its type %s is not exported by its package: convert the value to another type", t)
		}
		return checkAll(slices.Collect(t.TypeArgs().Types())...)
	case *types.Pointer:
		return checkAll(t.Elem())
	case *types.Slice:
		return checkAll(t.Elem())
	case *types.Array:
		return checkAll(t.Elem())
	case *types.Chan:
		return checkAll(t.Elem())
	case *types.Map:
		return checkAll(t.Key(), t.Elem())
	case *types.Signature:
		return checkAll(t.Params(), t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			if err := checkAll(v.Type()); err != nil {
				return err
			}
		}
	case *types.Struct:
		for f := range t.Fields() {
			if !f.Exported() && f.Pkg() != self && !IsImportedNamespace(f.Pkg()) {
				return fmt.Errorf("its type has the unexported field %s of another package", f.Name())
			}
			if err := checkAll(f.Type()); err != nil {
				return err
			}
		}
	case *types.Interface:
		for m := range t.ExplicitMethods() {
			if err := checkAll(m.Type()); err != nil {
				return err
			}
		}
	}
	return nil
}

// TypeWriter writes types as Go source. It omits parameter names, because a parameter may have the
// name of a variable or type. The callbacks write named types and type parameters.
type TypeWriter struct {
	strings.Builder
	Named func(w *TypeWriter, t *types.Named)
	Param func(w *TypeWriter, t *types.TypeParam)
	Bad   func(t types.Type) // called for a type that cannot be written
}

// TypeString returns the source of a type. The callback qualifier returns the name of a package, or
// "" to omit it.
func TypeString(t types.Type, qualifier func(*types.Package) string) string {
	w := &TypeWriter{
		Param: func(w *TypeWriter, t *types.TypeParam) { w.WriteString(t.Obj().Name()) },
		Bad:   func(types.Type) {},
	}
	w.Named = func(w *TypeWriter, t *types.Named) {
		typeName := t.Obj()
		if typeName.Pkg() != nil {
			if name := qualifier(typeName.Pkg()); name != "" {
				w.WriteString(name + ".")
			}
		}
		w.WriteString(typeName.Name())
		for i := range t.TypeArgs().Len() {
			if i == 0 {
				w.WriteByte('[')
			} else {
				w.WriteString(", ")
			}
			w.WriteType(t.TypeArgs().At(i))
		}
		if t.TypeArgs().Len() > 0 {
			w.WriteByte(']')
		}
	}
	w.WriteType(t)
	return w.String()
}

var chanPrefix = [...]string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}

// WriteType writes the source of t.
func (w *TypeWriter) WriteType(t types.Type) {
	switch t := t.(type) {
	case *types.Basic:
		w.WriteString(types.Default(t).(*types.Basic).Name())
	case *types.Alias:
		w.WriteType(types.Unalias(t))
	case *types.TypeParam:
		w.Param(w, t)
	case *types.Named:
		w.Named(w, t)
	case *types.Pointer:
		w.WriteByte('*')
		w.WriteType(t.Elem())
	case *types.Slice:
		w.WriteString("[]")
		w.WriteType(t.Elem())
	case *types.Array:
		fmt.Fprintf(w, "[%d]", t.Len())
		w.WriteType(t.Elem())
	case *types.Map:
		w.WriteString("map[")
		w.WriteType(t.Key())
		w.WriteByte(']')
		w.WriteType(t.Elem())
	case *types.Chan:
		w.WriteString(chanPrefix[t.Dir()])
		w.WriteByte('(')
		w.WriteType(t.Elem())
		w.WriteByte(')')
	case *types.Signature:
		w.WriteString("func")
		w.writeSignature(t)
	case *types.Struct:
		w.writeStruct(t)
	case *types.Interface:
		w.writeInterface(t)
	default:
		w.Bad(t)
		w.WriteString("int") // a placeholder; Bad has reported the type
	}
}

func (w *TypeWriter) writeSignature(t *types.Signature) {
	w.WriteByte('(')
	for i := range t.Params().Len() {
		if i > 0 {
			w.WriteString(", ")
		}
		paramType := t.Params().At(i).Type()
		if t.Variadic() && i == t.Params().Len()-1 {
			w.WriteString("...")
			paramType = paramType.(*types.Slice).Elem()
		}
		w.WriteType(paramType)
	}
	w.WriteString(")")
	if t.Results().Len() == 0 {
		return
	}
	w.WriteString(" (")
	for i := range t.Results().Len() {
		if i > 0 {
			w.WriteString(", ")
		}
		w.WriteType(t.Results().At(i).Type())
	}
	w.WriteByte(')')
}

func (w *TypeWriter) writeStruct(t *types.Struct) {
	w.WriteString("struct{")
	for i := range t.NumFields() {
		if i > 0 {
			w.WriteString("; ")
		}
		f := t.Field(i)
		if !f.Embedded() {
			w.WriteString(f.Name() + " ")
		}
		w.WriteType(f.Type())
		if t.Tag(i) != "" {
			w.WriteString(" " + strconv.Quote(t.Tag(i)))
		}
	}
	w.WriteByte('}')
}

func (w *TypeWriter) writeInterface(t *types.Interface) {
	if t.NumExplicitMethods() == 0 && t.NumEmbeddeds() == 0 {
		w.WriteString("any")
		return
	}
	w.WriteString("interface{")
	for i := range t.NumExplicitMethods() {
		if i > 0 {
			w.WriteString("; ")
		}
		f := t.ExplicitMethod(i)
		w.WriteString(f.Name())
		w.writeSignature(f.Signature())
	}
	for i := range t.NumEmbeddeds() {
		if i > 0 || t.NumExplicitMethods() > 0 {
			w.WriteString("; ")
		}
		w.WriteType(t.EmbeddedType(i))
	}
	w.WriteByte('}')
}
