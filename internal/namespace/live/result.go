package live

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"go/types"
	"reflect"
	"strings"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

// result is a value that a cell or function returned.
type result struct {
	json    json.RawMessage
	encoded []byte // encoded by package codec
	methods bool   // methods of the value have written json
	exact   bool   // json contains the whole value
	noJSON  string // the reason why json is empty

	reflected []byte // set if encoded is nil: the value as a message would carry it
}

// display returns the form of a result for people, or nil if its JSON shows everything.
func (r *result) display() []byte {
	if r.exact || r.methods || r.encoded == nil {
		return nil
	}
	return valuejson.Display(r.encoded, 0, r.json, valuejson.DefaultViewBytes)
}

// setResult stores the value of the cell's last expression in res.
func (t *tx) setResult(ctx context.Context, u *unit, res *ns.RunResult) error {
	res.Type = u.Result
	if u.Result == "" || u.Opaque { // no result, or one whose type has no Go source
		return nil
	}
	var list, shown []json.RawMessage
	// hides records whether the JSON of some value hides a part of that value.
	hides := false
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
		if r.noJSON != "" {
			res.Missing = r.noJSON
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
		hides = hides || display != nil
		if display == nil {
			display = r.json
		}
		list, shown = append(list, t.completeJSON(&r)), append(shown, display)
	}
	res.JSON = jsonArray(list)
	if hides {
		res.Display = string(jsonArray(shown))
	}
	return nil
}

// completeJSON returns the JSON of a result with its unexported fields. Only a cell with several
// values needs it. A client gets a single value encoded too, and adds these fields itself.
func (t *tx) completeJSON(r *result) json.RawMessage {
	if r.exact || r.methods || r.encoded == nil {
		return r.json
	}
	return gotypes.CompleteJSON(r.encoded, r.json, t.resultOptions())
}

func (t *tx) resultOptions() valuejson.MarshalOptions {
	return valuejson.MarshalOptions{MaxBytes: t.live.lim.Result, Methods: t.resultMethod, Result: true}
}

// foreignJSON returns a warning if a result has a type whose JSON methods exist only in its
// program, and otherwise "".
func (t *tx) foreignJSON(r *result) string {
	if r.encoded == nil || r.methods {
		return ""
	}
	// The mark of such a type is a constant such as PriceInGoForm.
	isMarked := func(name, method string) bool { return method == gotypes.InGoForm && t.env.Find(name+method) != nil }
	return gotypes.ForeignJSON(r.encoded, 0, isMarked)
}

