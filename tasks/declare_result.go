package tasks

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/plainjson"
	"farm/internal/value/valuejson"
)

// The result of a declared handler travels as JSON, like its input, and farm reports what JSON
// would lose. For a result, the check applies to each value and not to the type, because a result
// can be right although its type has a private part, such as a cache.

// lostFieldWarning begins the line of a task's log about an exported field that has lost its value.
const lostFieldWarning = "warning: a field of the result has lost its value: "

// logLoss logs what JSON loses of a result. The task must not fail, because its work is done and
// its result may have no reader. The result must have been encoded, which proves that it has no
// cycle.
func logLoss(ctx context.Context, result any) {
	var loss resultLoss
	loss.inspect(reflect.ValueOf(result))
	switch a := FromContext(ctx); {
	case loss.exported != nil:
		a.logAndKeep(lostFieldWarning + loss.exported.Error())
	case loss.private != nil:
		a.Log("warning: the result is incomplete: %v", loss.private)
	}
}

// loggedLoss returns an error if the log of a task has a lostFieldWarning.
func loggedLoss(task *Info) error {
	_, rest, found := strings.Cut(task.Stdout+task.Stderr, lostFieldWarning)
	if !found {
		return nil
	}
	loss, _, _ := strings.Cut(rest, "\n")
	return fmt.Errorf("%w: task %s has succeeded, but its result is incomplete: %s", ErrInvalid, task.ID, loss)
}

// resultLoss has the first losses of a value.
type resultLoss struct {
	exported error // a reader of the result misses this part
	private  error // the type may hide this part on purpose
}

// inspect records the losses in a value and its parts. It stops at the first exported loss.
func (l *resultLoss) inspect(v reflect.Value) {
	if l.exported != nil || !v.IsValid() || !hasParts(v.Type()) || v.IsZero() {
		return
	}
	// The type has its own JSON, which may come from an embedded field and omit the others.
	if v.Kind() != reflect.Interface && encodesItself(v.Type(), true /* addressable */) {
		if setsNamedField(reflect.Indirect(v)) {
			l.exported = checkInheritedEncoding(v.Type())
		}
		return
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		l.inspect(v.Elem())
	case reflect.Struct:
		l.inspectStruct(v)
	default: // a slice, array or map
		if hasParts(v.Type().Elem()) {
			for _, element := range v.Seq2() {
				l.inspect(element)
			}
		}
	}
}

// inspectStruct records a struct of which JSON shows nothing, or the losses in its fields.
func (l *resultLoss) inspectStruct(v reflect.Value) {
	if emptied := checkNotEmptied(v); emptied != nil && v.CanInterface() {
		addressable := reflect.New(v.Type())
		addressable.Elem().Set(v)
		// In a result, an error and a few other structs have a form of their own.
		if j, _ := valuejson.MarshalResult(addressable.Interface(), valuejson.DefaultMaxJSON); string(j) == "{}" {
			l.exported = emptied
		}
		return
	}
	l.inspectFields(v)
}

// inspectFields includes the fields of embedded structs.
func (l *resultLoss) inspectFields(v reflect.Value) {
	t := v.Type()
	for i := range t.NumField() {
		declared, field := t.Field(i), v.Field(i)
		switch {
		case field.IsZero(), jsonfields.IsSkipped(declared.Tag):
			continue // nothing to lose
		case !jsonfields.MayShow(t, i):
			if l.private == nil {
				l.private = droppedField(t, declared)
			}
		case declared.Anonymous && withoutPointer(declared.Type).Kind() == reflect.Struct:
			if clash := checkJSONNames(t); clash != nil { // two fields have the same name in JSON
				l.private = clash // JSON has not visited the hidden fields, which can have cycles
				continue
			}
			l.inspectFields(reflect.Indirect(field))
		default:
			l.inspect(field)
		}
	}
}

// hasParts reports whether the values of a type can contain other values.
func hasParts(t reflect.Type) bool {
	return slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Interface, reflect.Struct, reflect.Slice, reflect.Array, reflect.Map}, t.Kind())
}

// setsNamedField reports whether a value is a struct with data in an exported field that is not
// embedded.
func setsNamedField(v reflect.Value) bool {
	if v.Kind() != reflect.Struct {
		return false
	}
	for i := range v.NumField() {
		if !v.Type().Field(i).Anonymous && jsonfields.MayShow(v.Type(), i) && !v.Field(i).IsZero() {
			return true
		}
	}
	return false
}

// checkIntegers returns an error if an interface in a decoded result has rounded an integer of its
// JSON.
func checkIntegers[Out any](result json.RawMessage, decoded *Out) error {
	var exact Out
	// Decode again with exact numbers. If the values differ, compare their tokens.
	if err := numberDecoder(plainjson.WithAliases(result, reflect.TypeFor[Out]())).Decode(&exact); err != nil {
		return err
	}
	if reflect.DeepEqual(&exact, decoded) {
		return nil
	}
	exactJSON, _ := json.Marshal(&exact) // an error leaves nothing to compare
	decodedJSON, _ := json.Marshal(decoded)
	sent, arrived := numberDecoder(exactJSON), numberDecoder(decodedJSON)
	for token, tokenErr := sent.Token(); tokenErr == nil; token, tokenErr = sent.Token() {
		arrivedToken, _ := arrived.Token() // both texts have the same structure
		if n, isNumber := token.(json.Number); isNumber && !strings.ContainsAny(string(n), ".eE") && token != arrivedToken {
			return fmt.Errorf("%w: the result has the number %s, but an interface gets each number as a float64; use a concrete type such as int64", ErrInvalid, n)
		}
	}
	return nil
}
