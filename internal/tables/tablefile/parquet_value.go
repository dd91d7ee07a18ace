package tablefile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"farm/internal/tables/records"
)

// This file turns single values of a Parquet file into cells. Each column has a stored type, such
// as Int32, and can have a logical type, such as a date, that gives the values their meaning.

// maxDecimalDigits limits the scale and the bytes of a decimal. Other programs stop at 76 digits.
const maxDecimalDigits = 1000

const secondsOfDay = 24 * 60 * 60

var errNotText = errors.New("the value holds bytes that are not text: use []byte")

// logicalType returns the meaning that the schema gives to the values of a column, or nil.
func logicalType(c *parquet.Column, e *format.SchemaElement) format.LogicalTypeValue {
	if t := c.Type().LogicalType(); e.LogicalType.Value == nil && t != nil { // the library translates the types of old files
		return t.Value
	}
	return e.LogicalType.Value
}

// converter returns the function that turns the values of a type into cells.
func converter(logical format.LogicalTypeValue) func(parquet.Value) (records.Cell, error) {
	switch t := logical.(type) {
	case *format.StringType, *format.EnumType:
		return textOf
	case *format.JsonType:
		return jsonOf
	case *format.DecimalType:
		return func(v parquet.Value) (records.Cell, error) { return decimalOf(v, int(t.Scale)) }
	}
	return func(v parquet.Value) (records.Cell, error) { return plainOf(v, logical), nil }
}

func textOf(v parquet.Value) (records.Cell, error) {
	if !utf8.Valid(v.ByteArray()) {
		return null, errors.New("the text is not UTF-8")
	}
	return records.Cell{Text: string(v.ByteArray())}, nil
}

func jsonOf(v parquet.Value) (records.Cell, error) {
	c, ok := jsonCell(v.ByteArray())
	if !ok || !utf8.Valid(v.ByteArray()) {
		return null, errors.New("the value is not JSON, although the column has this type")
	}
	return c, nil
}

// decimalOf returns a decimal with all its digits. v is a whole number, whose last scale digits
// stand after the point.
func decimalOf(v parquet.Value, scale int) (records.Cell, error) {
	n := big.NewInt(integerOf(v))
	if v.Kind() != parquet.Int32 && v.Kind() != parquet.Int64 {
		b := v.ByteArray()
		n.SetBytes(b)
		if len(b) > 0 && b[0] >= 0x80 { // two's complement
			n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
		}
	}
	if scale < 0 || scale > maxDecimalDigits || n.BitLen() > 8*maxDecimalDigits {
		return null, fmt.Errorf("the decimal has more than %d digits or a negative scale", maxDecimalDigits)
	}
	digits, negative := strings.CutPrefix(n.String(), "-")
	if scale > 0 {
		digits = strings.Repeat("0", max(0, scale+1-len(digits))) + digits
		digits = digits[:len(digits)-scale] + "." + digits[len(digits)-scale:]
	}
	if negative {
		digits = "-" + digits
	}
	return numberCell(digits), nil
}

func integerOf(v parquet.Value) int64 {
	if v.Kind() == parquet.Int32 {
		return int64(v.Int32())
	}
	return v.Int64()
}

// plainOf converts a value of a type in which every value is valid. Values of unknown types are
// their stored number or bytes.
func plainOf(v parquet.Value, logical format.LogicalTypeValue) records.Cell {
	switch t := logical.(type) {
	case *format.IntType:
		if !t.IsSigned && v.Kind() == parquet.Int32 {
			return numberCell(strconv.FormatUint(uint64(v.Uint32()), 10))
		}
		if !t.IsSigned {
			return numberCell(strconv.FormatUint(v.Uint64(), 10))
		}
	case *format.DateType:
		return timeCell(time.Unix(integerOf(v)*secondsOfDay, 0).UTC().Format(dateLayout))
	case *format.TimeType:
		return clockCell(timeOf(v, t.Unit))
	case *format.TimestampType:
		if t.IsAdjustedToUTC {
			return momentCell(timeOf(v, t.Unit))
		}
		return timeCell(timeOf(v, t.Unit).Format(dateTimeLayout))
	case *format.UUIDType:
		b := v.ByteArray()
		return records.Cell{Text: fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])}
	case *format.Float16Type:
		return floatCell(halfFloat(binary.LittleEndian.Uint16(v.ByteArray())), 32)
	}
	switch v.Kind() {
	case parquet.Boolean:
		return boolCell(v.Boolean())
	case parquet.Int32, parquet.Int64:
		return numberCell(strconv.FormatInt(integerOf(v), 10))
	case parquet.Float:
		return floatCell(float64(v.Float()), 32)
	case parquet.Double:
		return floatCell(v.Double(), 64)
	case parquet.Int96:
		return timeCell(sparkTimeOf(v).Format(dateTimeLayout))
	default:
		return records.Cell{Kind: records.BytesCell, Text: string(v.ByteArray())}
	}
}

// halfFloat returns the value of a float of 16 bits.
func halfFloat(bits uint16) float64 {
	// IEEE 754's half precision has a sign, 5 bits of exponent and 10 bits of fraction.
	sign := 1 - 2*float64(bits>>15)
	exponent := int(bits >> 10 & 31)
	fraction := float64(bits & 1023)
	switch {
	case exponent == 0: // subnormal
		return sign * math.Ldexp(fraction, -24)
	case exponent < 31: // 1024 is the implicit leading 1, and 25 the bias of 15 plus the 10 bits
		return sign * math.Ldexp(1024+fraction, exponent-25)
	case fraction == 0:
		return math.Inf(int(sign))
	}
	return math.NaN()
}
