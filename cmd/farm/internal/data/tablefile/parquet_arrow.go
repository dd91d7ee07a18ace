package tablefile

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"math/big"
	"time"

	"github.com/parquet-go/parquet-go"

	"farm/cmd/farm/internal/data/records"
)

// flatTable is a table of FlatBuffers. Its methods panic if the data is damaged.
type flatTable struct {
	data []byte
	at   int
}

func (t flatTable) uint16(at int) int { return int(binary.LittleEndian.Uint16(t.data[at:])) }
func (t flatTable) int32(at int) int  { return int(int32(binary.LittleEndian.Uint32(t.data[at:]))) }

// follow returns the table to which the offset at a position points.
func (t flatTable) follow(at int) flatTable { return flatTable{t.data, at + t.int32(at)} }

// slot returns the position of member i, or 0 if it has its default value.
func (t flatTable) slot(i int) int {
	index := t.at - t.int32(t.at)
	if 4+2*i >= t.uint16(index) || t.uint16(index+4+2*i) == 0 {
		return 0
	}
	return t.at + t.uint16(index+4+2*i)
}

// Members of the tables of Arrow, and the number of its type of durations.
const (
	messageHeader = 2
	schemaFields  = 1
	fieldTypeKind = 2
	fieldType     = 3
	fieldChildren = 5
	arrowDuration = 18
)

// readUnits applies the units of durations, which only the schema of Arrow in the metadata has.
func (p *parquetFile) readUnits() error {
	text, ok := p.file.Lookup("ARROW:schema")
	if !ok {
		return nil
	}
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(data) < 8 {
		return damaged(errors.New("the schema of Arrow in the metadata cannot be read"))
	}
	message, root := flatTable{data: data}, 4 // after the length
	if message.int32(0) == -1 {               // newer files have a mark before it
		root = 8
	}
	message = message.follow(root)
	applyUnits(p.fields, message.follow(message.slot(messageHeader)), schemaFields)
	return nil
}

// applyUnits applies the list of Arrow's fields in a member of a table, if it fits the fields.
func applyUnits(fields []*field, parent flatTable, member int) {
	if parent.slot(member) == 0 {
		return
	}
	list := parent.follow(parent.slot(member))
	if list.int32(list.at) != len(fields) {
		return
	}
	for i, f := range fields {
		arrow := list.follow(list.at + 4 + 4*i)
		if f.wrapper && f.column.Repeated() { // Arrow has no field for the group around an element
			f = f.children[0]
		}
		if f.convert == nil {
			applyUnits(f.children, arrow, fieldChildren)
			continue
		}
		if kind := arrow.slot(fieldTypeKind); kind == 0 || arrow.data[kind] != arrowDuration || f.column.Type().Kind() != parquet.Int64 {
			continue
		}
		unit := time.Millisecond
		if t := arrow.follow(arrow.slot(fieldType)); t.slot(0) != 0 {
			unit = []time.Duration{time.Second, time.Millisecond, time.Microsecond, time.Nanosecond}[t.uint16(t.slot(0))]
		}
		f.convert = func(v parquet.Value) (records.Cell, error) {
			return numberCell(new(big.Int).Mul(big.NewInt(v.Int64()), big.NewInt(int64(unit))).String()), nil
		}
	}
}
