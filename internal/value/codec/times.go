package codec

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Kinds of zones in encoded times.
const (
	zoneUTC   = 0
	zoneLocal = 1
	zoneNamed = 2 // zone with an IANA name
	zoneFixed = 3 // zone of time.FixedZone
)

// zoneAt is the offset of the kind of zone in an encoded time.
const zoneAt = 12

// maxZoneName limits the name of a time zone in encoded times, in bytes.
const maxZoneName = 255

// appendTime encodes a time: seconds since 1970 (8 bytes, big endian), nanoseconds (4 bytes) and
// the kind of zone. For zones other than UTC follow the offset in seconds east (4 bytes), the
// abbreviation and the zone's name. The monotonic reading is omitted, because it has no meaning
// in another process.
func appendTime(b []byte, t time.Time) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(t.Unix()))
	b = binary.BigEndian.AppendUint32(b, uint32(t.Nanosecond()))
	mark := markOfTime(t)
	b = append(b, mark.kind)
	if mark.kind == zoneUTC {
		return b
	}
	abbr, off := t.Zone()
	b = binary.BigEndian.AppendUint32(b, uint32(int32(off)))
	b = AppendString(b, abbr)
	return AppendString(b, mark.name)
}

// encodeTime is appendTime for a time that Decode must be able to load.
func encodeTime(t time.Time) ([]byte, error) {
	b := appendTime(nil, t)
	if t.Location() == time.UTC {
		return b, nil
	}
	if abbr, _ := t.Zone(); max(len(abbr), len(t.Location().String())) > maxZoneName {
		return nil, fmt.Errorf("the name of its zone has more than %d bytes", maxZoneName)
	}
	if b[zoneAt] == zoneNamed {
		if _, err := namedZone(t.Location().String()); err != nil {
			return nil, fmt.Errorf("%w: store the time in UTC", err)
		}
	}
	return b, nil
}

// zoneMark describes a zone as encoded times do.
type zoneMark struct {
	kind byte
	name string
	twin int // tells apart copies of a zone that keep equal map keys distinct; usually 0
}

// markOfTime returns the description of a time's zone.
func markOfTime(t time.Time) zoneMark {
	loc := t.Location()
	switch loc {
	case time.UTC:
		return zoneMark{kind: zoneUTC}
	case time.Local:
		return zoneMark{kind: zoneLocal, name: loc.String()}
	}
	if mark := markOf(loc); mark != (zoneMark{}) {
		return mark
	}
	if abbr, _ := t.Zone(); loc.String() == abbr && isFixed(t) {
		return zoneMark{kind: zoneFixed, name: abbr}
	}
	return zoneMark{kind: zoneNamed, name: loc.String()}
}

// marked has, with their zoneMarks, the zones that Decode has made in place of a zone that this
// process cannot have, such as the local zone of another machine. Their times are encoded as they
// were decoded. No entry is ever removed.
var marked = struct {
	sync.RWMutex
	zones map[markedKey]*time.Location
	marks map[*time.Location]zoneMark
}{zones: map[markedKey]*time.Location{}, marks: map[*time.Location]zoneMark{}}

type markedKey struct {
	rules *time.Location
	mark  zoneMark
}

// maxMarkedZones limits the entries of marked.
const maxMarkedZones = 1 << 16

// markOf returns the mark of a result of markedZone, and the zero mark for any other zone.
func markOf(loc *time.Location) zoneMark {
	marked.RLock()
	defer marked.RUnlock()
	return marked.marks[loc]
}

// markedZone returns a copy of a zone that is encoded with a mark. It returns nil if there are too
// many.
func markedZone(rules *time.Location, mark zoneMark) *time.Location {
	marked.Lock()
	defer marked.Unlock()
	key := markedKey{rules, mark}
	if marked.zones[key] == nil && len(marked.zones) < maxMarkedZones {
		_ = rules.String() // loads the rules of time.Local
		loc := new(*rules)
		marked.zones[key], marked.marks[loc] = loc, mark
	}
	return marked.zones[key]
}

// isFixed reports whether a time's zone has the same offset and abbreviation at all times, as zones
// of time.FixedZone have. It tests other seasons and distant years.
func isFixed(t time.Time) bool {
	abbr, off := t.Zone()
	for _, u := range [...]time.Time{t.AddDate(0, 6, 0), t.AddDate(0, -6, 0), time.Unix(-1<<32, 0).In(t.Location()), time.Unix(1<<30, 0).In(t.Location())} {
		if a, o := u.Zone(); a != abbr || o != off {
			return false
		}
	}
	return true
}

