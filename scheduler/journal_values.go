package scheduler

import "farm/internal/base/wire"

// A journal keeps the newest value of the first namespace's part, and a series of earlier values
// that are numbers. The series has the rounds 1, 1+stride, 1+2*stride and so on. When it would
// exceed maxPoints, the stride doubles, and every second point goes. So after 1,000 rounds it has
// all rounds, and after a million every 1,024th.

const (
	maxPoints      = 1000
	maxValueBytes  = 100 // of the newest value; a longer one is cut
	maxNumberBytes = 32
)

// roundValue is the value of a part. The round is 0 if there is none.
type roundValue struct {
	round uint64
	text  string
	scope string // of the part, from Scope.AppendKey; empty below the level scopedValues
}

// scopedPointVersion is the format of a point with a scope.
const scopedPointVersion = 2

func (v roundValue) pointRecord() []byte {
	if v.scope == "" {
		return append([]byte{recordVersion}, v.text...)
	}
	return append(wire.AppendString([]byte{scopedPointVersion}, v.scope), v.text...)
}

func readPoint(key string, record []byte) roundValue {
	v, r := roundValue{round: numberInKey(key)}, wire.NewReader(record)
	if r.Byte() == scopedPointVersion {
		v.scope = r.String()
	}
	v.text = string(r.Rest())
	return v
}

// series returns the points, and then the newest value if that is a further number.
func (j *journal) series() (list []roundValue) {
	j.rec.Scan(j.key(journalValuePrefix), "", func(key string, record []byte) bool {
		list = append(list, readPoint(key, record))
		return true
	})
	if newest := j.value; newest.round > 0 && !j.hasPointFor(newest.round) && isNumber([]byte(newest.text)) {
		list = append(list, newest)
	}
	return list
}

// strideFor returns the smallest stride whose series reaches a round.
func strideFor(round uint64) uint64 {
	stride := uint64(1)
	for round > maxPoints*stride {
		stride *= 2
	}
	return stride
}

// isNumber reports whether a value in JSON is a short number. The text "-Inf" is none.
func isNumber(value []byte) bool {
	isDigit := func(c byte) bool { return '0' <= c && c <= '9' }
	hasStart := value[0] == '-' || isDigit(value[0])
	return hasStart && isDigit(value[len(value)-1]) && len(value) <= maxNumberBytes
}

func (j *journal) hasPointFor(round uint64) bool { return (round-1)%j.stride == 0 }

// addValue records a value, which is not empty.
func (j *journal) addValue(round uint64, value []byte, scope string) {
	for ; j.stride < strideFor(round); j.stride *= 2 {
		for i := uint64(1); i < maxPoints; i += 2 {
			j.rec.Delete(j.numberedKey(journalValuePrefix, 1+i*j.stride))
		}
	}
	j.value = roundValue{round: round, text: clipText(value, maxValueBytes), scope: scope}
	if j.hasPointFor(round) && isNumber(value) {
		j.rec.Put(j.numberedKey(journalValuePrefix, round), j.value.pointRecord())
	}
}

// dropValues forgets the values after the stored round.
func (j *journal) dropValues(stored uint64) {
	pointsKept := (stored + j.stride - 1) / j.stride
	for round := 1 + pointsKept*j.stride; round <= j.value.round; round += j.stride {
		j.rec.Delete(j.numberedKey(journalValuePrefix, round))
	}
	j.value = j.storedValue
}
