package gotypes

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// This file has the rules for the exact form of a function's results, which cells and programs
// share. A result travels as JSON, and also as a unit if the JSON lacks something.

// TupleField returns the name of a field in the struct that holds the several results of one call.
func TupleField(index int) string { return fmt.Sprint("FarmResult", index) }

// Tuple returns a new variable of that struct, with copies of the values.
func Tuple(values []reflect.Value) reflect.Value {
	var fields []reflect.StructField
	for i, v := range values {
		fields = append(fields, reflect.StructField{Name: TupleField(i), Type: v.Type()})
	}
	tuple := reflect.New(reflect.StructOf(fields)).Elem()
	for i, v := range values {
		tuple.Field(i).Set(v)
	}
	return tuple
}

// IsTuple reports whether a unit holds a Tuple.
func IsTuple(unit []byte) (is bool) {
	_ = codec.Caught(func() { // whoever reads the value reports a damaged unit
		descs, _ := (&codec.Reader{Data: unit}).ReadHeader()
		is = len(descs) > 0 && len(descs[0].Fields) > 0 && descs[0].Fields[0].Name == TupleField(0)
	})
	return is
}

// CheckHidden returns an error if the JSON of a result lacks an unexported field with data. It
// serves yaegi, in whose values reflection cannot tell such fields from others.
func CheckHidden(unit []byte) error {
	if !MayHaveGaps(unit) {
		return nil
	}
	isExempt := func(p part, f jsonfields.Field[int]) bool {
		isTagged := f.Fate == jsonfields.Skipped || reflect.StructTag(f.Tag).Get("farm") == "-"
		return isTagged || codec.IsLibrary(p.desc().Pkg)
	}
	if lost := new(partSearch).findIn(unit, 0, dataInGapsTest(nil, isExempt)); lost != nil {
		return fmt.Errorf("the JSON of the result would drop the field %s: %s", strings.TrimPrefix(lost.Path, "."), plainjson.ExportAdvice)
	}
	return nil
}

// Complete adds to an argument what its JSON has lacked. unit has the result from which the JSON
// came, and has another type than the argument. The argument gets the unexported fields that both
// types have, and the zones of its times.
func Complete(coder codec.Codec, unit []byte, argument codec.Root) error {
	if !IsTuple(unit) && SharesUnexported(unit, argument) {
		return Argument.Decode(coder, unit, 0, argument)
	}
	times := timesIn(unit)
	if len(times) == 0 {
		return nil
	}
	var err error
	changeTimes(argument.Value, func(t time.Time) time.Time {
		originals := times[clockOf(t)]
		if len(originals) > 1 {
			err = fmt.Errorf("the time %v is in both of the zones %v and %v, which JSON cannot tell apart: let the function take the type of the result",
				t, originals[0].Location(), originals[1].Location())
		}
		if len(originals) == 0 {
			return t
		}
		return originals[0]
	})
	return err
}

// clock is the part of a time that JSON keeps.
type clock struct {
	seconds       int64
	nanos, offset int
}

func clockOf(t time.Time) clock {
	_, offset := t.Zone()
	return clock{seconds: t.Unix(), nanos: t.Nanosecond(), offset: offset}
}

// timesIn returns the times in a unit, each once for each of its zones.
func timesIn(unit []byte) (times map[clock][]time.Time) {
	if !bytes.Contains(unit, []byte("Time")) { // the header names each type, and a search is slow
		return nil
	}
	times = map[clock][]time.Time{}
	_ = new(partSearch).findIn(unit, 0, func(p part) *codec.MismatchError { // it finds no error
		if d := p.desc(); d.Kind != codec.Opaque || d.Pkg != "time" || d.Name != "Time" {
			return nil
		}
		t, err := codec.ParseTime([]byte(p.reader().Text()))
		hasSameZone := func(other time.Time) bool { return other.Location() == t.Location() }
		if known := times[clockOf(t)]; err == nil && !slices.ContainsFunc(known, hasSameZone) {
			times[clockOf(t)] = append(known, t)
		}
		return nil
	})
	return times
}

// HasNamedZone reports whether the JSON of a value has a time in a zone such as Europe/Berlin, of
// which it keeps only the offset.
func HasNamedZone(v reflect.Value) (has bool) {
	changeTimes(v, func(t time.Time) time.Time {
		has = has || plainjson.HasNamedZone(t)
		return t
	})
	return has
}

// changeTimes calls a function for each time that the JSON of a value has, and stores the results
// that differ. The value must have JSON, which proves that these parts have no cycle.
func changeTimes(v reflect.Value, change func(time.Time) time.Time) (changed bool) {
	if !v.IsValid() || !v.CanInterface() {
		return false
	}
	if t, isTime := reflect.TypeAssert[time.Time](v); isTime && v.Kind() == reflect.Struct {
		if result := change(t); result != t && v.CanSet() { // the zones must be equal too
			v.Set(reflect.ValueOf(result))
			return true
		}
		return false
	}
	switch kind := v.Kind(); {
	case kind == reflect.Pointer, kind == reflect.Interface:
		return changeTimes(v.Elem(), change)
	case plainjson.WritesItself(v.Type()):
		return false
	case kind == reflect.Struct:
		for _, f := range plainjson.FieldsOf(v.Type()) {
			field, err := v.FieldByIndexErr(f.Path)
			changed = (err == nil && f.Fate == jsonfields.Shown && changeTimes(field, change)) || changed
		}
	case kind == reflect.Map && v.Type().Elem().Kind() >= reflect.Array:
		for key, element := range v.Seq2() {
			copied := reflect.New(element.Type()).Elem() // an element of a map has no address
			copied.Set(element)
			if changeTimes(copied, change) {
				v.SetMapIndex(key, copied)
			}
		}
	case (kind == reflect.Slice || kind == reflect.Array) && v.Type().Elem().Kind() >= reflect.Array:
		for _, element := range v.Seq2() {
			changed = changeTimes(element, change) || changed
		}
	}
	return changed
}
