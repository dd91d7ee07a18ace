package live

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"go/types"
	"reflect"
	"slices"
	"strings"

	"farm/internal/base/text/plainjson"
	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

// This file converts the value of a cell or a call for its client. A value leaves as JSON. Where
// JSON loses something, such as unexported fields, the encoding of package codec goes along for
// clients in Go, and a display text for people.

// result is a value that a cell or function returned.
type result struct {
	json      json.RawMessage
	encoded   []byte // encoded by package codec
	byMethods bool   // methods of the value have written json
	isExact   bool   // json contains the whole value
	whyNoJSON string // the reason why json is empty

	// reflected replaces encoded if package codec refuses the value. It is encoded through
	// reflection, like the argument of a message.
	reflected []byte
}

// display returns the form of a result for people, or nil if its JSON shows everything.
func (r *result) display() []byte {
	if r.isExact || r.byMethods || r.encoded == nil {
		return nil
	}
	return valuejson.Display(r.encoded, 0, r.json, valuejson.DefaultViewBytes)
}

// setResult stores the value of the cell's last expression in res. Several values become one JSON
// array. If one of the values has no JSON, res gets the reason instead, and a view of that value if
// the codec has encoded it.
func (t *tx) setResult(ctx context.Context, u *unit, res *ns.RunResult) error {
	res.Type = u.Result
	if u.Result == "" || u.Opaque { // no result, or one whose type has no Go source
		return nil
	}
	var jsons, displays []json.RawMessage
	needsDisplay := false // the JSON of some value hides a part of that value
	for _, v := range u.Out {
		r, err := t.encodeResult(ctx, v)
		if err != nil {
			if _, ok := errors.AsType[*codec.UnserializableError](err); ok {
				return nil // a function or a channel has a type, but its value cannot leave the engine
			}
			return err
		}
		if len(u.Out) == 1 {
			res.Exact = t.exactForm(&r)
		}
		if r.whyNoJSON != "" {
			res.Missing = r.whyNoJSON
			if r.encoded != nil {
				res.Shown, err = valuejson.View(r.encoded, 0, valuejson.ViewLimits{})
			}
			return err
		}
		if warning := t.foreignJSON(&r); warning != "" {
			fmt.Fprintln(t.live.opt.Stderr, "warning:", warning)
		}
		display := r.display()
		if len(u.Out) == 1 {
			res.Value, res.JSON, res.Display = r.encoded, r.json, string(display)
			return nil
		}
		needsDisplay = needsDisplay || display != nil
		if display == nil {
			display = r.json
		}
		jsons = append(jsons, t.completeJSON(&r))
		displays = append(displays, display)
	}
	res.JSON = jsonArray(jsons)
	if needsDisplay {
		res.Display = string(jsonArray(displays))
	}
	return nil
}

// completeJSON returns the JSON of a result with its unexported fields. Only a cell with several
// values needs it. A client gets a single value encoded too, and adds these fields itself.
func (t *tx) completeJSON(r *result) json.RawMessage {
	if r.isExact || r.byMethods || r.encoded == nil {
		return r.json
	}
	return gotypes.CompleteJSON(r.encoded, r.json, t.resultOptions())
}

func (t *tx) resultOptions() valuejson.MarshalOptions {
	return valuejson.MarshalOptions{MaxBytes: t.live.lim.Result, Methods: t.hasResultMethod, Result: true}
}

// foreignJSON returns a warning if a result has a type of a compiled program with JSON methods,
// which a cell cannot call. Otherwise it returns "".
func (t *tx) foreignJSON(r *result) string {
	if r.encoded == nil || r.byMethods {
		return ""
	}
	// The namespace marks such a type by a constant: PriceInGoForm for the type Price.
	isMarked := func(name, method string) bool { return method == gotypes.InGoForm && t.env.Find(name+method) != nil }
	return gotypes.ForeignJSON(r.encoded, 0, isMarked)
}

// exactForm returns the encoded value of a result for a client in Go, or nil if the JSON gives that
// client the same value.
func (t *tx) exactForm(r *result) []byte {
	encoded := r.encoded
	if encoded == nil {
		encoded = r.reflected
	}
	if len(encoded) > t.live.lim.Result || (r.isExact && t.foreignJSON(r) == "") {
		return nil
	}
	return encoded
}

