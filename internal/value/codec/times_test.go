package codec_test

import (
	"bytes"
	"testing"
	"time"

	"farm/internal/value/codec"
	"farm/internal/value/internal/valuetest"
	"farm/internal/value/valuejson"
)

// A time from a machine with other rules for its zone keeps its instant and its JSON.
func TestTimeFromOtherZoneRules(t *testing.T) {
	// The unit says that Lisbon is eight hours behind UTC.
	stored := time.Date(2026, 12, 25, 12, 0, 0, 0, time.FixedZone("Europe/Lisbon", -8*3600))
	fixed := codec.AppendTime(nil, stored)
	named := bytes.Clone(fixed)
	named[12] = codec.ZoneNamed
	units := valuetest.MustEncode(t, valuetest.Root("t", &stored))
	units[0].Data = bytes.Replace(units[0].Data, fixed, named, 1)

	var got time.Time
	valuetest.DecodeInto(t, units, []codec.Root{valuetest.Root("t", &got)})
	if _, summer := got.AddDate(0, 6, 0).Zone(); !got.Equal(stored) || got.Hour() != 20 || summer != 3600 {
		t.Errorf("the variable is %v, with the offset %d in summer", got, summer)
	}
	for _, data := range [][]byte{units[0].Data, bytes.ReplaceAll(units[0].Data, []byte("Lisbon"), []byte("Utopia"))} {
		if j, err := valuejson.Marshal(data, 0, valuejson.MarshalOptions{}); string(j) != `"2026-12-25T12:00:00-08:00"` {
			t.Errorf("its JSON is %s, %v", j, err)
		}
	}
}
