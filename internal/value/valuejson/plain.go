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

// The variables that programs read most often are single numbers, texts or booleans. Their units
// begin with the same bytes, so marshalPlain needs to read only the value.

// maxPlain is the size in bytes of the largest unit that marshalPlain reads.
const maxPlain = 256

// plainUnit is the beginning of all units with one variable of a basic type.
type plainUnit struct {
	kind   types.BasicKind
	header []byte
}

var plainUnits = sync.OnceValue(func() (list []plainUnit) {
	for _, x := range []struct {
		kind types.BasicKind
		zero any
		size int // bytes of the encoded zero value
	}{{types.Int, 0, 1}, {types.Float64, 0.0, 8}, {types.String, "", 1}, {types.Bool, false, 1}} {
		v := reflect.New(reflect.TypeOf(x.zero)).Elem()
		units, err := codec.Encode([]codec.Root{{Name: "x", Type: types.Typ[x.kind], Value: v}}, codec.Limits{})
		if err != nil {
			panic(err)
		}
		data := units[0].Data
		list = append(list, plainUnit{x.kind, data[:len(data)-x.size]})
	}
	return list
})

// marshalPlain returns the JSON of a unit that holds one small variable of a frequent basic type.
// It reports false for all other units, also for malformed ones.
func marshalPlain(data []byte) (json.RawMessage, bool) {
	if len(data) > maxPlain {
		return nil, false
	}
	for _, p := range plainUnits() {
		b, found := bytes.CutPrefix(data, p.header)
		if !found {
			continue
		}
		switch p.kind {
		case types.Int:
			n, size := binary.Varint(b)
			return strconv.AppendInt(nil, n, 10), size > 0 && size == len(b)
		case types.Float64:
			if len(b) == 8 {
				return plainjson.AppendFloat(nil, math.Float64frombits(binary.LittleEndian.Uint64(b)), 64), true
			}
		case types.String:
			if n, size := binary.Uvarint(b); size > 0 && n == uint64(len(b)-size) {
				return plainjson.AppendText(nil, b[size:]), true
			}
		case types.Bool:
			if len(b) == 1 && b[0] <= 1 {
				return strconv.AppendBool(nil, b[0] == 1), true
			}
		}
		return nil, false
	}
	return nil, false
}