// jsonArray joins JSON values to an array.
func jsonArray(list []json.RawMessage) json.RawMessage {
	b := []byte{'['}
	for i, j := range list {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, j...)
	}
	return append(b, ']')
}

// droppedField names an unexported field with data that the JSON of a job's result lacks, or returns
// "". Such JSON still serves a fold or a stage, which get the field from the exact form if they have
// it. All other readers get this error instead.
func (t *tx) droppedField(v cell.Var, r *result) string {
	isInputOfJob := t.run.Task.Job != "" && t.run.Discard
	if r.isExact || r.json == nil || !isInputOfJob {
		return ""
	}
	var err error
	if t.inst.eng.CompiledSeesMethods() {
		err = plainjson.CheckResult(t.inst.vars[v.Name].value)
	} else {
		err = gotypes.CheckHidden(r.encoded)
	}
	if err == nil {
		return ""
	}
	return err.Error()
}

// joinResults returns the several results of a call as one. list has their JSON, and isExact tells
// whether that lacks nothing.
func (t *tx) joinResults(outs []cell.Var, list []json.RawMessage, isExact bool) result {
	all := result{isExact: isExact}
	if !slices.ContainsFunc(list, func(j json.RawMessage) bool { return j == nil }) {
		all.json = jsonArray(list)
	}
	if isExact {
		return all
	}
	tuple, typ := t.tupleOf(outs)
	// If the codec refuses a value, the results have only their JSON.
	if units, err := t.codec(t.env, t.live.lim.Value).Encode([]codec.Root{{Name: "result", Type: typ, Value: tuple}}); err == nil {
		all.encoded = units[0].Data
	}
	return all
}

// encodeCallResult is like encodeResult, but it can omit the binary format if the JSON is exact.
func (t *tx) encodeCallResult(ctx context.Context, v cell.Var) (result, error) {
	if j, ok := valuejson.MarshalBasic(v.Type, t.inst.vars[v.Name].value, min(t.live.lim.Value, t.live.lim.Result)); ok {
		return result{json: j, isExact: true}, nil
	}
	return t.encodeResult(ctx, v)
}

// encodeResult encodes the variable v in the binary format and as JSON. If there is no JSON
// for it, whyNoJSON holds the reason, and err is nil.
func (t *tx) encodeResult(ctx context.Context, v cell.Var) (result, error) {
	value := t.inst.vars[v.Name].value
	// The codec knows types only by their names, so it cannot tell the types of two namespaces
	// apart.
	if len(t.live.importedNamespaces.used) > 0 && cell.HasImportedType(v.Type) {
		j, err := t.marshalWithMethods(ctx, value)
		if err != nil {
			return result{whyNoJSON: err.Error()}, ctx.Err()
		}
		return result{json: j, reflected: encodeReflected(value)}, nil
	}
	units, err := t.codec(t.env, t.live.lim.Value).Encode([]codec.Root{{Name: "result", Type: v.Type, Value: value}})
	if e, ok := errors.AsType[*codec.LimitError](err); ok {
		return result{whyNoJSON: fmt.Sprintf("the value is larger than the limit of %d bytes", e.Limit)}, nil
	}
	if _, ok := errors.AsType[*codec.UnserializableError](err); ok && !t.run.Fold && t.inst.eng.CompiledSeesMethods() {
		// The JSON may not need the part that cannot be stored, such as a private channel. A fold
		// needs the whole value.
		if j, err := t.marshalWithMethods(ctx, value); err == nil {
			return result{json: j, reflected: encodeReflected(value)}, nil
		}
	}
	if err != nil {
		return result{}, err
	}
	return t.resultWithJSON(ctx, value, units[0].Data)
}

