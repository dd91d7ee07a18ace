// Package bulk decodes messages that can have the inputs or results of a batch. Package proto
// allocates each element of such a list, and copies the list many times as it grows. Here a list
// costs two allocations.
package bulk

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"farm/internal/api"
)

const (
	// minBytes is the size from which a message is searched for lists.
	minBytes = 1 << 10
	// maxDepth is the greatest number of nested messages through which the search descends.
	maxDepth = 5
)

// Unmarshal is like proto.Unmarshal. The elements of a list share memory with each other, but not
// with b.
func Unmarshal(b []byte, m proto.Message) error {
	return decoder{}.unmarshal(b, m)
}

// UnmarshalOwned is Unmarshal for bytes that the caller gives up. The elements of a list share their
// memory.
func UnmarshalOwned(b []byte, m proto.Message) error { return decoder{owns: true}.unmarshal(b, m) }

// decoder has the settings of one call.
type decoder struct{ owns bool }

func (d decoder) unmarshal(b []byte, m proto.Message) error {
	if len(b) < minBytes {
		return proto.Unmarshal(b, m)
	}
	proto.Reset(m)
	return d.merge(b, m.ProtoReflect(), 0)
}

// merge decodes b into m. It decodes the list of inputs or results itself, and descends into large
// nested messages, which can have such a list. It leaves all other fields to package proto.
func (d decoder) merge(b []byte, m protoreflect.Message, depth int) error {
	standard := proto.UnmarshalOptions{Merge: true}
	lists := listsOf(m)
	skipped := 0 // bytes at the start of b that are left for package proto
	for skipped < len(b) {
		number, typ, size := protowire.ConsumeField(b[skipped:])
		if size < 0 { // package proto reports the invalid field below
			break
		}
		var nested protoreflect.FieldDescriptor
		if size >= minBytes && depth < maxDepth {
			nested = messageField(m, number)
		}
		list := lists.find(number)
		isListOrNested := list != nil || nested != nil
		if typ != protowire.BytesType || !isListOrNested {
			skipped += size
			continue
		}
		// The skipped fields come first, because the order of fields can matter.
		if err := standard.Unmarshal(b[:skipped], m.Interface()); err != nil {
			return err
		}
		b, skipped = b[skipped:], 0
		if nested == nil {
			b = d.appendElements(list, b)
			continue
		}
		_, _, tagSize := protowire.ConsumeTag(b)
		content, _ := protowire.ConsumeBytes(b[tagSize:])
		if err := d.merge(content, nextMessage(m, nested), depth+1); err != nil {
			return err
		}
		b = b[size:]
	}
	return standard.Unmarshal(b, m.Interface())
}

// lists has the lists of inputs or results in a message, with the numbers of their fields.
type lists [2]struct {
	number protowire.Number
	list   *[][]byte
}

func (l *lists) find(number protowire.Number) *[][]byte {
	for _, field := range l {
		if field.number == number {
			return field.list
		}
	}
	return nil
}

// listsOf returns the lists of a message.
func listsOf(m protoreflect.Message) lists {
	number := func(name protoreflect.Name) protowire.Number { return m.Descriptor().Fields().ByName(name).Number() }
	switch msg := m.Interface().(type) {
	case *api.Work:
		return lists{{number("inputs"), &msg.Inputs}, {number("originals"), &msg.Originals}}
	case *api.Outcome:
		return lists{{number("results"), &msg.Results}}
	case *api.Task:
		return lists{{number("results"), &msg.Results}, {number("inputs"), &msg.Inputs}}
	case *api.Assign:
		return lists{{number("results"), &msg.Results}}
	}
	return lists{}
}

// messageField returns the field with a number if it holds one or more messages, and otherwise nil.
func messageField(m protoreflect.Message, number protowire.Number) protoreflect.FieldDescriptor {
	f := m.Descriptor().Fields().ByNumber(number)
	if f == nil || f.Kind() != protoreflect.MessageKind || f.IsMap() {
		return nil
	}
	return f
}

// nextMessage returns the message that receives the next occurrence of a field.
func nextMessage(m protoreflect.Message, f protoreflect.FieldDescriptor) protoreflect.Message {
	if f.IsList() {
		return m.Mutable(f).List().AppendMutable().Message()
	}
	return m.Mutable(f).Message()
}

// appendElements appends the valid field at the start of b, and the following ones with the same
// tag. It returns the rest.
func (d decoder) appendElements(list *[][]byte, b []byte) []byte {
	_, _, tagSize := protowire.ConsumeTag(b)
	// The first pass only measures the elements, so that one copy can hold them all.
	count, end := 0, 0
	for beginsWith(b[end:], b[:tagSize]) {
		size := shortElementSize(b[end+tagSize:])
		if size == 0 {
			_, size = protowire.ConsumeBytes(b[end+tagSize:])
		}
		if size < 0 {
			break
		}
		count++
		end += tagSize + size
	}
	elements := slices.Grow(*list, count)
	copied := b[:end]
	if !d.owns {
		copied = bytes.Clone(copied)
	}
	for range count {
		copied = copied[tagSize:]
		var element []byte
		size := shortElementSize(copied)
		if size > 0 {
			element = copied[1:size]
		} else {
			element, size = protowire.ConsumeBytes(copied)
		}
		elements = append(elements, slices.Clip(element))
		copied = copied[size:]
	}
	*list = elements
	return b[end:]
}

// beginsWith is bytes.HasPrefix without a call, for the one or two bytes of a tag.
func beginsWith(b, tag []byte) bool {
	for i, c := range tag {
		if i == len(b) || b[i] != c {
			return false
		}
	}
	return true
}

// shortElementSize returns the size of a complete element with its length, if that length has one
// byte. Otherwise it returns 0.
func shortElementSize(b []byte) int {
	const continuationBit = 0x80 // of a varint: further bytes follow
	if len(b) == 0 || b[0] >= continuationBit || int(b[0]) >= len(b) {
		return 0
	}
	return 1 + int(b[0])
}
