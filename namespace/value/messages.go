package value

import (
	"errors"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// farm stores a protobuf message by its fields, like any other struct. But protobuf identifies a field by its number,
// which is in the field's tag, and so in each stored unit. This file reads those tags. Programs contain this package, so
// it cannot import the library of their messages, and calls that library through reflection.

// The fields that protoc-gen-go adds to a message.
const (
	unknownField  = "unknownFields"         // the wire format of the fields that the code lacks
	sizeField     = "sizeCache"             // no data
	presenceField = "XXX_presence"          // in the Opaque API: a bit for each field, in the order of declaration
	lazyField     = "XXX_lazyUnmarshalInfo" // in the Opaque API: the wire format of the fields that are not decoded yet
)

// presenceWord is the number of bits in an element of presenceField.
const presenceWord = 32

// maxMessageDepth limits the nesting of messages, as proto.Unmarshal does.
const maxMessageDepth = 10000

// isMessageState reports whether a field has the caches of a protobuf message, which its library fills when it needs them.
func isMessageState(f reflect.StructField) bool {
	return f.Type.Name() == "MessageState" && f.Type.PkgPath() == "google.golang.org/protobuf/internal/impl"
}

func isMessage(rt reflect.Type) bool {
	return rt.Kind() == reflect.Struct && rt.NumField() > 0 && isMessageState(rt.Field(0))
}

// fieldIndex returns the index of a struct's field, or -1.
func (pl *plan) fieldIndex(name string) int {
	return slices.IndexFunc(pl.fields, func(f field) bool { return f.name == name })
}

// hasMessageFields reports whether a type has the fields of a message. Unlike plan.isMessage, it needs no generated code.
func (pl *plan) hasMessageFields() bool {
	return pl.fieldIndex(unknownField) >= 0 && pl.fieldIndex(sizeField) >= 0
}

// protoTag is the content of a tag such as `protobuf:"varint,2,opt,name=cents"`.
type protoTag struct {
	encoding   string
	number     int
	name       string
	repeated   bool
	hasDefault bool
}

// parseProtoTag returns the zero protoTag if the tag lacks the key.
func parseProtoTag(tag, key string) (t protoTag) {
	text, _, hasDefault := strings.Cut(reflect.StructTag(tag).Get(key), ",def=")
	if strings.Count(text, ",") < 2 {
		return t
	}
	words := strings.Split(text, ",")
	t = protoTag{encoding: words[0], repeated: words[2] == "rep", hasDefault: hasDefault}
	t.number, _ = strconv.Atoi(words[1]) // 0 is no valid number
	for _, word := range words {
		if name, ok := strings.CutPrefix(word, "name="); ok {
			t.name = name
		}
	}
	return t
}

// protoNumber returns the number in the tag of a field, or 0.
func protoNumber(tag string) int { return parseProtoTag(tag, "protobuf").number }

// messageField is a field that the author of a message has declared. A whole oneof has the number 0.
type messageField struct {
	protoTag
	field field
	index int // among the fields of the struct
	bit   int // in presenceField

	wrapper reflect.Type // for a member of a oneof: the struct whose only field it is
}

// messageFields returns the declared fields among those of a struct.
func messageFields(fields []field) (list []messageField) {
	for i, f := range fields {
		tag := parseProtoTag(f.tag, "protobuf")
		if tag.number > 0 || reflect.StructTag(f.tag).Get("protobuf_oneof") != "" {
			list = append(list, messageField{protoTag: tag, field: f, index: i, bit: len(list)})
		}
	}
	return list
}

// namesKeepMeaning reports whether fields with the same name also have the same protobuf number and the same presence
// bit in two versions of a struct. That is true for all structs that do not come from protoc-gen-go.
func namesKeepMeaning(old, now *plan) bool {
	isWrapper := len(old.fields) == 1 && strings.Contains(old.fields[0].tag, ",oneof")
	if !isWrapper && !old.hasMessageFields() {
		return true
	}
	hasBits, targets := old.fieldIndex(presenceField) >= 0, messageFields(now.fields)
	for _, f := range messageFields(old.fields) {
		for _, g := range targets {
			sameName := f.field.name == g.field.name
			renumbered := sameName && f.number != g.number
			moved := hasBits && sameName != (f.bit == g.bit)
			if renumbered || moved {
				return false
			}
		}
	}
	return true
}

// mergeIntoMessage adds fields in the wire format to a message.
func mergeIntoMessage(pointer reflect.Value, b []byte) (err error) {
	defer func() {
		if recover() != nil { // the library has asked its missing resolver
			err = errors.New("farm cannot read the extensions of a message: store the result of proto.Marshal")
		}
	}()
	_, err = callMessage(pointer, "Unmarshal", map[string]any{"Buf": b, "Depth": maxMessageDepth})
	return err
}

// callMessage calls a function of a message's protoiface.Methods with the given fields in its input.
func callMessage(pointer reflect.Value, function string, fields map[string]any) (reflect.Value, error) {
	message := pointer.MethodByName("ProtoReflect").Call(nil)[0]
	call := message.MethodByName("ProtoMethods").Call(nil)[0].Elem().FieldByName(function)
	input := reflect.New(call.Type().In(0)).Elem()
	input.FieldByName("Message").Set(message)
	for name, v := range fields {
		input.FieldByName(name).Set(reflect.ValueOf(v))
	}
	results := call.Call([]reflect.Value{input})
	err, _ := results[1].Interface().(error)
	return results[0], err
}

// hasMessageCode reports whether a struct is a message with its methods, which "type Own pb.Order" would lack.
func hasMessageCode(rt reflect.Type) bool {
	if rt == nil || !isMessage(rt) {
		return false
	}
	_, has := reflect.PointerTo(rt).MethodByName("ProtoReflect")
	return has
}
