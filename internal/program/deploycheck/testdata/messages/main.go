// Command messages prints each edit of edits.txt after which farm reads another message than protobuf does from the wire.
package main

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"farm/internal/namespace"
	"farm/internal/program/deploycheck"
	opaque1 "farm/internal/program/deploycheck/testdata/messages/opaque1"
	opaque2 "farm/internal/program/deploycheck/testdata/messages/opaque2"
	open1 "farm/internal/program/deploycheck/testdata/messages/open1"
	open2 "farm/internal/program/deploycheck/testdata/messages/open2"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/schema"
)

// wrappers has the types in the oneofs of each package.
var wrappers = map[protoreflect.FullName][]reflect.Type{"open1": open1.Types(), "open2": open2.Types(), "opaque1": opaque1.Types(), "opaque2": opaque2.Types()}

// way carries a message to the type of another one.
type way func(from, like proto.Message) (proto.Message, error)

var ways = map[string]way{"field": asField, "argument": asArgument, "variable": asVariable}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func empty(pkg, name string) proto.Message {
	return must(protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(pkg + "." + name))).New().Interface()
}

func byWire(from, like proto.Message) proto.Message {
	to := like.ProtoReflect().New().Interface()
	return must(to, proto.Unmarshal(must(proto.Marshal(from)), to))
}

func receiverOf(m proto.Message) *gotypes.Receiver {
	rt := reflect.StructOf([]reflect.StructField{{Name: "M", Type: reflect.TypeOf(m)}})
	return must(gotypes.NewReceiver(rt, wrappers[m.ProtoReflect().Descriptor().ParentFile().Package()], nil, codec.Limits{}))
}

func asField(from, like proto.Message) (proto.Message, error) {
	old, now := receiverOf(from), receiverOf(like)
	old.Roots[0].Value.Set(reflect.ValueOf(from))
	err := now.Decode(must(old.Codec.Encode(old.Roots))[0], false)
	return now.Roots[0].Value.Interface().(proto.Message), err
}

func decode(unit []byte, like proto.Message) (proto.Message, error) {
	to := reflect.New(reflect.TypeOf(like)).Elem()
	err := gotypes.Exact.Decode(codec.Codec{}, unit, 0, codec.Root{Value: to})
	return to.Interface().(proto.Message), err
}

func asArgument(from, like proto.Message) (proto.Message, error) {
	return decode(must(gotypes.Exact.Encode(reflect.ValueOf(from))), like)
}

// asVariable lets the new code read a declared variable, write it, and read it again.
func asVariable(m, like proto.Message) (proto.Message, error) {
	items := namespace.Items{}
	for range 2 {
		unit := must(gotypes.Exact.EncodeAndWarn(reflect.ValueOf(m), func(string) {}))
		delta, err := namespace.Given{Value: unit, Unit: true, Mode: gotypes.Exact}.Set(items, "v")
		if err != nil {
			return nil, err
		}
		delta.Apply(items)
		if m, err = decode(must(namespace.LocateValue(items, "v")).Data, like); err != nil {
			return nil, err
		}
	}
	return m, nil
}

func describe(m proto.Message) *schema.Description {
	d := &schema.Description{Structs: []schema.Struct{{Name: "Shop"}}}
	receiverOf(m).Describe(d, &d.Structs[0], func(string) bool { return false })
	return d
}

// judge carries a message to the new code and back again, which must also keep the fields that the new code lacks.
func judge(carry way, old, want proto.Message, mustFail bool) error {
	got, err := carry(byWire(old, old), want) // the wire leaves lazy fields undecoded
	switch {
	case mustFail && err == nil:
		return fmt.Errorf("no error, but %v", got)
	case mustFail:
		return nil
	case err != nil:
		return err
	}
	back, err := carry(got, old)
	if err != nil || !proto.Equal(back, old) {
		return errors.Join(err, fmt.Errorf("the old code reads %v, want %v", back, old))
	}
	got.ProtoReflect().SetUnknown(nil) // they can be packed or not
	want.ProtoReflect().SetUnknown(nil)
	if !proto.Equal(got, want) || !proto.Equal(byWire(got, got), want) {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

func main() {
	for _, line := range strings.Split(strings.TrimSpace(string(must(os.ReadFile("testdata/messages/edits.txt")))), "\n")[1:] {
		columns := append(strings.Split(line, " | "), "")
		name, text, refusal := columns[0], columns[3], columns[4]
		refusal, byName := strings.CutPrefix(refusal, "by name")
		for _, packages := range [][2]string{{"open1", "open2"}, {"opaque1", "opaque2"}, {"open1", "opaque2"}} {
			old, now := empty(packages[0], name), empty(packages[1], name)
			must(0, prototext.Unmarshal([]byte(text), old))
			got := strings.Join(deploycheck.Compare(describe(old), describe(now)).Refusals, "; ")
			if !strings.Contains(got, refusal) || (got == "") != (refusal == "") {
				fmt.Printf("%s %v: the check says %q, want %q\n", name, packages, got, refusal)
			}
			want := byWire(old, now)
			if byName {
				must(0, prototext.Unmarshal([]byte(text), want))
			}
			for wayName, carry := range ways {
				if err := judge(carry, old, want, refusal != ""); err != nil {
					fmt.Printf("%s %v as %s: %v\n", name, packages, wayName, err)
				}
			}
		}
	}
}
