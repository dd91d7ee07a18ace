package codec

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"
)

// This file encodes a time.Time with its zone, and finds the zone again in another process. Go
// compares times by the addresses of their zones, so zoneCache gives equal zones one
// *time.Location. A local time must also encode to the same bytes again on a machine with another
// local zone. Such a time gets a substitute zone, and markedZones remembers the stored kind and
// name as a zoneMark.

// Kinds of zones in encoded times.
const (
	zoneUTC   = 0
	zoneLocal = 1
	zoneNamed = 2 // zone with an IANA name
	zoneFixed = 3 // zone of time.FixedZone
)

// Offsets in an encoded time, which begins with its seconds.
const (
	nanosOffset    = 8
	zoneKindOffset = 12
)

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
	abbr, offset := t.Zone()
	b = binary.BigEndian.AppendUint32(b, uint32(int32(offset)))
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
	if b[zoneKindOffset] == zoneNamed {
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
	// A zone of time.FixedZone has its name as its abbreviation.
	if abbr, _ := t.Zone(); loc.String() == abbr && isFixed(t) {
		return zoneMark{kind: zoneFixed, name: abbr}
	}
	return zoneMark{kind: zoneNamed, name: loc.String()}
}

// markedZones has the zones that Decode has made in place of a zone that this process cannot have,
// such as the local zone of another machine. Their times are encoded with the mark, and so as they
// were decoded. No entry is ever removed.
var markedZones = struct {
	sync.RWMutex
	zones map[markedKey]*time.Location
	marks map[*time.Location]zoneMark
}{zones: map[markedKey]*time.Location{}, marks: map[*time.Location]zoneMark{}}

type markedKey struct {
	rules *time.Location // the zone of which the marked one is a copy
	mark  zoneMark
}

// maxMarkedZones limits the entries of markedZones.
const maxMarkedZones = 1 << 16

// markOf returns the mark of a result of markedZone, and the zero mark for any other zone.
func markOf(loc *time.Location) zoneMark {
	markedZones.RLock()
	defer markedZones.RUnlock()
	return markedZones.marks[loc]
}

// markedZone returns a copy of a zone whose times are encoded with the given mark. Equal arguments
// give the same copy. It returns nil if there are too many copies.
func markedZone(rules *time.Location, mark zoneMark) *time.Location {
	markedZones.Lock()
	defer markedZones.Unlock()
	key := markedKey{rules: rules, mark: mark}
	if markedZones.zones[key] == nil && len(markedZones.zones) < maxMarkedZones {
		_ = rules.String() // loads the rules of time.Local
		loc := new(*rules)
		markedZones.zones[key] = loc
		markedZones.marks[loc] = mark
	}
	return markedZones.zones[key]
}

// isFixed reports whether a time's zone has the same offset and abbreviation at all times, as zones
// of time.FixedZone have. It tests other seasons and distant years.
func isFixed(t time.Time) bool {
	abbr, offset := t.Zone()
	in1833, in2004 := time.Unix(-1<<32, 0).In(t.Location()), time.Unix(1<<30, 0).In(t.Location())
	for _, probe := range [...]time.Time{t.AddDate(0, 6, 0), t.AddDate(0, -6, 0), in1833, in2004} {
		if probeAbbr, probeOffset := probe.Zone(); probeAbbr != abbr || probeOffset != offset {
			return false
		}
	}
	return true
}

// ParseTime decodes a time. A named zone has the rules of this machine, which can be older or newer
// than those with which the time was encoded. The instant is the same in any case.
func ParseTime(b []byte) (time.Time, error) { return parseTimeIn(b, decodedZone) }

// ParseClock decodes a time with the offset with which it was encoded, on any machine.
func ParseClock(b []byte) (time.Time, error) {
	return parseTimeIn(b, func(_ time.Time, _ byte, offset int, abbr, _ string) (*time.Location, error) {
		return time.FixedZone(abbr, offset), nil
	})
}

