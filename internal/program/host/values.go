package host

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"farm/internal/base/text/directjson"
	"farm/internal/base/text/plainjson"
	"farm/internal/base/userpackage"
	"farm/internal/base/wire/frame"
	"farm/internal/program/protocol"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

// This file calls one of the user's functions through reflection: it decodes an input into the
// arguments, and encodes the results. The rules are the same as for cells in package live. A value
// travels as JSON, or exactly, which means in the encoding of package codec.

// badValue begins the error for an input that does not fit, as namespace.ErrBadValue does.
const badValue = "namespace: value does not fit"

// deepJSON is the size in bytes up to which JSON cannot be nested too deeply for its readers.
const deepJSON = 2000

var errorType = reflect.TypeFor[error]()

// caller calls one function.
type caller struct {
	function       reflect.Value
	allArgs        []reflect.Value // a variable for each parameter
	args           []reflect.Value // those that an input sets: all but a receiver and a first context
	context        reflect.Value   // the variable for that context, if there is one
	hasUnmarshaler []bool          // for each of args: whether its type has methods that read JSON
	numResults     int             // number of results, without a final error
	options        valuejson.ReadOptions
	forFold        bool // a fold gets the results
	keepsZones     bool // a stage can get them, with the zones of their times
	isMethod       bool
	exact          []byte // exact encodings of parts of the next input, which replace their JSON

	checksKeys    bool // refuse a key that has missed its field, as unit_price does UnitPrice
	returnedError bool // the last call has returned an error

	encodeResult  func(reflect.Value) protocol.Result // replaces the usual encoding of a single result; can be nil
	directArgs    *directjson.Arguments               // quick decoder for the arguments; can be nil
	directResults *directjson.Results                 // quick encoder for the result; can be nil
}

func newCaller(req *protocol.Request) (*caller, error) {
	function, ok := functions[req.Call]
	if !ok {
		return nil, fmt.Errorf("%.100s is not a function of the program: call a top-level function without type parameters", req.Call)
	}
	return callerOf(reflect.ValueOf(function), nil, req)
}

// callerOf returns the caller of a function. given has its first arguments, such as the receiver.
func callerOf(function reflect.Value, given []reflect.Value, req *protocol.Request) (*caller, error) {
	c := &caller{function: function, options: valuejson.ReadOptions{Strict: req.Strict}, forFold: req.ForFold, keepsZones: req.Job != "" && setting.ReadsZones, isMethod: len(given) > 0, checksKeys: !isBatchOfMap(req)}
	t := c.function.Type()
	for in := range t.Ins() {
		c.allArgs = append(c.allArgs, reflect.New(in).Elem())
	}
	numGiven := copy(c.allArgs, given)
	c.args = c.allArgs[numGiven:]
	if len(c.args) > 0 && c.args[0].Type() == contextType {
		c.context, c.args = c.args[0], c.args[1:]
	}
	for _, arg := range c.args {
		c.hasUnmarshaler = append(c.hasUnmarshaler, valuejson.HasUnmarshaler(arg.Type()))
	}
	c.numResults = t.NumOut()
	if c.numResults > 0 && isError(t.Out(c.numResults-1)) {
		c.numResults--
	}
	if c.forFold && c.numResults == 1 {
		if other := unknownToFold(t.Out(0), map[reflect.Type]bool{}); other != nil {
			return nil, fmt.Errorf("the fold would not recognise the type %v in the results of %s: declare a named type for its type argument", other, req.Call)
		}
	}
	c.directArgs = directjson.NewArguments(c.args, false /* needsKeys */)
	if c.numResults == 1 {
		c.directResults = directjson.NewResults(t.Out(0), c.forFold)
	}
	return c, nil
}

// isError reports whether t is an error that can be nil, such as error or *MyError.
func isError(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Interface, reflect.Pointer, reflect.Slice, reflect.Map, reflect.Func, reflect.Chan:
		return t == errorType || t.Implements(errorType)
	default:
		return false
	}
}

// unknownToFold returns a type in t that may have another name in a cell, or nil. The fold would
// then read the JSON of a result, which can lack something.
func unknownToFold(t reflect.Type, seen map[reflect.Type]bool) (found reflect.Type) {
	if seen[t] {
		return nil
	}
	seen[t] = true
	switch k := t.Kind(); {
	case userpackage.Differs(t.Name()):
		return t
	case k == reflect.Map:
		return cmp.Or(unknownToFold(t.Key(), seen), unknownToFold(t.Elem(), seen))
	case k == reflect.Pointer, k == reflect.Slice, k == reflect.Array:
		return unknownToFold(t.Elem(), seen)
	case k == reflect.Struct:
		for f := range t.Fields() {
			found = cmp.Or(found, unknownToFold(f.Type, seen))
		}
	}
	return found
}

