package gotypes

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unsafe"

	"farm/internal/value/codec"
	"farm/internal/value/schema"
	"farm/internal/value/track"
)

// Receiver is a struct of a compiled program whose fields are variables of a namespace. It serves
// farm's runtime for programs. It is not safe for concurrent use.
type Receiver struct {
	Pointer reflect.Value // to the struct
	Roots   []codec.Root  // the stored fields
	Codec   codec.Codec   // encodes them as cells do
	Tracker track.Tracker // knows the units that Decode has read

	plan   *codec.Plan
	types  *programTypes
	schema schema.Receiver // the last result of Schema
	others []reflect.Type  // as in NewReceiver
}

// NewReceiver returns a zero struct. The types in the list others get their names in the namespace
// before any further type of the executable with the same name. importable lists the packages that
// cells can import. The error is an *codec.UnserializableError for a field whose type no namespace
// can keep.
func NewReceiver(rt reflect.Type, others []reflect.Type, importable []string, lim codec.Limits) (*Receiver, error) {
	return newReceiver(rt, others, newProgramTypes(importable, nil), lim)
}

// WithInstances returns a zero struct of the same type that stores some instances of generic types
// as a cell does. names has the instances whose generic types the namespace keeps, as in
// schema.Binding.Instances.
func (r *Receiver) WithInstances(names []string) (*Receiver, error) {
	t := newProgramTypes(r.types.importable, nil)
	t.instances = names
	return newReceiver(r.plan.Type, r.others, t, r.Codec.Limits)
}

// newReceiver plans the struct and the other types with t, which must be new, and makes a root of
// each stored field.
func newReceiver(rt reflect.Type, others []reflect.Type, t *programTypes, lim codec.Limits) (*Receiver, error) {
	kept := keptFields(rt)
	for _, f := range kept {
		t.reserved = append(t.reserved, f.Name)
	}
	t.receiver = rt
	plan := t.planOf(rt)
	t.receiver = nil
	r := &Receiver{Pointer: reflect.New(rt), Codec: codec.Codec{Limits: lim, Engine: t}, plan: plan, types: t, others: others}
	if path, reason := findUnstorable(r.plan, map[*codec.Plan]bool{}); reason != "" {
		return nil, &codec.UnserializableError{Variable: strings.TrimPrefix(path, "."), Reason: reason}
	}
	for _, other := range others {
		t.planOf(other)
	}
	// Every process of the program knows the types up to here, and has given them the same names.
	t.started = true
	t.atStart = t.clone()
	t.declareType(r.plan)
	for i, f := range r.plan.Fields {
		v := settable(r.Pointer.Elem().FieldByIndex(kept[i].Index))
		r.Roots = append(r.Roots, codec.Root{Name: f.Name, Type: codec.CompiledType{Plan: f.Plan}, Value: v})
	}
	r.Roots, _ = codec.SortRoots(r.Roots) // cannot fail, because the names of fields differ
	// Instances are listed only once, because a type in an interface is stored before the namespace
	// learns of that type.
	r.schema.Instances = r.findInstances()
	r.schema = r.declarations()
	return r, nil
}

// Another returns a zero struct of the same type, without planning the types again. It starts with
// the schema of r, and types in interfaces extend only the schema of the struct that holds them.
// The two must not be used concurrently.
func (r *Receiver) Another() *Receiver { return r.At(reflect.New(r.plan.Type)) }

// At is like Another for an existing struct.
func (r *Receiver) At(pointer reflect.Value) *Receiver {
	types := *r.types
	other := &Receiver{Pointer: pointer, Roots: slices.Clone(r.Roots), Codec: r.Codec, plan: r.plan, types: &types, schema: r.schema, others: r.others}
	other.Codec.Engine = other.types
	// Each root lies at the same offset in the other struct.
	for i, root := range r.Roots {
		offset := root.Value.UnsafeAddr() - r.Pointer.Pointer()
		other.Roots[i].Value = reflect.NewAt(root.Value.Type(), unsafe.Add(other.Pointer.UnsafePointer(), offset)).Elem()
	}
	return other
}

// Schema returns the declarations of the fields. Its types grow when the codec finds a further type
// in an interface. The caller must not change them.
func (r *Receiver) Schema() schema.Receiver {
	if len(r.schema.Types) != len(r.types.decls) {
		r.schema = r.declarations()
	}
	return r.schema
}

func (r *Receiver) declarations() schema.Receiver {
	declared := schema.Receiver{Name: r.plan.Name, Types: r.types.decls, Instances: r.schema.Instances}
	for _, f := range r.plan.Fields {
		declared.Fields = append(declared.Fields, schema.Decl{Name: f.Name, Type: r.types.declareType(f.Plan)})
	}
	for f := range r.plan.Type.Fields() {
		if isNeverStored(f.Tag) {
			declared.Discards = append(declared.Discards, f.Name)
		}
	}
	declared.Interfaces = r.findInterfaces()
	for _, decl := range declared.Types {
		p := r.types.declared[decl.Name]
		if !hasOwnJSON(p) {
			continue
		}
		declared.OwnJSON = append(declared.OwnJSON, decl.Name)
		if !codec.StoresItself(p) && isSettable(p.Type) {
			// A second mark lets JSON set the values of this type.
			declared.OwnJSON = append(declared.OwnJSON, decl.Name+settableSuffix)
		}
	}
	return declared
}

// Decode sets the fields of a unit. Their types can be other versions of the stored types. If adopt
// is set, a single field also takes a value of another type that it can hold without a loss.
func (r *Receiver) Decode(u codec.Unit, adopt bool) (err error) {
	defer codec.RecoverError(&err)
	var roots []codec.Root
	for _, name := range u.Names {
		i := slices.IndexFunc(r.Roots, func(root codec.Root) bool { return root.Name == name })
		if i < 0 {
			return fmt.Errorf("%s is not a field", name)
		}
		roots = append(roots, r.Roots[i])
	}
	err = r.Tracker.Decode(r.Codec, u.Data, roots)
	if err != nil {
		// The stored types may be other versions of the fields' types.
		switch converted, refusal := r.convert(u.Data, roots, adopt); {
		case refusal != nil:
			return refusal
		case converted != nil:
			err = r.Codec.Decode(converted, roots)
		}
	}
	if e, ok := errors.AsType[*codec.CorruptError](err); ok {
		return errors.New(codec.DeclaredName(e.Reason))
	}
	return err
}

// convert returns a unit with the types of its fields. It returns neither a unit nor an error if
// the error of the decoder explains the difference better. It panics with the errors of Convert.
func (r *Receiver) convert(unit []byte, roots []codec.Root, adopt bool) ([]byte, error) {
	if len(roots) == 1 && !discardsField(r.plan, roots[0].Name) {
		stored, to := openFirstRoot(unit), codec.PlanOf(roots[0].Type, nil)
		// Prefer evolve, because only it finds the program's types in interfaces. This matters
		// after a receiver has been renamed, when all its fields are adopted.
		if adopt && stored.isVersionOf(to) {
			var evolved []byte
			// After an error, the conversion below may still succeed, and otherwise reports the
			// error.
			_ = codec.Caught(func() { evolved, _ = r.evolve(unit, roots) })
			if evolved != nil {
				return evolved, nil
			}
		}
		if adopt || Exact.keepsBodies(stored, to.SingleTable()) {
			return Exact.convert(stored, to), nil
		}
	}
	return r.evolve(unit, roots)
}
