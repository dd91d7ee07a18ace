package jsonfit

import (
	"errors"
	"fmt"
	"go/types"
	"slices"
	"strings"

	"farm/internal/base/text/jsonfields"
)

// Function is a function with its name.
type Function struct {
	Name string
	*types.Signature
}

// CheckFold returns an error if the results of the function call do not fit the parameters of the
// function fold, which combines the results of a job.
//
// A single result reaches a parameter of the same type unchanged. All other results pass through
// JSON, and then fit unless the fold would miss a part of them. The warning is not empty if a value
// can change or fail on that way.
func CheckFold(call, fold Function) (warning string, err error) {
	results := valueTypes(call.Signature)
	var parameters []types.Type
	for v := range fold.Params().Variables() {
		parameters = append(parameters, v.Type())
	}
	isPassedUnchanged := len(results) == 1 && len(parameters) == 1 && qualifiedName(results[0]) == qualifiedName(parameters[0])
	if len(parameters) == 0 || isPassedUnchanged {
		return "", nil
	}
	c := &comparison{seen: map[[2]types.Type]bool{}}
	if err := c.compareArguments(results, parameters); err != nil {
		return "", fmt.Errorf("the fold %s does not fit the results of %s: %w. Let %[2]s return one value, of the type of the fold's parameter", fold.Name, call.Name, err)
	}
	if len(c.distortions) > 0 {
		warning = fmt.Sprintf("the results of %s reach the fold %s as JSON, so %s; "+
			"to avoid this, let %[1]s return one value, of the type of the fold's parameter", call.Name, fold.Name, strings.Join(c.distortions, ", and "))
	}
	return warning, nil
}

// comparison compares the types that write JSON with those that read it.
type comparison struct {
	seen        map[[2]types.Type]bool
	distortions []string // what JSON does to values that fit
}

func (c *comparison) warn(format string, args ...any) {
	if distortion := fmt.Sprintf(format, args...); !slices.Contains(c.distortions, distortion) {
		c.distortions = append(c.distortions, distortion)
	}
}

// compareArguments compares the results with the parameters. If their numbers differ, a single list
// on one side stands for all values on the other.
func (c *comparison) compareArguments(results, parameters []types.Type) error {
	if len(results) != len(parameters) {
		oneResult := len(results) == 1
		severalIntoOne := len(results) > 1 && len(parameters) == 1
		switch {
		case len(results) == 0 && len(parameters) == 1 && types.IsInterface(parameters[0]):
			return nil // the parameter gets null
		case oneResult && isOpaque(results[0], "Marshal"), severalIntoOne && isOpaque(parameters[0], "Unmarshal"):
			return nil // the single value may be a list
		case oneResult && elemType(results[0]) != nil:
			results = slices.Repeat([]types.Type{elemType(results[0])}, len(parameters))
		case severalIntoOne && elemType(parameters[0]) != nil:
			parameters = slices.Repeat([]types.Type{elemType(parameters[0])}, len(results))
		default:
			return fmt.Errorf("the number of results is %d, and that of parameters is %d", len(results), len(parameters))
		}
	}
	for i := range results {
		if err := c.compare(results[i], parameters[i]); err != nil {
			return err
		}
	}
	return nil
}

// isOpaque reports whether the structure of a type does not tell the form of its JSON, as with an
// interface or a type with JSON methods. verb is "Marshal" or "Unmarshal".
func isOpaque(t types.Type, verb string) bool {
	t = deref(t)
	found, _, _ := findJSONMethod(t, verb)
	return found || types.IsInterface(t) || t.Underlying() == types.Typ[types.Invalid] || qualifiedName(t) == "encoding/json.Number"
}

// elemType returns the type of the elements of a slice or array, and nil for other types.
func elemType(t types.Type) types.Type {
	switch u := deref(t).Underlying().(type) {
	case *types.Slice:
		return u.Elem()
	case *types.Array:
		return u.Elem()
	}
	return nil
}

// compare returns an error if the JSON of one type does not fit the type that reads it.
func (c *comparison) compare(from, to types.Type) error {
	from, to = deref(from), deref(to)
	// A recursive type leads back to a pair that is being compared.
	if c.seen[[2]types.Type{from, to}] {
		return nil
	}
	c.seen[[2]types.Type{from, to}] = true
	if i, ok := to.Underlying().(*types.Interface); ok {
		if i.NumMethods() > 0 {
			return fmt.Errorf("JSON cannot set a value of the type %s", typeName(to))
		}
		return nil
	}
	if _, embedded, lost := findJSONMethod(from, "Marshal"); lost != nil && qualifiedName(to) != qualifiedName(embedded.Type()) {
		return errors.New(describeEmbedding(from, embedded, lost))
	}
	if _, embedded, lost := findJSONMethod(to, "Unmarshal"); lost != nil {
		return errors.New(describeEmbedding(to, embedded, lost))
	}
	if qualifiedName(from) == "time.Time" && qualifiedName(to) == "time.Time" {
		c.warn("their times keep the offset but not the zone")
	}
	if isOpaque(from, "Marshal") || isOpaque(to, "Unmarshal") {
		return nil
	}
	return c.compareUnderlying(from, to)
}