// resultType returns the type of the results for a fold, if it consists of predeclared types and is
// no interface.
func (c *caller) resultType() string {
	if !c.forFold || c.numResults != 1 {
		return ""
	}
	t := c.function.Type().Out(0)
	if t.Kind() == reflect.Interface || !isPredeclaredOnly(t) {
		return ""
	}
	return strings.ReplaceAll(t.String(), "interface {}", "any")
}

// isPredeclaredOnly reports whether a type consists only of predeclared types, as map[string][]int
// does.
func isPredeclaredOnly(t reflect.Type) bool {
	switch k := t.Kind(); {
	case t.PkgPath() != "":
		return false
	case k == reflect.Interface:
		return t.NumMethod() == 0
	case k == reflect.Map:
		return isPredeclaredOnly(t.Key()) && isPredeclaredOnly(t.Elem())
	case k == reflect.Slice, k == reflect.Array:
		return isPredeclaredOnly(t.Elem())
	}
	return t.Name() != ""
}

// call calls the function for an input.
func (c *caller) call(input []byte) protocol.Result {
	if err := c.setArgs(input); err != nil {
		return protocol.Result{Error: clipMessage(badValue + ": " + err.Error())}
	}
	// The results of an earlier stage can also arrive exactly, and then replace their JSON.
	for target := range frame.ExactTargets(c.exact, c.args) {
		decoded := reflect.New(target.Value.Type()).Elem()
		if !gotypes.IsTuple(target.Unit) && codec.Decode(target.Unit, []codec.Root{{Name: "result", Value: decoded}}, codec.Limits{}) == nil {
			target.Value.Set(decoded)
			continue
		}
		// An argument of another type keeps its value from JSON, and gets what that lacks.
		if err := gotypes.Complete(codec.Codec{}, target.Unit, codec.Root{Name: "result", Value: target.Value}); err != nil {
			return protocol.Result{Error: clipMessage(badValue + ": " + err.Error())}
		}
	}
	return c.invoke()
}

// invoke calls the function with the arguments that are set.
func (c *caller) invoke() protocol.Result {
	announceContext(c.context.IsValid())
	if c.context.IsValid() {
		ctx, end := callContext()
		defer end()
		c.context.Set(reflect.ValueOf(ctx))
	}
	var out []reflect.Value
	if c.function.Type().IsVariadic() {
		out = c.function.CallSlice(c.allArgs)
	} else {
		out = c.function.Call(c.allArgs)
	}
	c.returnedError = len(out) > c.numResults && !out[c.numResults].IsNil()
	if c.returnedError {
		// fmt survives a nil pointer in the interface.
		return protocol.Result{Error: clipMessage(cmp.Or(fmt.Sprintf("%s", out[c.numResults].Interface()), "the function returned an error without a text"))}
	}
	switch c.numResults {
	case 0:
		return protocol.Result{JSON: []byte("null")}
	case 1:
		if c.encodeResult != nil {
			return c.encodeResult(out[0])
		}
		if j := c.directResults.JSON(out[0]); j != nil {
			return protocol.Result{JSON: j}
		}
	}
	return c.encode(out[:c.numResults]...)
}

// setArgs decodes one value for a single parameter, or an array for several.
func (c *caller) setArgs(input []byte) error {
	if c.directArgs.Set(input) {
		return nil
	}
	if err := c.decodeArgs(input); err != nil {
		return plainjson.UnfitCause(input, err)
	}
	return nil
}

// decodeArgs is setArgs for any types.
func (c *caller) decodeArgs(input []byte) error {
	switch len(c.args) {
	case 0:
		return nil
	case 1:
		return c.setArg(0, input)
	}
	list, err := plainjson.SplitArguments(input, len(c.args))
	if err != nil {
		return err
	}
	for i, j := range list {
		if err := c.setArg(i, j); err != nil {
			return err
		}
	}
	return nil
}

func (c *caller) setArg(i int, input []byte) (err error) {
	c.args[i].SetZero()
	if c.hasUnmarshaler[i] {
		err = c.options.DecodeWithMethods(c.args[i], input)
	} else {
		err = c.options.DecodeJSON(nil, c.args[i], input)
	}
	if err == nil {
		err = c.checkKeys(c.args[i].Type(), input)
	}
	if err != nil {
		return fmt.Errorf("argument %d: %w", i, err)
	}
	return nil
}

