package tablefile

import (
	"encoding/base64"
	"encoding/binary"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go"

	"farm/internal/tables/records"
)

// Parquet has no type for durations. Arrow, and with it pandas and polars, stores them as integers,
// and finds their unit in a second schema in the metadata. Arrow's files Schema.fbs and Message.fbs
// define it. This file describes the columns as a tree of flatObjects, and encodes that tree as
// FlatBuffers.

// containsDuration reports whether a column or a part of it is a duration.
func containsDuration(f records.SchemaField) bool {
	s := f.Schema
	for s.Elem != nil {
		s = s.Elem
	}
	return s.Duration || slices.ContainsFunc(s.Fields, containsDuration)
}

// arrowMetadata returns the option that stores the schema of Arrow for the columns.
func arrowMetadata(columns []records.SchemaField) parquet.WriterOption {
	const version5, schemaMessage, littleEndian = 4, 1, 0
	w := &flatWriter{data: make([]byte, flatSlot)}
	// The only slot so far is the offset of the root table, which is a Message.
	w.fill(0, flatObject{version5, schemaMessage, flatObject{littleEndian, describeFields(columns)}})
	w.pad(8)
	// A message of Arrow begins with the marker 0xFFFFFFFF and its length.
	message := binary.LittleEndian.AppendUint32(nil, math.MaxUint32)
	message = binary.LittleEndian.AppendUint32(message, uint32(len(w.data)))
	return parquet.KeyValueMetadata("ARROW:schema", base64.StdEncoding.EncodeToString(append(message, w.data...)))
}

// The values of the member "nullable" of a Field.
const isNullable, notNullable = true, false

func describeFields(fields []records.SchemaField) (list []flatObject) {
	for _, f := range fields {
		list = append(list, describeField(f.Name, f.Schema, isNullable))
	}
	return list
}

// describeField returns the Field of Arrow for a schema. Its type corresponds to the type of
// Parquet that the function schemaNode chooses.
func describeField(name string, s *records.Schema, nullable bool) flatObject {
	const (
		intType, floatType, binaryType, textType, boolType         = 2, 3, 4, 5, 6
		timestampType, listType, structType, mapType, durationType = 10, 12, 13, 17, 18
		microseconds, nanoseconds                                  = 2, 3
	)
	field := func(kind int, details flatObject, children ...flatObject) flatObject {
		// The members of a Field are name, nullable, type_type, type, dictionary and children.
		return flatObject{name, nullable, kind, details, nil, children}
	}
	switch {
	case s.Duration:
		return field(durationType, flatObject{nanoseconds})
	case s.Kind == records.Bool:
		return field(boolType, nil)
	case s.Kind == records.Integer:
		return field(intType, flatObject{s.Bits, !s.Unsigned})
	case s.Kind == records.Float:
		return field(floatType, flatObject{s.Bits / 32}) // single precision is 1, and double 2
	case s.Kind == records.Time && s.Precise:
		return field(timestampType, flatObject{nanoseconds, "UTC"})
	case s.Kind == records.Time:
		return field(timestampType, flatObject{microseconds, "UTC"})
	case s.Kind == records.Bytes:
		return field(binaryType, nil)
	case s.Kind == records.List:
		return field(listType, nil, describeField("element", s.Elem, isNullable))
	case s.Kind == records.Map:
		pair := []flatObject{describeField("key", s.Key, notNullable), describeField("value", s.Elem, isNullable)}
		return field(mapType, nil, flatObject{"key_value", notNullable, structType, flatObject{}, nil, pair})
	case isGroup(s):
		return field(structType, nil, describeFields(s.Fields)...)
	}
	return field(textType, nil)
}

// flatObject is a table of FlatBuffers. Each field is nil if it is absent, or a bool, an int of up
// to 32 bits, a string, a flatObject or a list of these.
type flatObject []any

// flatSlot is the size of an offset in bytes. The writer gives this size to each field of a table.
const flatSlot = 4

// flatWriter writes FlatBuffers from front to back, because their offsets can only point forward.
type flatWriter struct{ data []byte }

// pad appends zeros up to a multiple of a size.
func (w *flatWriter) pad(size int) {
	for len(w.data)%size != 0 {
		w.data = append(w.data, 0)
	}
}

func (w *flatWriter) set(at, n int) { binary.LittleEndian.PutUint32(w.data[at:], uint32(n)) }

// begin starts a new object, and lets the slot at from point to it. The object has a header and
// then empty slots. The header is the length of a text or list, or the distance from a table back
// to its vtable. begin returns the position of the first slot.
func (w *flatWriter) begin(from, header, slots int) int {
	w.pad(flatSlot)
	at := len(w.data)
	w.data = append(w.data, make([]byte, flatSlot*(1+slots))...)
	w.set(from, at-from)
	w.set(at, header)
	return at + flatSlot
}

// fill stores a bool or an int in a slot. It appends any other value, and stores its offset.
func (w *flatWriter) fill(slot int, value any) {
	switch v := value.(type) {
	case bool:
		if v {
			w.set(slot, 1)
		}
	case int:
		w.set(slot, v)
	case string:
		w.begin(slot, len(v), 0)
		w.data = append(append(w.data, v...), 0)
	case []flatObject:
		first := w.begin(slot, len(v), len(v))
		for i, element := range v {
			w.fill(first+flatSlot*i, element)
		}
	case flatObject:
		first := w.begin(slot, w.appendVtable(v), len(v))
		for i, field := range v {
			w.fill(first+flatSlot*i, field)
		}
	}
}

// appendVtable appends the vtable of a table that follows: its own size, the size of the table, and
// the position of each field. It returns the size of the vtable.
func (w *flatWriter) appendVtable(table flatObject) int {
	w.pad(flatSlot)
	start := len(w.data)
	w.data = binary.LittleEndian.AppendUint16(w.data, uint16(2*(2+len(table))))
	w.data = binary.LittleEndian.AppendUint16(w.data, uint16(flatSlot*(1+len(table))))
	for i, field := range table {
		position := flatSlot * (1 + i)
		if field == nil {
			position = 0
		}
		w.data = binary.LittleEndian.AppendUint16(w.data, uint16(position))
	}
	w.pad(flatSlot)
	return len(w.data) - start
}
