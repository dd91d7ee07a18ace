package records

import (
	"context"
	"errors"
	"fmt"
	"go/types"
	"regexp"
	"slices"
	"strings"

	"farm/internal/base/text/jsonfit"
)

// This file checks, before a job runs, that its results can be the inputs of its fold or of the
// next job. It compares the Types of the two functions, and needs no values.

// Signature has the types of a function. A type is nil if it is not known.
type Signature struct {
	Inputs  *Type  // see Parameters
	Results *Type  // without the error. Several results are a Tuple
	Columns []byte // from Schemas.Encode
}

// noValue is the name of the results of a function that returns at most an error.
const noValue = "no value"

// SignatureOf describes a function. sig can be nil.
func SignatureOf(sig *types.Signature) Signature {
	if sig == nil {
		return Signature{}
	}
	s := Signature{Inputs: Parameters(sig), Columns: SchemasOf(sig).Encode()}
	values := jsonfit.Values(sig)
	if len(values) == 1 {
		s.Results = TypeOf(values[0].Type())
		return s
	}
	s.Results = &Type{Kind: Struct, Tuple: true, Name: noValue}
	var names []string
	for _, v := range values {
		t := TypeOf(v.Type())
		s.Results.Fields = append(s.Results.Fields, Field{Type: t})
		names = append(names, t.Name)
	}
	if len(names) > 0 {
		s.Results.Name = "(" + strings.Join(names, ", ") + ")"
	}
	return s
}

type signatureKey struct{}

// WithSignature returns a context that carries the types of a job's function to the code that
// submits the job. It is for a caller that has already type-checked the function.
func WithSignature(ctx context.Context, sig *types.Signature) context.Context {
	return context.WithValue(ctx, signatureKey{}, sig)
}

// SignatureIn returns the types of WithSignature, which are unknown for another context.
func SignatureIn(ctx context.Context) Signature {
	sig, _ := ctx.Value(signatureKey{}).(*types.Signature)
	return SignatureOf(sig)
}

// listOf returns the type of a list. A nil type of the elements stands for any.
func listOf(element *Type) *Type {
	if element == nil {
		return &Type{Kind: List, Name: "a list", Elem: anyType}
	}
	return &Type{Kind: List, Name: "[]" + element.Name, Elem: element}
}

// CheckFit checks that the results of one job can be the inputs of another. It returns an error if
// the JSON of the type from cannot fill the type to, or would leave a required field zero. A type
// that fits can still have values that do not, such as a nil pointer or a number that is too large.
//
// exact means that the values also travel in farm's own encoding, which keeps their unexported
// fields. Only an identical type can read that encoding.
func CheckFit(from, to *Type, exact bool) error {
	return checkFit(from, to, exact && sameType(from, to))
}

// CheckAllFit is CheckFit for a parameter that gets a list of the values. A nil type of the values
// stands for any.
func CheckAllFit(from, to *Type, exact bool) error {
	element, _ := to.Element()
	return checkFit(listOf(from), to, exact && from != nil && element != nil && sameType(from, element))
}

// CheckFold returns an error if the results of the function call cannot be the arguments of the
// function fold. Results of the types of the parameters arrive exactly, and all others as JSON.
func CheckFold(call, fold *types.Signature) error {
	parameters := slices.Collect(fold.Params().Variables())
	// The two signatures can come from different runs of the type checker, so compare the texts.
	hasSameType := func(a, b *types.Var) bool {
		return types.TypeString(types.Unalias(a.Type()), nil) == types.TypeString(types.Unalias(b.Type()), nil)
	}
	if len(parameters) == 0 || slices.EqualFunc(jsonfit.Values(call), parameters, hasSameType) {
		return nil
	}
	if omitted := jsonfit.Omitted(call); omitted != "" {
		return errors.New(omitted)
	}
	for _, v := range parameters {
		if i, ok := v.Type().Underlying().(*types.Interface); ok && i.NumMethods() > 0 {
			return fmt.Errorf("JSON cannot set a value of the type %s", TypeOf(v.Type()).Name)
		}
	}
	results := SignatureOf(call).Results
	if err := (comparison{seen: map[[2]string]bool{}}).check(results, Parameters(fold)); err != nil {
		return fmt.Errorf("%w. Let the fold take the type of the results, which is %s", err, results.Name)
	}
	return nil
}

// OmitsZeros reports whether the JSON of a type can lack the key of a field because its value is
// zero.
func (t *Type) OmitsZeros() bool {
	if t == nil {
		return false
	}
	return t.Optional || t.Elem.OmitsZeros() || slices.ContainsFunc(t.Fields, func(f Field) bool { return f.Type.OmitsZeros() })
}

func checkFit(from, to *Type, exact bool) error {
	err := comparison{seen: map[[2]string]bool{}, exact: exact}.check(from, to)
	if err == nil || errors.Is(err, errPrivate) {
		return err
	}
	return fmt.Errorf("%w. Let the function take what that job gives it: %s", err, from.Name)
}

// errPrivate ends the message about an unexported field whose value would be lost.
var errPrivate = errors.New("so it would arrive as zero; export it, or give it the tag `json:\"-\"`")

// qualifier matches the name of a package in that of a type.
var qualifier = regexp.MustCompile(`\w+\.`)

