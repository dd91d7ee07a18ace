package value

import (
	"bytes"
	"reflect"
	"sync"
	"unsafe"
)

// A decoded protobuf message must look as if the present code had read it from the wire, although other code may have
// stored it. The stored types do not show all such edits, so the decoder examines each message.

// messageLayout has the fields of a generated message that the decoder examines.
type messageLayout struct {
	unknown, presence uintptr // offsets
	singular          []messageField
	needBits          []messageField // fields that count as absent without their presence bit, and are zero if they are absent
}

// messageLayouts has the results of layoutOfMessage by their types.
var messageLayouts sync.Map

func layoutOfMessage(rt reflect.Type) *messageLayout {
	if known, ok := messageLayouts.Load(rt); ok {
		return known.(*messageLayout)
	}
	unknown, _ := rt.FieldByName(unknownField)
	presence, hasBits := rt.FieldByName(presenceField)
	layout := &messageLayout{unknown: unknown.Offset, presence: presence.Offset}
	for _, f := range messageFields(planOfReflect(rt).fields) {
		if f.number > 0 && !f.repeated {
			layout.singular = append(layout.singular, f)
		}
		if f.number > 0 && hasBits && needsBit(rt, f) {
			layout.needBits = append(layout.needBits, f)
		}
	}
	messageLayouts.Store(rt, layout)
	return layout
}

// needsBit reports whether a field belongs to messageLayout.needBits. Only its descriptor has the answer. The names of
// the methods are constants, because the linker would otherwise keep all methods of the program.
func needsBit(rt reflect.Type, f messageField) bool {
	message := reflect.New(rt).MethodByName("ProtoReflect").Call(nil)[0]
	fields := message.MethodByName("Descriptor").Call(nil)[0].MethodByName("Fields").Call(nil)[0]
	byNumber := fields.MethodByName("ByNumber")
	descriptor := byNumber.Call([]reflect.Value{reflect.ValueOf(f.number).Convert(byNumber.Type().In(0))})[0]
	if !descriptor.MethodByName("Message").Call(nil)[0].IsNil() {
		lazy, ok := descriptor.Interface().(interface{ IsLazy() bool })
		return ok && lazy.IsLazy() && f.field.plan.kind != kMap
	}
	enum, isEnum := descriptor.MethodByName("Enum").Call(nil)[0].Interface().(interface{ IsClosed() bool })
	isClosedEnum := isEnum && enum.IsClosed() // its first value, which marks absence, can be any number
	return !f.hasDefault && !isClosedEnum && descriptor.MethodByName("HasPresence").Call(nil)[0].Bool()
}

func (f messageField) at(message unsafe.Pointer) reflect.Value {
	return reflect.NewAt(f.field.plan.rt, unsafe.Add(message, f.field.offset)).Elem()
}

// finishMessage adapts a decoded message to its code. A field that has gained explicit presence gets its bit.
func (d *decoder) finishMessage(pl *plan, p unsafe.Pointer) {
	layout := layoutOfMessage(pl.rt)
	for _, f := range layout.needBits {
		words := unsafe.Slice((*uint32)(unsafe.Add(p, layout.presence)), f.bit/presenceWord+1)
		word, mask := &words[f.bit/presenceWord], uint32(1)<<(f.bit%presenceWord)
		if *word&mask == 0 && !f.at(p).IsZero() {
			*word |= mask
			d.retyped = true
		}
	}
	if len(*(*[]byte)(unsafe.Add(p, layout.unknown))) > 0 {
		d.atEnd = append(d.atEnd, func() { d.learnFields(pl, p) })
	}
}

// learnFields moves the unknown fields that the code has learned to their places.
func (d *decoder) learnFields(pl *plan, p unsafe.Pointer) {
	layout := layoutOfMessage(pl.rt)
	for _, f := range layout.singular { // a value that the code has set is newer than an unknown field with its number
		if v := f.at(p); !v.IsZero() {
			defer v.Set(reflect.ValueOf(v.Interface()))
			v.SetZero()
		}
	}
	unknown := (*[]byte)(unsafe.Add(p, layout.unknown))
	stored := *unknown
	*unknown = nil
	if err := mergeIntoMessage(reflect.NewAt(pl.rt, p), stored); err != nil {
		d.fail("%s: %v", shortID(pl), err)
	}
	if bytes.Equal(*unknown, stored) {
		*unknown = stored // the tracker knows this array
	} else {
		d.retyped = true
	}
}
