package valuejson_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"farm/internal/value/codec"
	"farm/internal/value/internal/valuetest"
	"farm/internal/value/valuejson"
)

// Each row of two random values has the type that the survey has found, as encoding/json and
// strconv see it.
func TestRowsFitTheirType(t *testing.T) {
	const seeds = 1000
	tables := 0
	for seed := range uint64(seeds) {
		rows := valuejson.NewRows(valuejson.RowOptions{Elements: seed%2 == 0})
		var units [][]byte
		for _, own := range []uint64{seed, seed + seeds} {
			v := valuetest.RandomValue(own)
			encoded, err := codec.Encode([]codec.Root{{Name: "v", Type: valuetest.StaticType(v.Type()), Value: v}}, codec.Limits{})
			if err == nil {
				units = append(units, encoded[0].Data)
			}
		}
		var refusal error
		for _, unit := range units {
			refusal = errors.Join(refusal, rows.Survey(unit, 0, "ns"))
		}
		if _, ok := errors.AsType[*codec.MismatchError](refusal); ok {
			continue
		}
		tables++
		for _, unit := range units {
			_, err := rows.Write(unit, 0, func(row []byte) error {
				var decoded any
				d := json.NewDecoder(bytes.NewReader(row))
				d.UseNumber()
				if !json.Valid(row) || d.Decode(&decoded) != nil || !fitsColumn(rows.Type(), decoded) {
					t.Errorf("seed %d: the row %.300s does not fit its type", seed, row)
				}
				return nil
			})
			if err = errors.Join(refusal, err); err != nil {
				t.Errorf("seed %d: %v", seed, err)
			}
		}
	}
	if tables < seeds/10 {
		t.Errorf("only %d pairs share a table", tables)
	}
}

func fitsColumn(c *valuejson.Column, v any) bool {
	if v == nil || c.Kind == valuejson.JSONColumn {
		return true
	}
	switch v := v.(type) {
	case bool:
		return c.Kind == valuejson.BoolColumn
	case json.Number:
		return c.Kind == valuejson.DurationColumn || fitsNumbers(c, string(v))
	case string:
		_, err := time.Parse(time.RFC3339, v)
		isTime := c.Kind == valuejson.TimeColumn && err == nil
		return isTime || c.Kind == valuejson.TextColumn || c.Kind == valuejson.BytesColumn || fitsNumbers(c, v)
	case []any:
		return c.Kind == valuejson.ListColumn && !slices.ContainsFunc(v, func(x any) bool { return !fitsColumn(c.Elem, x) })
	}
	for key, x := range v.(map[string]any) {
		part := c.Elem
		if i := slices.IndexFunc(c.Fields, func(f *valuejson.Column) bool { return f.Name == key }); i >= 0 {
			part = c.Fields[i]
		}
		if part == nil || !fitsColumn(part, x) {
			return false
		}
	}
	return c.Kind == valuejson.StructColumn || c.Kind == valuejson.MapColumn
}

func fitsNumbers(c *valuejson.Column, text string) bool {
	var err error
	switch size, isFloat, isUnsigned := c.Number(); {
	case isFloat:
		_, err = strconv.ParseFloat(text, size)
	case isUnsigned:
		_, err = strconv.ParseUint(text, 10, size)
	default:
		_, err = strconv.ParseInt(text, 10, size)
	}
	return c.Kind == valuejson.NumberColumn && err == nil
}