// exactForm returns the encoded value of a result for a client in Go, or nil if the JSON gives that
// client the same value.
func (t *tx) exactForm(r *result) []byte {
	unit := r.encoded
	if unit == nil {
		unit = r.reflected
	}
	if len(unit) > t.live.lim.Result || (r.exact && t.foreignJSON(r) == "") {
		return nil
	}
	return unit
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

// callResult is like encodeResult, but it can omit the binary format if the JSON is exact.
func (t *tx) callResult(ctx context.Context, v cell.Var) (result, error) {
	if j, ok := valuejson.MarshalBasic(v.Type, t.inst.vars[v.Name].v, min(t.live.lim.Value, t.live.lim.Result)); ok {
		return result{json: j, exact: true}, nil
	}
	return t.encodeResult(ctx, v)
}

// encodeResult encodes the variable v in the binary format and as JSON. If there is no JSON
// for it, noJSON holds the reason, and err is nil.
func (t *tx) encodeResult(ctx context.Context, v cell.Var) (result, error) {
	at := t.inst.vars[v.Name].v
	// The codec knows types only by their names, so it cannot tell the types of two namespaces
	// apart.
	if len(t.live.importedNamespaces.used) > 0 && cell.HasImportedType(v.Type) {
		j, err := t.marshalWithMethods(ctx, at)
		if err != nil {
			return result{noJSON: err.Error()}, ctx.Err()
		}
		return result{json: j, reflected: encodeReflected(at)}, nil
	}
	units, err := t.codec(t.env, t.live.lim.Value).Encode([]codec.Root{{Name: "result", Type: v.Type, Value: at}})
	if e, ok := errors.AsType[*codec.LimitError](err); ok {
		return result{noJSON: fmt.Sprintf("the value is larger than the limit of %d bytes", e.Limit)}, nil
	}
	if _, ok := errors.AsType[*codec.UnserializableError](err); ok && !t.run.Fold && t.inst.eng.CompiledSeesMethods() {
		// The JSON may not need the part that cannot be stored, such as a private channel. A fold
		// needs the whole value.
		if j, err := t.marshalWithMethods(ctx, at); err == nil {
			return result{json: j, reflected: encodeReflected(at)}, nil
		}
	}
	if err != nil {
		return result{}, err
	}
	r := result{encoded: units[0].Data}
	r.json, r.exact, err = valuejson.MarshalExact(r.encoded, 0, t.resultOptions())
	// UnmarshalJSON could read another value from this JSON.
	if r.exact && t.run.Fold && valuejson.HasUnmarshaler(at.Type()) {
		r.exact = false
	}
	if e, needs := errors.AsType[*codec.MethodError](err); needs && e.Method == "Error" && !t.inst.eng.CompiledSeesMethods() {
		err = fmt.Errorf("the engine yaegi cannot write the error %s as JSON: return its text", e.Type)
	} else if needs {
		r.methods = true
		r.json, err = t.marshalWithMethods(ctx, at)
	}
	if e, ok := errors.AsType[*codec.LimitError](err); ok {
		err = fmt.Errorf("the JSON of the value has more than %d bytes", e.Limit)
	}
	if err != nil {
		if ctx.Err() != nil {
			return r, ctx.Err()
		}
		r.json, r.noJSON = nil, err.Error()
	}
	return r, nil
}

// encodeReflected encodes a value without its unexported channels and the like. It returns nil if
// that fails, or would call a method of the cell.
func encodeReflected(v reflect.Value) []byte {
	unit, err := gotypes.FromGo(v.Interface())
	if err != nil && !gotypes.ReadsJSON(v.Interface()) {
		unit, _ = gotypes.Loose.Encode(v)
	}
	return unit
}

// resultMethod reports whether a declared type has a method on which the JSON of a result depends.
func (t *tx) resultMethod(name, method string) bool {
	if method == "Error" {
		return t.env.Find(name+"."+method) != nil
	}
	has := t.live.jsonMethodsOf(t.env)
	return has != nil && t.inst.eng.CompiledSeesMethods() && has(name, method)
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
	if types.IsInterface(v.Type) || !predeclared(v.Type) {
		return ""
	}
	return types.TypeString(v.Type, nil)
}

func predeclared(t types.Type) bool {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		return true
	case *types.Interface:
		return t.Empty()
	case *types.Map:
		return predeclared(t.Key()) && predeclared(t.Elem())
	case *types.Slice:
		return predeclared(t.Elem())
	case *types.Array:
		return predeclared(t.Elem())
	}
	return false
}

// jsonMethods contains the names of methods that encoding/json calls.
var jsonMethods = map[string]bool{"MarshalJSON": true, "MarshalText": true, "IsZero": true, "UnmarshalJSON": true, "UnmarshalText": true}

// jsonMethodsOf returns a function that reports whether a declared type has one of
// jsonMethods. It returns nil if no type has one.
func (l *Loaded) jsonMethodsOf(env *cell.Env) func(name, method string) bool {
	h := env.Hash()
	has, known := l.methods[h]
	if !known {
		for _, d := range env.Decls {
			if _, method, ok := strings.Cut(d.Key, "."); ok && jsonMethods[method] {
				if has == nil {
					has = map[string]bool{}
				}
				has[d.Key] = true
			}
		}
		if l.methods == nil || len(l.methods) > maxEnvs {
			l.methods = map[cell.Hash]map[string]bool{}
		}
		l.methods[h] = has
	}
	if has == nil {
		return nil
	}
	return func(name, method string) bool { return has[name+"."+method] }
}
