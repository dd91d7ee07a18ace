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
	if len(parameters) == 0 || len(results) == 1 && len(parameters) == 1 && id(results[0]) == id(parameters[0]) {
		return "", nil
	}
	c := &comparison{seen: map[[2]types.Type]bool{}}
	if err := c.arguments(results, parameters); err != nil {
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

// arguments compares the results with the parameters. If their numbers differ, a single list on one
// side stands for all values on the other.
func (c *comparison) arguments(results, parameters []types.Type) error {
	switch {
	case len(results) == len(parameters):
	case len(results) == 0 && len(parameters) == 1 && types.IsInterface(parameters[0]):
		return nil
	case len(results) == 1 && isOpen(results[0], "Marshal"), len(results) > 1 && len(parameters) == 1 && isOpen(parameters[0], "Unmarshal"):
		return nil
	case len(results) == 1 && element(results[0]) != nil:
		results = slices.Repeat([]types.Type{element(results[0])}, len(parameters))
	case len(results) > 1 && len(parameters) == 1 && element(parameters[0]) != nil:
		parameters = slices.Repeat([]types.Type{element(parameters[0])}, len(results))
	default:
		return fmt.Errorf("the number of results is %d, and that of parameters is %d", len(results), len(parameters))
	}
	for i := range results {
		if err := c.fit(results[i], parameters[i]); err != nil {
			return err
		}
	}
	return nil
}

// isOpen reports whether the structure of a type does not tell the form of its JSON, as with an
// interface or a type with JSON methods. verb is "Marshal" or "Unmarshal".
func isOpen(t types.Type, verb string) bool {
	t = target(t)
	found, _, _ := method(t, verb)
	return found || types.IsInterface(t) || t.Underlying() == types.Typ[types.Invalid] || id(t) == "encoding/json.Number"
}

// element returns the type of the elements of a slice or array, and nil for other types.
func element(t types.Type) types.Type {
	switch u := target(t).Underlying().(type) {
	case *types.Slice:
		return u.Elem()
	case *types.Array:
		return u.Elem()
	}
	return nil
}

func (c *comparison) fit(from, to types.Type) error {
	from, to = target(from), target(to)
	// A recursive type leads back to a pair that is being compared.
	if c.seen[[2]types.Type{from, to}] {
		return nil
	}
	c.seen[[2]types.Type{from, to}] = true
	if i, ok := to.Underlying().(*types.Interface); ok {
		if i.NumMethods() > 0 {
			return fmt.Errorf("JSON cannot set a value of the type %s", text(to))
		}
		return nil
	}
	if _, embedded, lost := method(from, "Marshal"); lost != nil && id(to) != id(embedded.Type()) {
		return errors.New(embeddedText(from, embedded, lost))
	}
	if _, embedded, lost := method(to, "Unmarshal"); lost != nil {
		return errors.New(embeddedText(to, embedded, lost))
	}
	if id(from) == "time.Time" && id(to) == "time.Time" {
		c.warn("their times keep the offset but not the zone")
	}
	if isOpen(from, "Marshal") || isOpen(to, "Unmarshal") {
		return nil
	}
	return c.underlying(from, to)
}

// underlying compares types without JSON methods.
func (c *comparison) underlying(from, to types.Type) error {
	source, fromStruct := from.Underlying().(*types.Struct)
	entries, fromMap := from.Underlying().(*types.Map)
	switch u := to.Underlying().(type) {
	case *types.Basic:
		if b, ok := from.Underlying().(*types.Basic); ok && (holds(u, b) || c.narrows(u, b)) {
			return nil
		}
	case *types.Slice:
		if element(from) != nil {
			return c.fit(element(from), u.Elem())
		}
	case *types.Array:
		if a, ok := from.Underlying().(*types.Array); element(from) != nil && (!ok || a.Len() == u.Len()) {
			return c.fit(element(from), u.Elem())
		}
	case *types.Map:
		if fromMap {
			return c.fit(entries.Elem(), u.Elem())
		}
		if fromStruct {
			return c.structToMap(source, u)
		}
	case *types.Struct:
		if fromMap { // only the values have the names
			return nil
		}
		if fromStruct {
			return c.structs(from, to)
		}
	}
	return fmt.Errorf("%s does not fit %s", text(from), text(to))
}

// holds reports whether a basic type reads the JSON of another one. It accepts integers of any
// size: a value that is too large makes the fold fail when it runs.
func holds(to, from *types.Basic) bool {
	const class = types.IsBoolean | types.IsInteger | types.IsFloat | types.IsComplex | types.IsString
	switch {
	case from.Kind() == types.Float64, from.Kind() == types.Complex128:
		return to.Kind() == from.Kind()
	case from.Info()&types.IsInteger != 0:
		return to.Info()&(types.IsInteger|types.IsFloat) != 0
	}
	return to.Info()&class == from.Info()&class
}

// narrows reports whether a float is read into an integer or a float32. That works for some values,
// so it adds a warning.
func (c *comparison) narrows(to, from *types.Basic) bool {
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

func (c *comparison) structToMap(from *types.Struct, to *types.Map) error {
	fields, _, _ := fieldsOf(from)
	for _, f := range fields {
		if err := c.fit(f.Type(), to.Elem()); err != nil && !f.quoted {
			return fmt.Errorf("field %s: %w", f.Name(), err)
		}
	}
	return nil
}

// structs compares the struct of a result with that of the fold's parameter. The parameter may omit
// fields of the result, or have further ones. If it does both, a name is probably misspelt, and
// that is an error. The parameter may have fields that JSON cannot set, as long as the result has
// no fields of these names.
func (c *comparison) structs(from, to types.Type) error {
	given, withheld, _ := fieldsOf(from.Underlying().(*types.Struct))
	wanted, hidden, clashing := fieldsOf(to.Underlying().(*types.Struct))
	for _, f := range slices.Concat(hidden, clashing) {
		if f.name != "_" && (len(wanted) == 0 || named(slices.Concat(given, withheld), f.name) != nil && named(wanted, f.name) == nil) {
			return fmt.Errorf("the results reach it as JSON, which cannot set the field %s of %s", f.Name(), text(to))
		}
	}
	isUnread := func(f field) bool { return named(wanted, f.name) == nil }
	readsAll := len(given) > 0 && len(withheld) == 0 && !slices.ContainsFunc(given, isUnread)
	for _, f := range wanted {
		source := named(given, f.name)
		if source == nil && (readsAll || f.isOptional) {
			c.warn("the field %s of %s stays zero", f.Name(), text(to))
			continue
		}
		if source == nil {
			const reason = "%s has the field %s, which is no pointer and lacks the tag option omitempty, but the JSON of %s has %s"
			return fmt.Errorf(reason, text(to), f.name, text(from), names(given))
		}
		if f.quoted || source.quoted { // with the tag option "string", only the running fold can tell
			continue
		}
		if err := c.fit(source.Type(), f.Type()); err != nil {
			return fmt.Errorf("field %s: %w", f.Name(), err)
		}
	}
	return nil
}

// named returns the field that matches a name in JSON best, or nil.
func named(fields []field, name string) *field {
	isEqual := func(a, b string) bool { return a == b }
	for _, matches := range []func(a, b string) bool{isEqual, strings.EqualFold, jsonfields.HaveSameWords} {
		if i := slices.IndexFunc(fields, func(f field) bool { return matches(f.name, name) }); i >= 0 {
			return &fields[i]
		}
	}
	return nil
}

func names(fields []field) string {
	if len(fields) == 0 {
		return "no fields"
	}
	var list []string
	for _, f := range fields {
		list = append(list, f.name)
	}
	return "only " + strings.Join(list, ", ")
}
