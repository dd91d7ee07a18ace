package tablefile

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"time"

	"github.com/parquet-go/parquet-go"
)

// Parquet has no durations and no zones. Programs that build on Arrow record them in the metadata,
// as a schema in the notation FlatBuffers.

// flatTable is a table, list or text of FlatBuffers. Its methods panic if the data is damaged.
type flatTable struct {
	data []byte
	at   int
}

func (t flatTable) short(at int) int { return int(binary.LittleEndian.Uint16(t.data[at:])) }
func (t flatTable) long(at int) int  { return int(int32(binary.LittleEndian.Uint32(t.data[at:]))) }

// follow returns the object to which the offset at a position points.
func (t flatTable) follow(at int) flatTable { return flatTable{t.data, at + t.long(at)} }

// slot returns the position of a member, or 0 if it has its default value. A table begins with the
// distance back to its vtable. That has its own size, the size of the table, and then the offset of
// each member, all in two bytes.
func (t flatTable) slot(member int) int {
	index := t.at - t.long(t.at)
	if 4+2*member >= t.short(index) || t.short(index+4+2*member) == 0 {
		return 0
	}
	return t.at + t.short(index+4+2*member)
}

func (t flatTable) table(member int) flatTable { return t.follow(t.slot(member)) }

// length returns the length of a member that is a list or text.
func (t flatTable) length(member int) int {
	if t.slot(member) == 0 {
		return 0
	}
	return t.long(t.table(member).at)
}

// item returns element i of a member that is a list of tables.
func (t flatTable) item(member, i int) flatTable { return t.follow(t.table(member).at + 4 + 4*i) }

// text returns a member that is a text. It shares the memory of the table.
func (t flatTable) text(member int) []byte {
	if t.slot(member) == 0 {
		return nil
	}
	return t.data[t.table(member).at+4:][:t.length(member)]
}

// The members of Arrow's tables that the reader needs.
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
			p.note("has metadata of Arrow that farm cannot read, so it reads times in UTC, and durations as the stored numbers")
		}
	}()
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return false
	}
	message, root := flatTable{data: data}, 4 // the offset of the root table follows the length
	if message.long(0) == -1 {                // newer files have the marker -1 before the length
		root = 8
	}
	p.applyArrowFields(p.fields, message.follow(root).table(ofMessageHeader), ofSchemaFields)
	return true
}

// applyArrowFields applies a list of Arrow's fields to the fields with their names. A program that
// has copied the metadata may have removed columns.
func (p *parquetFile) applyArrowFields(fields []*field, parent flatTable, member int) {
	waiting := map[string][]*field{}
	for _, f := range fields {
		waiting[f.name] = append(waiting[f.name], f)
	}
	for i := range min(parent.length(member), maxFooterItems) {
		arrow := parent.item(member, i)
		if same := waiting[string(arrow.text(ofFieldName))]; len(same) > 0 {
			waiting[same[0].name] = same[1:]
			p.applyArrowField(same[0], arrow)
		}
	}
}

func (p *parquetFile) applyArrowField(f *field, arrow flatTable) {
	switch {
	// Only a field without children has a converter.
	case f.convert != nil:
		p.applyArrowType(f, arrow)
	case !f.wrapper:
		p.applyArrowFields(f.children, arrow, ofFieldChildren)
	case arrow.length(ofFieldChildren) == 1: // a list or map, whose parts have different names in different programs
		item, element := f.children[0], arrow.item(ofFieldChildren, 0)
		switch {
		case item.entry && element.length(ofFieldChildren) == 2:
			p.applyArrowField(item.children[0], element.item(ofFieldChildren, 0))
			p.applyArrowField(item.children[1], element.item(ofFieldChildren, 1))
		case item.wrapper:
			p.applyArrowField(item.children[0], element)
		default:
			p.applyArrowField(item, element)
		}
	}
}

func (p *parquetFile) applyArrowType(f *field, arrow flatTable) {
	if arrow.slot(ofFieldKind) == 0 {
		return
	}
	switch kind, t := arrow.data[arrow.slot(ofFieldKind)], arrow.table(ofFieldType); {
	case kind == timestampKind:
		p.readInZone(f, string(t.text(ofTimestampZone)))
	case f.column.Type().Kind() != parquet.Int64: // durations and periods are stored as Int64
	case kind == durationKind && t.slot(ofDurationUnit) == 0: // Arrow's default unit
		f.readAsDuration(time.Millisecond)
	case kind == durationKind:
		units := []time.Duration{time.Second, time.Millisecond, time.Microsecond, time.Nanosecond}
		f.readAsDuration(units[t.short(t.slot(ofDurationUnit))])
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
