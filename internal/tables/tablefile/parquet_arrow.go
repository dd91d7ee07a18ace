package tablefile

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"time"

	"github.com/parquet-go/parquet-go"
)

// Parquet has no durations and no zones. Programs that build on Arrow record them in the metadata,
// in a schema that is encoded as FlatBuffers. This file has a minimal reader of that encoding
// (flatTable), and applyArrow, which adapts the converters of the fields to that schema.

// flatTable is a table, list or text of FlatBuffers. A table is like a struct whose members have
// numbers. A list or text begins with its length. The methods panic if the data is damaged.
type flatTable struct {
	data []byte
	at   int // where the object begins in data
}

func (t flatTable) uint16At(at int) int { return int(binary.LittleEndian.Uint16(t.data[at:])) }
func (t flatTable) int32At(at int) int  { return int(int32(binary.LittleEndian.Uint32(t.data[at:]))) }

// follow returns the object to which the offset at a position points.
func (t flatTable) follow(at int) flatTable { return flatTable{t.data, at + t.int32At(at)} }

// position returns the position of a member, or 0 if the member is absent and so has its default
// value. A table begins with the distance back to its vtable. The vtable has its own size, the size
// of the table, and then the offset of each member, all in two bytes.
func (t flatTable) position(member int) int {
	vtable := t.at - t.int32At(t.at)
	entry := 2 * (2 + member)
	if entry >= t.uint16At(vtable) || t.uint16At(vtable+entry) == 0 {
		return 0
	}
	return t.at + t.uint16At(vtable+entry)
}

// table returns a member that is a table, list or text.
func (t flatTable) table(member int) flatTable { return t.follow(t.position(member)) }

// length returns the length of a member that is a list or text.
func (t flatTable) length(member int) int {
	if t.position(member) == 0 {
		return 0
	}
	return t.int32At(t.table(member).at)
}

// item returns element i of a member that is a list of tables.
func (t flatTable) item(member, i int) flatTable {
	return t.follow(t.table(member).at + flatSlot*(1+i))
}

// text returns a member that is a text. It shares the memory of the table.
func (t flatTable) text(member int) []byte {
	if t.position(member) == 0 {
		return nil
	}
	return t.data[t.table(member).at+flatSlot:][:t.length(member)]
}

// The numbers of those members of Arrow's tables that the reader needs. ofFieldName is the member
// "name" of the table Field, and so on.
const (
	ofMessageHeader = 2
	ofSchemaFields  = 1
	ofFieldName     = 0
	ofFieldKind     = 2
	ofFieldType     = 3
	ofFieldChildren = 5
	ofFieldMetadata = 6
	ofPairKey       = 0
	ofPairValue     = 1
	ofDurationUnit  = 0
	ofTimestampZone = 1
)

// The values of ofFieldKind that the reader needs.
const (
	timestampKind = 10
	durationKind  = 18
)

// maxFieldPairs is the number of entries in the metadata of a field that the reader examines.
const maxFieldPairs = 64

// applyArrow applies the schema of Arrow, and reports whether the file has one that can be read.
func (p *parquetFile) applyArrow() (applied bool) {
	text, _ := p.file.Lookup("ARROW:schema")
	if text == "" {
		return false
	}
	defer func() {
		if recover() != nil || !applied {
			p.hasLostUnits = true
			p.addNote("has metadata of Arrow that farm cannot read, so it reads times in UTC, and durations as the stored numbers")
		}
	}()
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return false
	}
	message, root := flatTable{data: data}, 4 // the offset of the root table follows the length
	if message.int32At(0) == -1 {             // newer files have the marker -1 before the length
		root = 8
	}
	p.applyArrowFields(p.fields, message.follow(root).table(ofMessageHeader), ofSchemaFields)
	return true
}

// applyArrowFields applies the list of Arrow's fields in a member of parent to fields. It matches
// them by name, because a program that has copied the metadata may have removed columns.
func (p *parquetFile) applyArrowFields(fields []*field, parent flatTable, member int) {
	unmatched := map[string][]*field{}
	for _, f := range fields {
		unmatched[f.name] = append(unmatched[f.name], f)
	}
	for i := range min(parent.length(member), maxFooterItems) {
		arrow := parent.item(member, i)
		if sameName := unmatched[string(arrow.text(ofFieldName))]; len(sameName) > 0 {
			unmatched[sameName[0].name] = sameName[1:]
			p.applyArrowField(sameName[0], arrow)
		}
	}
}

// applyArrowField descends into a field and its description by Arrow in parallel.
func (p *parquetFile) applyArrowField(f *field, arrow flatTable) {
	switch {
	case f.isLeaf():
		p.applyArrowType(f, arrow)
	case !f.isWrapper: // a struct
		p.applyArrowFields(f.children, arrow, ofFieldChildren)
	case arrow.length(ofFieldChildren) == 1: // a list or map, whose parts have different names in different programs
		item, element := f.children[0], arrow.item(ofFieldChildren, 0)
		switch {
		case item.isMapEntry && element.length(ofFieldChildren) == 2:
			p.applyArrowField(item.children[0], element.item(ofFieldChildren, 0))
			p.applyArrowField(item.children[1], element.item(ofFieldChildren, 1))
		case item.isWrapper:
			p.applyArrowField(item.children[0], element)
		default:
			p.applyArrowField(item, element)
		}
	}
}

// applyArrowType makes the reader take a leaf as a time in a zone, a duration or a period of
// pandas, if Arrow describes it so.
func (p *parquetFile) applyArrowType(f *field, arrow flatTable) {
	if arrow.position(ofFieldKind) == 0 {
		return
	}
	kind, t := arrow.data[arrow.position(ofFieldKind)], arrow.table(ofFieldType)
	if kind == timestampKind {
		p.readInZone(f, string(t.text(ofTimestampZone)))
		return
	}
	if f.column.Type().Kind() != parquet.Int64 { // durations and periods are stored as Int64
		return
	}
	switch {
	case kind == durationKind && t.position(ofDurationUnit) == 0: // Arrow's default unit
		f.readAsDuration(time.Millisecond)
	case kind == durationKind:
		units := []time.Duration{time.Second, time.Millisecond, time.Microsecond, time.Nanosecond}
		f.readAsDuration(units[t.uint16At(t.position(ofDurationUnit))])
	case string(fieldMetadata(arrow, "ARROW:extension:name")) == "pandas.period":
		var period struct{ Freq string }
		_ = json.Unmarshal(fieldMetadata(arrow, "ARROW:extension:metadata"), &period) // without a frequency, each value is an error
		f.readAsPeriod(period.Freq)
	}
}

// fieldMetadata returns the value of a key in the metadata of one of Arrow's fields.
func fieldMetadata(arrow flatTable, key string) []byte {
	for i := range min(arrow.length(ofFieldMetadata), maxFieldPairs) {
		if pair := arrow.item(ofFieldMetadata, i); string(pair.text(ofPairKey)) == key {
			return pair.text(ofPairValue)
		}
	}
	return nil
}