// encode encodes the results of a call. Several results become one JSON array. A fold gets the exact
// form too if the JSON lacks something, and a stage if it lacks the zone of a time.
func (c *caller) encode(values ...reflect.Value) protocol.Result {
	var result protocol.Result
	v := values[0]
	if len(values) > 1 {
		v, result = gotypes.Tuple(values), marshalList(values)
	} else if text, ok := valuejson.MarshalBasic(nil, v, protocol.MaxResult); ok {
		return protocol.Result{JSON: text}
	} else {
		result = jsonResult(marshal(v))
	}
	switch err := c.checkComplete(v, result.JSON); {
	case err != nil && c.forFold: // the fold loses nothing, but a reader of the JSON would
		result.Missing = clipMessage(err.Error())
	case err != nil:
		return protocol.Result{Error: clipMessage(err.Error())}
	}
	stageLosesZone := !c.forFold && c.keepsZones && result.JSON != nil && gotypes.HasNamedZone(v)
	if !c.forFold && !stageLosesZone {
		return result
	}
	exact, err := exactForm(v, result.JSON)
	if e, ok := errors.AsType[*codec.LimitError](err); ok && c.forFold {
		return protocol.Result{Missing: fmt.Sprintf("the value is larger than the limit of %d bytes", e.Limit)}
	}
	if err != nil && c.forFold {
		return protocol.Result{Error: clipMessage("the fold cannot get the result: " + withoutCellAdvice(err).Error())}
	}
	result.Encoded = exact
	return result
}

// checkComplete returns an error if the JSON of a result, which can be nil, lacks data. The result of
// a method can have private fields on purpose, which tasks.Method gets, so it only must not be empty.
func (c *caller) checkComplete(v reflect.Value, text []byte) error {
	switch {
	case text == nil: // the value may have a cycle, which the checks cannot follow
		return nil
	case c.isMethod:
		return plainjson.CheckNotEmptied(v, text)
	}
	return plainjson.CheckResult(v)
}

// marshalList returns the JSON array of several results.
func marshalList(values []reflect.Value) protocol.Result {
	list := make([][]byte, len(values))
	for i, v := range values {
		r := jsonResult(marshal(v))
		if r.JSON == nil {
			return r
		}
		list[i] = r.JSON
	}
	return jsonResult(fmt.Appendf(nil, "[%s]", bytes.Join(list, []byte(","))), nil)
}

// exactForm returns a result in the encoding of package codec, or nil if its JSON has it exactly.
func exactForm(v reflect.Value, text []byte) ([]byte, error) {
	variable := reflect.New(v.Type()).Elem() // a root of the codec is a variable
	variable.Set(v)
	units, err := codec.Encode([]codec.Root{{Name: "result", Value: variable}}, codec.Limits{MaxBytes: protocol.MaxResult})
	if err != nil {
		return nil, err
	}
	// Methods of the types can write and read other JSON.
	plain, isExact, _ := valuejson.MarshalExact(units[0].Data, 0, valuejson.MarshalOptions{MaxBytes: protocol.MaxResult})
	isSame := bytes.Equal(plain, text) || gotypes.IsTuple(units[0].Data) // the JSON of several results is an array
	if isExact && isSame && text != nil && !valuejson.HasUnmarshaler(v.Type()) {
		return nil, nil
	}
	return units[0].Data, nil
}

// withoutCellAdvice replaces the advice in an error of the codec, which is meant for the variables
// of cells.
func withoutCellAdvice(err error) error {
	if e, ok := errors.AsType[*codec.UnserializableError](err); ok {
		return fmt.Errorf("%s%s is %s: use plain data, with concrete types instead of interfaces", e.Variable, e.Path, e.Reason)
	}
	return err
}

// marshal returns the JSON of a value, with the notation of package valuejson for what encoding/json
// refuses or loses.
func marshal(v reflect.Value) ([]byte, error) {
	x := v.Interface()
	if v.Type() == errorType && x != nil {
		x = fmt.Sprintf("%s", x)
	}
	text, err := plainjson.Marshal(x) // much faster than valuejson
	isTooDeep := func() bool { return len(text) > deepJSON && len(text) <= protocol.MaxResult && !json.Valid(text) }
	if err == nil && !plainjson.MayDiffer(x, text) && !isTooDeep() {
		return text, nil
	}
	return valuejson.MarshalResult(x, protocol.MaxResult)
}

// jsonResult returns the result for the JSON of a value, or for the reason why there is none.
func jsonResult(text []byte, err error) protocol.Result {
	if _, isTooLarge := errors.AsType[*codec.LimitError](err); isTooLarge || len(text) > protocol.MaxResult {
		err = fmt.Errorf("the JSON of the value has more than %d bytes", protocol.MaxResult)
	}
	if err != nil {
		return protocol.Result{Missing: clipMessage(err.Error())}
	}
	return protocol.Result{JSON: text}
}