// resultWithJSON returns the result for a value and its encoding. It derives the JSON from the
// encoding, unless a method of the value must write it.
func (t *tx) resultWithJSON(ctx context.Context, value reflect.Value, encoded []byte) (result, error) {
	r := result{encoded: encoded}
	var err error
	r.json, r.isExact, err = valuejson.MarshalExact(r.encoded, 0, t.resultOptions())
	// UnmarshalJSON could read another value from this JSON.
	if r.isExact && t.run.Fold && valuejson.HasUnmarshaler(value.Type()) {
		r.isExact = false
	}
	if e, needsMethod := errors.AsType[*codec.MethodError](err); needsMethod && e.Method == "Error" && !t.inst.eng.CompiledSeesMethods() {
		err = fmt.Errorf("the engine yaegi cannot write the error %s as JSON: return its text", e.Type)
	} else if needsMethod {
		r.byMethods = true
		r.json, err = t.marshalWithMethods(ctx, value)
	}
	if e, ok := errors.AsType[*codec.LimitError](err); ok {
		err = fmt.Errorf("the JSON of the value has more than %d bytes", e.Limit)
	}
	if err != nil {
		if ctx.Err() != nil {
			return r, ctx.Err()
		}
		r.json, r.whyNoJSON = nil, err.Error()
	}
	return r, nil
}

// encodeReflected encodes a value without its unexported channels and the like. It returns nil if
// that fails, or would call a method of the cell.
func encodeReflected(v reflect.Value) []byte {
	encoded, err := gotypes.FromGo(v.Interface())
	if err != nil && !gotypes.ReadsJSON(v.Interface()) {
		encoded, _ = gotypes.Loose.Encode(v)
	}
	return encoded
}

// hasResultMethod reports whether a declared type has a method on which the JSON of a result
// depends.
func (t *tx) hasResultMethod(typeName, method string) bool {
	if method == "Error" {
		return t.env.Find(typeName+"."+method) != nil
	}
	hasJSONMethod := t.live.jsonMethodsOf(t.env)
	return hasJSONMethod != nil && t.inst.eng.CompiledSeesMethods() && hasJSONMethod(typeName, method)
}

// marshalWithMethods encodes a value with encoding/json, which calls the methods of its
// types.
func (t *tx) marshalWithMethods(ctx context.Context, v reflect.Value) (json.RawMessage, error) {
	var j json.RawMessage
	var refusal error
	err := t.inst.eng.CallCompiled(ctx, func() error {
		j, refusal = valuejson.MarshalResult(v.Interface(), t.live.lim.Result)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("the value cannot be written as JSON: %w", err)
	}
	return j, refusal
}

// plainType returns the Go type of v if it consists of predeclared types only. It returns
// "" for other types and for interfaces.
func plainType(v cell.Var) string {
	if types.IsInterface(v.Type) || !isPredeclared(v.Type) {
		return ""
	}
	return types.TypeString(v.Type, nil)
}

func isPredeclared(t types.Type) bool {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		return true
	case *types.Interface:
		return t.Empty()
	case *types.Map:
		return isPredeclared(t.Key()) && isPredeclared(t.Elem())
	case *types.Slice:
		return isPredeclared(t.Elem())
	case *types.Array:
		return isPredeclared(t.Elem())
	}
	return false
}

// jsonMethods contains the names of methods that encoding/json calls.
var jsonMethods = map[string]bool{"MarshalJSON": true, "MarshalText": true, "IsZero": true, "UnmarshalJSON": true, "UnmarshalText": true}

// jsonMethodsOf returns a function that reports whether a declared type has one of
// jsonMethods. It returns nil if no type has one.
func (l *Loaded) jsonMethodsOf(env *cell.Env) func(name, method string) bool {
	hash := env.Hash()
	methods, known := l.jsonMethodCache[hash]
	if !known {
		for _, d := range env.Decls {
			if _, method, ok := strings.Cut(d.Key, "."); ok && jsonMethods[method] {
				if methods == nil {
					methods = map[string]bool{}
				}
				methods[d.Key] = true
			}
		}
		if l.jsonMethodCache == nil || len(l.jsonMethodCache) > maxEnvs {
			l.jsonMethodCache = map[cell.Hash]map[string]bool{}
		}
		l.jsonMethodCache[hash] = methods
	}
	if methods == nil {
		return nil
	}
	return func(name, method string) bool { return methods[name+"."+method] }
}