// sameType reports whether two types have one name. A cell and a program can declare the same type
// in different packages.
func sameType(a, b *Type) bool {
	return !a.Tuple && qualifier.ReplaceAllString(a.Name, "") == qualifier.ReplaceAllString(b.Name, "")
}

// comparison is the state of one call of CheckFit.
type comparison struct {
	seen  map[[2]string]bool // the pairs of types whose comparison has begun, so that recursive types have an end
	exact bool               // the values keep their unexported fields, unless the declarations differ
}

// check returns an error if the JSON of the type from cannot fill the type to.
func (c comparison) check(from, to *Type) error {
	from, to = from.complete(), to.complete()
	pair := [2]string{from.Name, to.Name}
	// If a type has its own methods for JSON, or takes any value, only the values can tell whether
	// they fit, so accept the pair. A time has such methods too, but its form is known.
	isOpen := from.hasMarshaler || from.hasAnyForm() || to.hasAnyForm()
	// A Quoted type has its JSON inside a string, and is accepted without a check too.
	if c.seen[pair] || (isOpen && from.Kind != Time) || from.Quoted || to.Quoted {
		return nil
	}
	c.seen[pair] = true
	isList := from.Kind == List || (from.Kind == Bytes && from.isArray) // a slice of bytes is a text
	switch {
	case from.Kind == Time:
		if slices.Contains([]Kind{Time, String, Any, Other}, to.Kind) {
			return nil
		}
		return misfitError(from, to)
	case from.Tuple || to.Tuple:
		return c.checkTuple(from, to)
	case isList && (to.Kind == List || to.Kind == Bytes):
		if from.isArray && to.lengthDiffers(from.length) {
			return misfitError(from, to)
		}
		return c.check(from.Elem, to.Elem)
	case from.Kind == Struct && to.Kind == Struct:
		return c.checkStructs(from, to)
	case from.Kind == Struct && to.Kind == Map:
		return c.checkFields(from, to.Elem)
	case from.Kind == Map && to.Kind == Map:
		return c.check(from.Elem, to.Elem)
	case from.Kind == to.Kind, from.isNumber() && to.isNumber(), from.Kind == String && to.Kind == Time:
		return nil
	case from.Kind == Map && to.Kind == Struct: // only the values have the names
		return nil
	}
	return misfitError(from, to)
}

// checkFields compares each field of a struct with one type.
func (c comparison) checkFields(from, to *Type) error {
	for _, f := range from.Fields {
		if err := c.check(f.Type, to); err != nil {
			return fmt.Errorf("field %s: %w", f.Name, err)
		}
	}
	return nil
}

// hasAnyForm reports whether a type does not show the form of its JSON.
func (t *Type) hasAnyForm() bool { return t.Kind == Any || t.Kind == Other || t.method != noMethod }

func misfitError(from, to *Type) error { return fmt.Errorf("%s does not fit %s", from.Name, to.Name) }

func (t *Type) isNumber() bool { return t.Kind == Integer || t.Kind == Float }

// checkTuple compares several results or several parameters, which JSON has as a list, with a list
// or with each other.
func (c comparison) checkTuple(from, to *Type) error {
	count := len(from.Fields)
	if !from.Tuple {
		count = len(to.Fields)
	}
	given, wanted := from.elements(count), to.elements(count)
	if count == 0 || len(given) != count || len(wanted) != count {
		return misfitError(from, to)
	}
	for i := range count {
		if err := c.check(given[i], wanted[i]); err != nil {
			return err
		}
	}
	return nil
}

// elements returns the types in a Tuple, or count times the element type of a list that can have
// count elements. It returns nil for other types.
func (t *Type) elements(count int) (list []*Type) {
	if t.Kind == List && !t.lengthDiffers(count) {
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

// checkStructs compares two structs. The receiving struct may omit fields. It may have further
// fields only if they are optional.
func (c comparison) checkStructs(from, to *Type) error {
	if len(to.Fields) == 0 && len(to.Private) > 0 && len(from.Fields) > 0 {
		return fmt.Errorf("%s has no exported field, so JSON cannot set it", to.Name)
	}
	// Types of one name can still have different declarations. c is a copy, so this concerns only
	// these structs and their parts.
	c.exact = c.exact && slices.Equal(from.Private, to.Private) && slices.Equal(from.Names(), to.Names())
	if name := sharedPrivate(from, to); name != "" && !c.exact {
		return fmt.Errorf("the field %s of %s is not exported, %w", name, to.Name, errPrivate)
	}
	given := map[*Field]*Type{}
	for i, field := range to.assignFields(from.Names()) {
		given[field] = from.Fields[i].Type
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
		if err := c.check(source, f.Type); err != nil {
			return fmt.Errorf("field %s: %w", f.Name, err)
		}
	}
	return nil
}

// stateOfMessage has the fields of a generated message of Protocol Buffers that hold none of its
// data.
var stateOfMessage = []string{"state", "sizeCache", "unknownFields"}

// sharedPrivate returns an unexported field that two structs have, or "".
func sharedPrivate(from, to *Type) string {
	isMessage := slices.Contains(to.Private, "sizeCache")
	for _, name := range to.Private {
		holdsData := name != "_" && (!isMessage || !slices.Contains(stateOfMessage, name))
		if holdsData && slices.Contains(from.Private, name) {
			return name
		}
	}
	return ""
}
