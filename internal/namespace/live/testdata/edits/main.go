// Command edits stores the value of each generated edit with its old types, and reads it with the
// new ones. TestGeneratedEditsOfPrograms adds the file with the variable edits.
package main

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"

	"farm/internal/namespace"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

type edit struct {
	source    string
	onlyPlain bool // the interfaces hold no named types
	old, now  func() version
}

type version struct {
	value   any   // a pointer to the value that this version builds
	samples []any // pointers to its named types
	shares  func(pointer any) bool
}

// ways has functions that return a pointer to the old value with the new type.
var ways = []struct {
	name       string
	needsPlain bool
	carry      func(old, now version) (reflect.Value, error)
}{
	{"one field", false, asField},
	{"several fields", false, asFields},
	{"message", true, asMessage},
	{"Get", true, func(old, now version) (reflect.Value, error) { return asVariable(now, old) }},
	{"Set", true, func(old, now version) (reflect.Value, error) { return asVariable(now, old, now) }},
}

func main() {
	failed := false
	for _, way := range ways {
		kept, refused := 0, 0
		for _, e := range edits {
			if way.needsPlain && !e.onlyPlain {
				continue
			}
			now := e.now()
			got, err := way.carry(e.old(), now)
			switch {
			case isRenamedInInterface(err) && !e.onlyPlain:
				refused++
			case err == nil && reflect.DeepEqual(got.Interface(), now.value) && now.shares(got.Interface()):
				kept++
			default:
				fmt.Printf("%s: wrong value (%v) for %s\n", way.name, err, e.source)
				failed = true
			}
		}
		fmt.Printf("%s: %d kept, %d refused\n", way.name, kept, refused)
		failed = failed || refused > kept/5
	}
	if failed {
		os.Exit(1)
	}
}

// isRenamedInInterface reports whether an error refuses the only generated edit that the manual forbids.
func isRenamedInInterface(err error) bool {
	e, isMismatch := errors.AsType[*codec.MismatchError](err)
	return isMismatch && strings.Contains(e.Reason, ": the program has ")
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (v version) root() reflect.Value { return reflect.ValueOf(v.value).Elem() }

// inStruct returns the version with a struct around its value.
func (v version) inStruct() version {
	outer := reflect.New(reflect.StructOf([]reflect.StructField{{Name: "State", Type: v.root().Type()}}))
	outer.Elem().Field(0).Set(v.root())
	v.value = outer.Interface()
	return v
}

func (v version) receiver() *gotypes.Receiver {
	var types []reflect.Type
	for _, sample := range v.samples {
		types = append(types, reflect.TypeOf(sample).Elem())
	}
	return must(gotypes.NewReceiver(v.root().Type(), types, nil, codec.Limits{}))
}

func asField(old, now version) (reflect.Value, error) {
	outer, err := asFields(old.inStruct(), now.inStruct())
	return outer.Elem().Field(0).Addr(), err
}

func asFields(old, now version) (reflect.Value, error) {
	from, to := old.receiver(), now.receiver()
	from.Pointer.Elem().Set(old.root())
	for _, unit := range must(from.Codec.Encode(from.Roots)) {
		if err := to.Decode(unit, false); err != nil {
			return to.Pointer, err
		}
	}
	_, err := to.Codec.Encode(to.Roots) // as at the end of the call
	return to.Pointer, err
}

func asMessage(old, now version) (reflect.Value, error) {
	return now.decode(must(gotypes.Exact.Encode(old.root())))
}

// asVariable lets some versions set a declared variable in turn, and then another one read it.
func asVariable(reader version, writers ...version) (reflect.Value, error) {
	items := namespace.Items{}
	for _, v := range writers {
		unit := must(gotypes.Exact.EncodeAndWarn(v.root(), func(string) {}))
		delta, err := namespace.Given{Value: unit, Unit: true, Mode: gotypes.Exact}.Set(items, "v")
		if err != nil {
			return reflect.Value{}, err
		}
		delta.Apply(items)
	}
	return reader.decode(must(namespace.LocateValue(items, "v")).Data)
}

func (v version) decode(unit []byte) (reflect.Value, error) {
	to := reflect.New(v.root().Type())
	return to, gotypes.Exact.Decode(codec.Codec{}, unit, 0, codec.Root{Value: to.Elem()})
}
