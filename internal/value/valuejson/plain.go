package valuejson

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"go/types"
	"math"
	"reflect"
	"strconv"
	"sync"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// The variables that programs read most often are single numbers, texts or booleans. The encodings
// (units) of all variables of one such type begin with the same header, so marshalPlain needs to
// read only the value.

// maxPlain is the size in bytes of the largest unit that marshalPlain reads.
const maxPlain = 256

// plainUnit is the beginning of all units with one variable of a basic type.
type plainUnit struct {
	kind   types.BasicKind
	header []byte
}

// plainUnits returns the header for each frequent type. It encodes a zero, and cuts the value off.
var plainUnits = sync.OnceValue(func() (list []plainUnit) {
	basics := []struct {
		kind types.BasicKind
		zero any
		size int // bytes of the encoded zero value
	}{
		{kind: types.Int, zero: 0, size: 1},
		{kind: types.Float64, zero: 0.0, size: 8},
		{kind: types.String, zero: "", size: 1},
		{kind: types.Bool, zero: false, size: 1},
	}
	for _, basic := range basics {
		v := reflect.New(reflect.TypeOf(basic.zero)).Elem()
		units, err := codec.Encode([]codec.Root{{Name: "x", Type: types.Typ[basic.kind], Value: v}}, codec.Limits{})
		if err != nil {
			panic(err)
		}
		data := units[0].Data
		list = append(list, plainUnit{kind: basic.kind, header: data[:len(data)-basic.size]})
	}
	return list
})

// marshalPlain returns the JSON of a unit that holds one small variable of a frequent basic type.
// It reports false for all other units, also for malformed ones.
func marshalPlain(data []byte) (json.RawMessage, bool) {
	if len(data) > maxPlain {
		return nil, false
	}
	for _, unit := range plainUnits() {
		encoded, found := bytes.CutPrefix(data, unit.header)
		if !found {
			continue
		}
		switch unit.kind {
		case types.Int:
			n, size := binary.Varint(encoded)
			return strconv.AppendInt(nil, n, 10), size > 0 && size == len(encoded)
		case types.Float64:
			if len(encoded) == 8 {
				return plainjson.AppendFloat(nil, math.Float64frombits(binary.LittleEndian.Uint64(encoded)), 64), true
			}
		case types.String:
			if n, size := binary.Uvarint(encoded); size > 0 && n == uint64(len(encoded)-size) {
				return plainjson.AppendText(nil, encoded[size:]), true
			}
		case types.Bool:
			if len(encoded) == 1 && encoded[0] <= 1 {
				return strconv.AppendBool(nil, encoded[0] == 1), true
			}
		}
		return nil, false
	}
	return nil, false
}