// parseTime decodes a time. A named zone has the rules of this machine, which can be older or newer
// than those with which the time was encoded. The instant is the same in any case.
func parseTime(b []byte) (time.Time, error) { return parseTimeIn(b, decodedZone) }

// ParseClock decodes a time with the offset with which it was encoded, on any machine.
func ParseClock(b []byte) (time.Time, error) {
	return parseTimeIn(b, func(_ time.Time, _ byte, off int, abbr, _ string) (*time.Location, error) {
		return time.FixedZone(abbr, off), nil
	})
}

func parseTimeIn(b []byte, zoneOf func(t time.Time, zone byte, off int, abbr, name string) (*time.Location, error)) (time.Time, error) {
	bad := errors.New("not an encoded time")
	if len(b) <= zoneAt {
		return time.Time{}, bad
	}
	nano := binary.BigEndian.Uint32(b[8:]) // follows the 8 bytes of the seconds
	if nano >= 1e9 {
		return time.Time{}, bad
	}
	t := time.Unix(int64(binary.BigEndian.Uint64(b)), int64(nano))
	zone, b := b[zoneAt], b[zoneAt+1:]
	if zone == zoneUTC {
		if len(b) != 0 {
			return time.Time{}, bad
		}
		return t.UTC(), nil
	}
	if zone > zoneFixed || len(b) < 4 {
		return time.Time{}, bad
	}
	off := int(int32(binary.BigEndian.Uint32(b)))
	abbr, b, ok := cutString(b[4:])
	if !ok || len(abbr) > maxZoneName {
		return time.Time{}, bad
	}
	name, b, ok := cutString(b)
	if !ok || len(b) != 0 || len(name) > maxZoneName {
		return time.Time{}, bad
	}
	loc, err := zoneOf(t, zone, off, abbr, name)
	if err != nil {
		return time.Time{}, err
	}
	return t.In(loc), nil
}

// zones caches the zones made here. Equal zones thus have one *Location, and times compare equal
// with ==.
var zones = struct {
	sync.Mutex
	m map[string]*time.Location
}{m: map[string]*time.Location{}}

// maxZones limits the number of cached zones.
const maxZones = 4096

// decodedZone returns the zone of an encoded time.
func decodedZone(t time.Time, zone byte, off int, abbr, name string) (*time.Location, error) {
	switch zone {
	case zoneLocal:
		if a, o := t.Local().Zone(); a == abbr && o == off {
			return time.Local, nil
		}
		// The local zone differs on this machine. The time keeps its offset, and stays local for
		// the machines where it fits.
		fixed := fixedZone(abbr, off)
		return cmp.Or(markedZone(fixed, zoneMark{kind: zoneLocal, name: name}), fixed), nil
	case zoneFixed:
		return fixedZone(name, off), nil
	}
	return namedZone(name)
}

// namedZone returns the zone with an IANA name.
func namedZone(name string) (*time.Location, error) {
	return cachedZone(name, func() (*time.Location, error) {
		loc, err := time.LoadLocation(name)
		if err != nil {
			return nil, fmt.Errorf("time zone %q is not known on this machine", name)
		}
		return loc, nil
	})
}

// fixedZone returns a zone of time.FixedZone.
func fixedZone(name string, off int) *time.Location {
	loc, _ := cachedZone(fmt.Sprintf("%d %s", off, name), func() (*time.Location, error) { return time.FixedZone(name, off), nil })
	return loc
}

// AdoptZone makes Decode use a zone for all times whose zones have the same rules. It replaces the
// cached zone with those rules.
func AdoptZone(loc *time.Location) {
	if loc == time.UTC || loc == time.Local {
		return
	}
	text := zoneText(loc)
	usual, err := parseZone(text)
	if text == "" || err != nil {
		return
	}
	zones.Lock()
	defer zones.Unlock()
	for key, cached := range zones.m {
		if cached == usual {
			zones.m[key] = loc
		}
	}
}

// IsZone reports whether a type is *time.Location, whose values are stored by their names.
func IsZone(pl *Plan) bool {
	return pl.Kind == Pointer && pl.Name == "" && pl.Elem.ID == "time.Location"
}

// cachedZone returns the cached zone for a key. It calls make if there is none.
func cachedZone(key string, make func() (*time.Location, error)) (*time.Location, error) {
	zones.Lock()
	defer zones.Unlock()
	if loc := zones.m[key]; loc != nil {
		return loc, nil
	}
	loc, err := make()
	if err != nil {
		return nil, err
	}
	if len(zones.m) >= maxZones {
		clear(zones.m)
	}
	zones.m[key] = loc
	return loc, nil
}
