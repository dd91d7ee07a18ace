package codec

import (
	"bytes"
	"reflect"
	"sync"
	"unsafe"
)

// A decoded protobuf message must look as if the present code had read it from the wire, although
// other code may have stored it. The stored types do not show all such edits, so the decoder
// examines each message.

// messageLayout has the fields of a generated message that the decoder examines.
type messageLayout struct {
	unknown, presence uintptr        // the offsets of UnknownField and PresenceField
	singular          []MessageField // the fields that are neither repeated nor a oneof
	// needBits are the fields that the library ignores unless their bit in PresenceField is set.
	// They are zero if absent, so any other value shows that the bit must be set.
	needBits []MessageField
}

// messageLayouts has the results of layoutOfMessage by their types.
var messageLayouts sync.Map

func layoutOfMessage(rt reflect.Type) *messageLayout {
	if known, ok := messageLayouts.Load(rt); ok {
		return known.(*messageLayout)
	}
	unknown, _ := rt.FieldByName(UnknownField)
	presence, hasBits := rt.FieldByName(PresenceField)
	layout := &messageLayout{unknown: unknown.Offset, presence: presence.Offset}
	for _, f := range MessageFields(PlanOfReflect(rt).Fields) {
		if f.Number <= 0 { // a oneof
			continue
		}
		if !f.Repeated {
			layout.singular = append(layout.singular, f)
		}
		if hasBits && needsBit(rt, f) {
			layout.needBits = append(layout.needBits, f)
		}
	}
	messageLayouts.Store(rt, layout)
	return layout
}

// needsBit reports whether a field belongs to messageLayout.needBits. Only the field's protobuf
// descriptor has the answer, and this package can reach that only by reflection. The names of the
// methods are constants, because the linker would otherwise keep all methods of the program.
func needsBit(rt reflect.Type, f MessageField) bool {
	// descriptor = new(rt).ProtoReflect().Descriptor().Fields().ByNumber(f.Number)
	message := reflect.New(rt).MethodByName("ProtoReflect").Call(nil)[0]
	fields := message.MethodByName("Descriptor").Call(nil)[0].MethodByName("Fields").Call(nil)[0]
	byNumber := fields.MethodByName("ByNumber")
	descriptor := byNumber.Call([]reflect.Value{reflect.ValueOf(f.Number).Convert(byNumber.Type().In(0))})[0]
	if isMessage := !descriptor.MethodByName("Message").Call(nil)[0].IsNil(); isMessage {
		// A nil pointer marks an absent message, unless the library decodes the field lazily.
		lazy, ok := descriptor.Interface().(interface{ IsLazy() bool })
		return ok && lazy.IsLazy() && f.Field.Plan.Kind != Map
	}
	enum, isEnum := descriptor.MethodByName("Enum").Call(nil)[0].Interface().(interface{ IsClosed() bool })
	isClosedEnum := isEnum && enum.IsClosed() // its first value, which marks absence, can be any number
	return !f.HasDefault && !isClosedEnum && descriptor.MethodByName("HasPresence").Call(nil)[0].Bool()
}

// valueIn returns the field of the message at an address.
func (f MessageField) valueIn(message unsafe.Pointer) reflect.Value {
	return reflect.NewAt(f.Field.Plan.Type, unsafe.Add(message, f.Field.Offset)).Elem()
}

// finishMessage adapts a decoded message to the present code. A field that has gained explicit
// presence gets its bit, and unknown fields are parsed again after all objects are decoded.
func (d *decoder) finishMessage(pl *Plan, p unsafe.Pointer) {
	layout := layoutOfMessage(pl.Type)
	for _, f := range layout.needBits {
		words := unsafe.Slice((*uint32)(unsafe.Add(p, layout.presence)), f.Bit/PresenceWord+1)
		word, mask := &words[f.Bit/PresenceWord], uint32(1)<<(f.Bit%PresenceWord)
		if *word&mask == 0 && !f.valueIn(p).IsZero() {
			*word |= mask
			d.typesChanged = true
		}
	}
	if unknown := *(*[]byte)(unsafe.Add(p, layout.unknown)); len(unknown) > 0 {
		d.fixups = append(d.fixups, func(d *decoder) { d.reparseUnknownFields(pl, p) })
	}
}

// reparseUnknownFields parses the unknown fields of a message again. Those that the present code
// declares become ordinary fields.
func (d *decoder) reparseUnknownFields(pl *Plan, p unsafe.Pointer) {
	layout := layoutOfMessage(pl.Type)
	// A value that the code has set is newer than an unknown field with its number, so it must win.
	for _, f := range layout.singular {
		if field := f.valueIn(p); !field.IsZero() {
			// Clear the field during the merge, and put a copy of its value back afterwards.
			defer field.Set(reflect.ValueOf(field.Interface()))
			field.SetZero()
		}
	}
	unknown := (*[]byte)(unsafe.Add(p, layout.unknown))
	stored := *unknown
	*unknown = nil
	if err := MergeIntoMessage(reflect.NewAt(pl.Type, p), stored); err != nil {
		d.Fail("%s: %v", ShortID(pl), err)
	}
	if bytes.Equal(*unknown, stored) {
		*unknown = stored // keeps the array whose address package track has recorded
	} else {
		d.typesChanged = true
	}
}