// zoneFinder returns the zone for an instant and the other parts of its encoding.
type zoneFinder func(t time.Time, kind byte, offset int, abbr, name string) (*time.Location, error)

// parseTimeIn decodes the result of appendTime.
func parseTimeIn(b []byte, zoneOf zoneFinder) (time.Time, error) {
	errInvalid := errors.New("not an encoded time")
	if len(b) <= zoneKindOffset {
		return time.Time{}, errInvalid
	}
	nano := binary.BigEndian.Uint32(b[nanosOffset:])
	if nano >= 1e9 {
		return time.Time{}, errInvalid
	}
	t := time.Unix(int64(binary.BigEndian.Uint64(b)), int64(nano))
	kind, b := b[zoneKindOffset], b[zoneKindOffset+1:]
	if kind == zoneUTC {
		if len(b) != 0 {
			return time.Time{}, errInvalid
		}
		return t.UTC(), nil
	}
	if kind > zoneFixed || len(b) < 4 {
		return time.Time{}, errInvalid
	}
	offset := int(int32(binary.BigEndian.Uint32(b)))
	abbr, b, ok := cutString(b[4:])
	if !ok || len(abbr) > maxZoneName {
		return time.Time{}, errInvalid
	}
	name, b, ok := cutString(b)
	if !ok || len(b) != 0 || len(name) > maxZoneName {
		return time.Time{}, errInvalid
	}
	loc, err := zoneOf(t, kind, offset, abbr, name)
	if err != nil {
		return time.Time{}, err
	}
	return t.In(loc), nil
}

// zoneCache caches the zones made here. Equal zones thus have one *Location, and times compare
// equal with ==.
var zoneCache = struct {
	sync.Mutex
	m map[string]*time.Location
}{m: map[string]*time.Location{}}

// maxZones limits the number of cached zones.
const maxZones = 4096

// decodedZone returns the zone of an encoded time.
func decodedZone(t time.Time, kind byte, offset int, abbr, name string) (*time.Location, error) {
	switch kind {
	case zoneLocal:
		if localAbbr, localOffset := t.Local().Zone(); localAbbr == abbr && localOffset == offset {
			return time.Local, nil
		}
		// The local zone differs on this machine. The time keeps its offset, and stays local for
		// the machines where it fits.
		fixed := fixedZone(abbr, offset)
		return cmp.Or(markedZone(fixed, zoneMark{kind: zoneLocal, name: name}), fixed), nil
	case zoneFixed:
		return fixedZone(name, offset), nil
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
func fixedZone(name string, offset int) *time.Location {
	loc, _ := cachedZone(fmt.Sprintf("%d %s", offset, name), func() (*time.Location, error) { return time.FixedZone(name, offset), nil })
	return loc
}

// AdoptZone makes Decode use a zone for all times whose zones have the same rules. It replaces the
// cached zone with those rules.
func AdoptZone(loc *time.Location) {
	if loc == time.UTC || loc == time.Local {
		return
	}
	text := zoneText(loc)
	replaced, err := parseZone(text)
	if text == "" || err != nil {
		return
	}
	zoneCache.Lock()
	defer zoneCache.Unlock()
	for key, cached := range zoneCache.m {
		if cached == replaced {
			zoneCache.m[key] = loc
		}
	}
}

// IsZone reports whether a type is *time.Location, whose values are stored by their names.
func IsZone(pl *Plan) bool {
	return pl.Kind == Pointer && pl.Name == "" && pl.Elem.ID == "time.Location"
}

// cachedZone returns the cached zone for a key. It calls load if there is none.
func cachedZone(key string, load func() (*time.Location, error)) (*time.Location, error) {
	zoneCache.Lock()
	defer zoneCache.Unlock()
	if loc := zoneCache.m[key]; loc != nil {
		return loc, nil
	}
	loc, err := load()
	if err != nil {
		return nil, err
	}
	if len(zoneCache.m) >= maxZones {
		clear(zoneCache.m)
	}
	zoneCache.m[key] = loc
	return loc, nil
}
