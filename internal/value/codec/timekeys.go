package codec

import (
	"reflect"
	"time"
	"unsafe"
)

// Go compares times in map keys by the addresses of their zones, which the encoding lacks. So two
// different keys can have equal encodings. Encode refuses such a map. But old releases have stored
// some, and no entry of those may be lost: Decode gives each repeated key a twin, which is a
// numbered copy of its zone, and Encode writes the twins in their order again.

// TimeType is the type time.Time.
var TimeType = reflect.TypeFor[time.Time]()

const reasonEqualKeys = "a map with keys that would be equal when stored, such as one time in two *time.Location values " +
	"(use UTC() or Unix() for keys), or values that differ only in the name of their type or in a field that is left out"

const reasonKeyZone = "a map with a key whose *time.Location another process would replace, so that look-ups would miss it " +
	"(use UTC() or Unix() for keys, or take the zone from a package-level variable)"

// timeIn returns the first time in the key at p, or nil if its type has none.
func timeIn(key *Plan, p unsafe.Pointer) *time.Time {
	switch {
	case key.Type == TimeType:
		return (*time.Time)(p)
	case key.Kind == Array && key.Len > 0:
		return timeIn(key.Elem, p)
	}
	for _, f := range key.Fields {
		if t := timeIn(f.Plan, unsafe.Add(p, f.Offset)); t != nil {
			return t
		}
	}
	return nil
}

// twinNumber returns the number of the twin that a time has as its zone, or 0 for any other zone.
func twinNumber(t time.Time) int { return markOf(t.Location()).twin }

// separateKey makes a decoded key differ from all keys in the map m. t points to the time inside
// the key. If the map has that key, t gets a twin of its zone, with a higher number than lastTwin.
// separateKey returns the twin's number, or 0 if the key was new.
func (d *decoder) separateKey(m, key reflect.Value, t *time.Time, lastTwin int) (twin int) {
	original := *t
	for m.MapIndex(key).IsValid() {
		twin = max(twin, lastTwin) + 1
		mark := markOfTime(original)
		mark.twin = twin
		loc := markedZone(original.Location(), mark)
		if loc == nil {
			d.Fail("a map with too many equal keys")
		}
		*t = original.In(loc)
	}
	return twin
}

// checkKeyZone refuses a key that a program would not find again in another process.
func (w *writer) checkKeyZone(t time.Time) error {
	if _, inProgram := w.g.engine.(ProgramEngine); !inProgram || twinNumber(t) > 0 {
		return nil
	}
	// Encode and decode the time as a trial, and see whether it gets the same zone again.
	if loaded, err := ParseTime(appendTime(nil, t)); err == nil && loaded.Location() != t.Location() {
		return w.refuse("%s", reasonKeyZone)
	}
	return nil
}

// withoutMonotonic returns the address of the struct at p. For a type such as "type Date time.Time"
// it returns a copy without the monotonic reading, which has no meaning in another process.
func withoutMonotonic(pl *Plan, p unsafe.Pointer) unsafe.Pointer {
	const timeFields = 3
	mayBeTime := len(pl.Fields) == timeFields && pl.Fields[0].Name == "wall"
	if !mayBeTime || !pl.Type.ConvertibleTo(TimeType) {
		return p
	}
	return unsafe.Pointer(new((*time.Time)(p).Round(0)))
}