// compareUnderlying compares types without JSON methods.
func (c *comparison) compareUnderlying(from, to types.Type) error {
	source, fromStruct := from.Underlying().(*types.Struct)
	entries, fromMap := from.Underlying().(*types.Map)
	switch u := to.Underlying().(type) {
	case *types.Basic:
		if b, ok := from.Underlying().(*types.Basic); ok && (canDecode(u, b) || c.acceptNarrowing(u, b)) {
			return nil
		}
	case *types.Slice:
		if elemType(from) != nil {
			return c.compare(elemType(from), u.Elem())
		}
	case *types.Array:
		if a, ok := from.Underlying().(*types.Array); elemType(from) != nil && (!ok || a.Len() == u.Len()) {
			return c.compare(elemType(from), u.Elem())
		}
	case *types.Map:
		if fromMap {
			return c.compare(entries.Elem(), u.Elem())
		}
		if fromStruct {
			return c.compareStructToMap(source, u)
		}
	case *types.Struct:
		if fromMap { // the keys are known only at run time
			return nil
		}
		if fromStruct {
			return c.compareStructs(from, to)
		}
	}
	return fmt.Errorf("%s does not fit %s", typeName(from), typeName(to))
}

// canDecode reports whether a basic type reads the JSON of another one. It accepts integers of any
// size: a value that is too large makes the fold fail when it runs.
func canDecode(to, from *types.Basic) bool {
	const class = types.IsBoolean | types.IsInteger | types.IsFloat | types.IsComplex | types.IsString
	switch {
	case from.Kind() == types.Float64, from.Kind() == types.Complex128:
		return to.Kind() == from.Kind()
	case from.Info()&types.IsInteger != 0:
		return to.Info()&(types.IsInteger|types.IsFloat) != 0
	}
	return to.Info()&class == from.Info()&class
}

// acceptNarrowing reports whether a float is read into an integer or a float32. That works for some
// values, so it adds a warning.
func (c *comparison) acceptNarrowing(to, from *types.Basic) bool {
	switch {
	case from.Info()&types.IsFloat == 0:
		return false
	case to.Info()&types.IsInteger != 0:
		c.warn("the fold fails at a %s that is not a whole number", from)
	case to.Kind() == types.Float32:
		c.warn("each %s is rounded to a float32", from)
	default:
		return false
	}
	return true
}

func (c *comparison) compareStructToMap(from *types.Struct, to *types.Map) error {
	fields, _, _ := fieldsOf(from)
	for _, f := range fields {
		if err := c.compare(f.Type(), to.Elem()); err != nil && !f.quoted {
			return fmt.Errorf("field %s: %w", f.Name(), err)
		}
	}
	return nil
}

// compareStructs compares the struct of a result with that of the fold's parameter.
//
// The parameter may omit fields of the result. A further field of the parameter stays zero, which
// gets a warning if that field is optional, or if the parameter reads the whole result. Otherwise
// it is an error, because the field was probably meant for data that does not reach it.
//
// A field of the parameter that JSON cannot set is an error if it would miss the result's field of
// the same name, or if JSON can set no field at all, so that the fold would get nothing.
func (c *comparison) compareStructs(from, to types.Type) error {
	// The JSON of the result has the given fields, and lacks the withheld ones, such as unexported
	// fields. JSON can set the wanted fields of the parameter, but no hidden or clashing ones.
	given, withheld, _ := fieldsOf(from.Underlying().(*types.Struct))
	wanted, hidden, clashing := fieldsOf(to.Underlying().(*types.Struct))
	getsNothing := len(wanted) == 0
	for _, f := range slices.Concat(hidden, clashing) {
		wouldMissData := findField(slices.Concat(given, withheld), f.name) != nil && findField(wanted, f.name) == nil
		if f.name != "_" && (getsNothing || wouldMissData) {
			return fmt.Errorf("the results reach it as JSON, which cannot set the field %s of %s", f.Name(), typeName(to))
		}
	}
	isUnread := func(f field) bool { return findField(wanted, f.name) == nil }
	// Nobody can read the whole result if its JSON is empty or lacks some of its fields.
	readsWholeResult := len(given) > 0 && len(withheld) == 0 && !slices.ContainsFunc(given, isUnread)
	for _, f := range wanted {
		source := findField(given, f.name)
		if source == nil && (readsWholeResult || f.isOptional) {
			c.warn("the field %s of %s stays zero", f.Name(), typeName(to))
			continue
		}
		if source == nil {
			const reason = "%s has the field %s, which is no pointer and lacks the tag option omitempty, but the JSON of %s has %s"
			return fmt.Errorf(reason, typeName(to), f.name, typeName(from), describeFields(given))
		}
		if f.quoted || source.quoted { // with the tag option "string", only the running fold can tell
			continue
		}
		if err := c.compare(source.Type(), f.Type()); err != nil {
			return fmt.Errorf("field %s: %w", f.Name(), err)
		}
	}
	return nil
}

// findField returns the field that matches a name in JSON best, or nil.
func findField(fields []field, name string) *field {
	isEqual := func(a, b string) bool { return a == b }
	for _, matches := range []func(a, b string) bool{isEqual, strings.EqualFold, jsonfields.HaveSameWords} {
		if i := slices.IndexFunc(fields, func(f field) bool { return matches(f.name, name) }); i >= 0 {
			return &fields[i]
		}
	}
	return nil
}

func describeFields(fields []field) string {
	if len(fields) == 0 {
		return "no fields"
	}
	var list []string
	for _, f := range fields {
		list = append(list, f.name)
	}
	return "only " + strings.Join(list, ", ")
}
