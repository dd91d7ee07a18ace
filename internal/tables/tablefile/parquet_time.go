package tablefile

import (
	"encoding/binary"
	"errors"
	"math/big"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"farm/internal/tables/records"
)

// This file turns the times and durations of a Parquet file into cells.

// durationCell returns n units as nanoseconds, which is the JSON of a time.Duration.
func durationCell(n int64, unit time.Duration) records.Cell {
	c := numberCell(new(big.Int).Mul(big.NewInt(n), big.NewInt(int64(unit))).String())
	c.Nanoseconds = true
	return c
}

// readAsDuration makes the reader take the whole numbers of a field as durations in a unit.
func (f *field) readAsDuration(unit time.Duration) {
	f.isDuration = true
	f.convert = func(v parquet.Value) (records.Cell, error) { return durationCell(integerOf(v), unit), nil }
}

// intervalOf converts an interval, which consists of months, days and milliseconds. A day has 24
// hours.
func intervalOf(v parquet.Value) (records.Cell, error) {
	const months, days, milliseconds = 0, 1, 2
	part := func(i int) int64 { return int64(binary.LittleEndian.Uint32(v.ByteArray()[4*i:])) }
	if part(months) != 0 {
		return null, errors.New("the interval has months, which have no fixed length; store it in days, or as text")
	}
	return durationCell(part(days)*secondsOfDay*1000+part(milliseconds), time.Millisecond), nil
}

// readInZone makes the reader give the timestamps of a field the offset of a zone. name is a text
// such as Asia/Tokyo or +05:30.
func (p *parquetFile) readInZone(f *field, name string) {
	stamp, isStamp := f.logical.(*format.TimestampType)
	if name == "" || !f.isLeaf() {
		return
	}
	if !isStamp && f.column.Type().Kind() != parquet.Int96 {
		return
	}
	zone, err := zoneOf(name)
	if err != nil {
		zone = time.UTC
		p.addNote("has times in the unknown zone %.40q, which farm reads in UTC", name)
	}
	momentOf := sparkTimeOf
	if isStamp {
		momentOf = func(v parquet.Value) time.Time { return timeOf(v, stamp.Unit) }
	}
	noted := false
	f.convert = func(v parquet.Value) (records.Cell, error) {
		t := momentOf(v).In(zone)
		if _, offset := t.Zone(); offset != 0 && !noted {
			noted = true
			p.addTableNote("farm reads times in their zone %.40q, and not in UTC", name)
		}
		return momentCell(t), nil
	}
}

// zoneOf returns the zone for a fixed offset or for a name of the IANA database.
func zoneOf(name string) (*time.Location, error) {
	t, err := time.Parse("-07:00", name)
	if err != nil {
		return time.LoadLocation(name)
	}
	_, offset := t.Zone()
	return time.FixedZone(name, offset), nil
}

// momentCell returns a time with its offset. Some historic offsets have seconds, which RFC 3339
// cannot express, so such a time is in UTC.
func momentCell(t time.Time) records.Cell {
	if _, offset := t.Zone(); offset%60 != 0 {
		t = t.UTC()
	}
	return records.Cell{Text: t.Format(time.RFC3339Nano)}
}

// clockCell returns a time of day, which can be the end of the day.
func clockCell(t time.Time) records.Cell {
	if t.Equal(time.Unix(secondsOfDay, 0)) {
		return records.Cell{Text: "24:00:00"}
	}
	return records.Cell{Text: t.Format(clockLayout)}
}

func timeOf(v parquet.Value, unit format.TimeUnit) time.Time {
	return timeAfter(integerOf(v), unit.Value.Duration())
}

// timeAfter returns the time n steps after the beginning of 1970. A step is at most a second.
func timeAfter(n int64, step time.Duration) time.Time {
	perSecond := int64(time.Second / step)
	return time.Unix(n/perSecond, n%perSecond*int64(step)).UTC()
}

// sparkTimeOf converts a timestamp of 96 bits, as Spark writes them: the nanoseconds of the day,
// and the Julian day.
func sparkTimeOf(v parquet.Value) time.Time {
	const julian1970 = 2_440_588
	n := v.Int96()
	nanoseconds := int64(n[1])<<32 | int64(n[0])
	days := int64(n[2]) - julian1970
	return time.Unix(days*secondsOfDay, nanoseconds).UTC()
}
