package codec

import (
	"errors"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// farm stores a protobuf message by its fields, like any other struct. But protobuf identifies a
// field by its number, which is in the field's tag, and so in each stored unit. This file reads
// those tags. Programs contain this package, so it cannot import the library of their messages, and
// calls that library through reflection.

// The fields that protoc-gen-go adds to a message.
const (
	UnknownField  = "unknownFields"         // the wire format of the fields that the code lacks
	SizeField     = "sizeCache"             // a cache of the library, without data
	PresenceField = "XXX_presence"          // in protobuf's Opaque API: a bit for each field, in the order of declaration
	LazyField     = "XXX_lazyUnmarshalInfo" // in the Opaque API: the wire format of the fields that are not decoded yet
)

// PresenceWord is the number of bits in an element of PresenceField.
const PresenceWord = 32

// MaxMessageDepth limits the nesting of messages, as proto.Unmarshal does.
const MaxMessageDepth = 10000

// IsMessageState reports whether a field has the caches of a protobuf message, which its library
// fills when it needs them.
func IsMessageState(f reflect.StructField) bool {
	return f.Type.Name() == "MessageState" && f.Type.PkgPath() == "google.golang.org/protobuf/internal/impl"
}

// IsMessage reports whether protoc-gen-go has generated the fields of a struct.
func IsMessage(rt reflect.Type) bool {
	return rt.Kind() == reflect.Struct && rt.NumField() > 0 && IsMessageState(rt.Field(0))
}

// FieldIndex returns the index of a struct's field, or -1.
func (pl *Plan) FieldIndex(name string) int {
	return slices.IndexFunc(pl.Fields, func(f Field) bool { return f.Name == name })
}

// HasMessageFields reports whether a type has the fields of a message. Unlike Plan.IsMessage, it
// needs no generated code.
func (pl *Plan) HasMessageFields() bool {
	return pl.FieldIndex(UnknownField) >= 0 && pl.FieldIndex(SizeField) >= 0
}

// ProtoTag is the content of a tag such as `protobuf:"varint,2,opt,name=cents"`.
type ProtoTag struct {
	Encoding   string
	Number     int
	Name       string
	Repeated   bool
	HasDefault bool
}

// ParseProtoTag parses the value of a key in a struct tag. It returns the zero ProtoTag if the tag
// lacks the key.
func ParseProtoTag(tag, key string) (t ProtoTag) {
	text, _, hasDefault := strings.Cut(reflect.StructTag(tag).Get(key), ",def=")
	if strings.Count(text, ",") < 2 {
		return t
	}
	words := strings.Split(text, ",") // encoding, number, "opt", "req" or "rep", and then options
	t = ProtoTag{Encoding: words[0], Repeated: words[2] == "rep", HasDefault: hasDefault}
	t.Number, _ = strconv.Atoi(words[1]) // 0 is no valid number
	for _, word := range words {
		if name, ok := strings.CutPrefix(word, "name="); ok {
			t.Name = name
		}
	}
	return t
}

// ProtoNumber returns the number in the tag of a field, or 0.
func ProtoNumber(tag string) int { return ParseProtoTag(tag, "protobuf").Number }

// MessageField is a field that the author of a message has declared. A whole oneof has the
// number 0.
type MessageField struct {
	ProtoTag
	Field Field
	Index int // among the fields of the struct
	Bit   int // in PresenceField

	Wrapper reflect.Type // for a member of a oneof: the struct whose only field it is
}

// MessageFields returns the fields of a struct that its protobuf message declares.
func MessageFields(fields []Field) (list []MessageField) {
	for i, f := range fields {
		tag := ParseProtoTag(f.Tag, "protobuf")
		if tag.Number > 0 || reflect.StructTag(f.Tag).Get("protobuf_oneof") != "" {
			list = append(list, MessageField{ProtoTag: tag, Field: f, Index: i, Bit: len(list)})
		}
	}
	return list
}

// NamesKeepMeaning reports whether fields with the same name also have the same protobuf number and
// the same presence bit in two versions of a struct. That is true for all structs that do not come
// from protoc-gen-go.
func NamesKeepMeaning(old, current *Plan) bool {
	// Each member of a oneof is the only field of a wrapper struct.
	isWrapper := len(old.Fields) == 1 && strings.Contains(old.Fields[0].Tag, ",oneof")
	if !isWrapper && !old.HasMessageFields() {
		return true
	}
	hasBits := old.FieldIndex(PresenceField) >= 0
	newFields := MessageFields(current.Fields)
	for _, oldField := range MessageFields(old.Fields) {
		for _, newField := range newFields {
			sameName := oldField.Field.Name == newField.Field.Name
			renumbered := sameName && oldField.Number != newField.Number
			// A field has got another bit, or its bit belongs to another field now.
			moved := hasBits && sameName != (oldField.Bit == newField.Bit)
			if renumbered || moved {
				return false
			}
		}
	}
	return true
}

// MergeIntoMessage adds fields in the wire format to a message.
func MergeIntoMessage(pointer reflect.Value, b []byte) (err error) {
	defer func() {
		// The message has extensions, for which the library needs a resolver that this call lacks.
		if recover() != nil {
			err = errors.New("farm cannot read the extensions of a message: store the result of proto.Marshal")
		}
	}()
	_, err = CallMessage(pointer, "Unmarshal", map[string]any{"Buf": b, "Depth": MaxMessageDepth})
	return err
}

// CallMessage calls the named function of a message's protoiface.Methods, such as Unmarshal, and
// returns its output. The function takes a struct, which gets the message and the given fields.
func CallMessage(pointer reflect.Value, function string, fields map[string]any) (reflect.Value, error) {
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

// HasMessageCode reports whether a struct is a message with its methods, which "type Own pb.Order"
// would lack.
func HasMessageCode(rt reflect.Type) bool {
	if rt == nil || !IsMessage(rt) {
		return false
	}
	_, ok := reflect.PointerTo(rt).MethodByName("ProtoReflect")
	return ok
}
