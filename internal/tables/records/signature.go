package records

import (
	"context"
	"fmt"
	"go/types"
	"slices"
	"strings"

	"farm/internal/base/text/jsonfit"
)

// Signature has the types of a function. A type is nil if it is not known.
type Signature struct {
	Inputs  *Type // see Parameters
	Results *Type // without the error. Several results are a Tuple
}

// noValue is the name of the results of a function that returns at most an error.
const noValue = "no value"

// SignatureOf describes a function. sig can be nil.
func SignatureOf(sig *types.Signature) Signature {
	if sig == nil {
		return Signature{}
	}
	s, values := Signature{Inputs: Parameters(sig)}, jsonfit.Values(sig)
	if len(values) == 1 {
		s.Results = TypeOf(values[0].Type())
		return s
	}
	s.Results = &Type{Kind: Struct, Tuple: true, Name: noValue}
	var names []string
	for _, v := range values {
		t := TypeOf(v.Type())
		s.Results.Fields, names = append(s.Results.Fields, Field{Type: t}), append(names, t.Name)
	}
	if len(names) > 0 {
		s.Results.Name = "(" + strings.Join(names, ", ") + ")"
	}
	return s
}

type signatureKey struct{}

// WithSignature returns a context that tells a map the types of its function. It is for a caller who has checked the code.
func WithSignature(ctx context.Context, sig *types.Signature) context.Context {
	return context.WithValue(ctx, signatureKey{}, sig)
}

// SignatureIn returns the types of WithSignature, which are unknown for another context.
func SignatureIn(ctx context.Context) Signature {
	sig, _ := ctx.Value(signatureKey{}).(*types.Signature)
	return SignatureOf(sig)
}

// ListOf returns the type of a list. A nil type of the elements stands for any.
func ListOf(element *Type) *Type {
	if element == nil {
		return &Type{Kind: List, Name: "a list", Elem: anyType}
	}
	return &Type{Kind: List, Name: "[]" + element.Name, Elem: element}
}

// CheckFit returns an error if the JSON of one type cannot fill another type, or would leave a field zero that cannot
// do without a value. It has the rules of jsonfit.CheckFold for types whose code is not at hand. A type that fits can still
// have values that do not, such as a nil pointer or a number that is too large.
func CheckFit(from, to *Type) error { return comparison{}.fit(from, to) }

// comparison has the pairs of types that are being compared, so that recursive types have an end.
type comparison map[[2]string]bool

func (c comparison) fit(from, to *Type) error {
	from, to = from.complete(), to.complete()
	pair := [2]string{from.Name, to.Name}
	isOpen := from.writes || from.Kind == Any || from.Kind == Other || from.method != noMethod ||
		to.Kind == Any || to.Kind == Other || to.method != noMethod
	if c[pair] || (isOpen && from.Kind != Time) || from.Quoted || to.Quoted {
		return nil
	}
	c[pair] = true
	isList := from.Kind == List || (from.Kind == Bytes && from.array) // a slice of bytes is a text
	switch {
	case from.Kind == Time:
		if slices.Contains([]Kind{Time, String, Any, Other}, to.Kind) {
			return nil
		}
	case from.Tuple || to.Tuple:
		return c.tuple(from, to)
	case isList && (to.Kind == List || to.Kind == Bytes):
		if !from.array || !to.resizes(from.length) {
			return c.fit(from.Elem, to.Elem)
		}
	case from.Kind == Struct && to.Kind == Struct:
		return c.structs(from, to)
	case from.Kind == Struct && to.Kind == Map:
		for _, f := range from.Fields {
			if err := c.fit(f.Type, to.Elem); err != nil {
				return fmt.Errorf("field %s: %w", f.Name, err)
			}
		}
		return nil
	case from.Kind == Map && to.Kind == Map:
		return c.fit(from.Elem, to.Elem)
	case from.Kind == to.Kind, from.isNumber() && to.isNumber(), from.Kind == String && to.Kind == Time:
		return nil
	case from.Kind == Map && to.Kind == Struct: // only the values have the names
		return nil
	}
	return misfit(from, to)
}

func misfit(from, to *Type) error { return fmt.Errorf("%s does not fit %s", from.Name, to.Name) }

func (t *Type) isNumber() bool { return t.Kind == Integer || t.Kind == Float }

// tuple compares several results or several parameters, which JSON has as a list, with a list or with each other.
func (c comparison) tuple(from, to *Type) error {
	count := len(from.Fields)
	if !from.Tuple {
		count = len(to.Fields)
	}
	given, wanted := from.elements(count), to.elements(count)
	if count == 0 || len(given) != count || len(wanted) != count {
		return misfit(from, to)
	}
	for i := range count {
		if err := c.fit(given[i], wanted[i]); err != nil {
			return err
		}
	}
	return nil
}

// elements returns the types in a Tuple, or those in a list if it can have a number of elements. Other types have none.
func (t *Type) elements(count int) (list []*Type) {
	if t.Kind == List && !t.resizes(count) {
		return slices.Repeat([]*Type{t.Elem}, count)
	}
	if !t.Tuple {
		return nil
	}
	for _, f := range t.Fields {
		list = append(list, f.Type)
	}
	return list
}

// structs compares two structs. The second may omit fields. It may have further ones only if they can be missing.
func (c comparison) structs(from, to *Type) error {
	if len(to.Fields) == 0 && len(to.Private) > 0 && len(from.Fields) > 0 {
		return fmt.Errorf("%s has no exported field, so JSON cannot set it", to.Name)
	}
	given := map[*Field]*Type{}
	for _, f := range from.Fields {
		given[to.field(f.Name)] = f.Type
	}
	for i := range to.Fields {
		f := &to.Fields[i]
		source := given[f]
		if source == nil && (f.Type.Pointer || f.Type.Optional || f.behindPointer) {
			continue
		}
		if source == nil {
			return fmt.Errorf("%s has the field %s, which is no pointer and lacks the tag option omitempty, but the JSON of %s has the fields %q",
				to.Name, f.Name, from.Name, from.Names())
		}
		if err := c.fit(source, f.Type); err != nil {
			return fmt.Errorf("field %s: %w", f.Name, err)
		}
	}
	return nil
}
