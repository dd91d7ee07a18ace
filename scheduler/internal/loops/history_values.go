package loops

import (
	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// A loop history keeps the newest value of the first namespace's part, and a series of earlier
// values that are numbers. A value of the series is a point, and has its own record. The series has
// the rounds 1, 1+stride, 1+2*stride and so on. When it would exceed MaxPoints, the stride doubles,
// and every second point goes. So after 1,000 rounds it has all rounds, and after a million every
// 1,024th.

// roundValue is the value of a part. The round is 0 if there is none.
type roundValue struct {
	round uint64
	text  string
	Scope string // of the part, from Scope.AppendKey; empty below the level ScopedValues
}

// Limits of the values in a history.
const (
	MaxPoints      = 1000
	maxValueBytes  = 100 // of the newest value; a longer one is cut
	maxNumberBytes = 32
)

// AddValue records a value, which is not empty.
func (h *History) AddValue(round uint64, value []byte, scope string) {
	// Each doubling of the stride deletes every second point.
	for ; h.stride < strideFor(round); h.stride *= 2 {
		for i := uint64(1); i < MaxPoints; i += 2 {
			h.records.Delete(h.numberedKey(historyValuePrefix, 1+i*h.stride))
		}
	}
	h.Value = roundValue{round: round, text: record.ClipText(value, maxValueBytes), Scope: scope}
	if h.hasPointFor(round) && isNumber(value) {
		h.records.Put(h.numberedKey(historyValuePrefix, round), h.Value.pointRecord())
	}
}

// strideFor returns the smallest stride whose series reaches a round.
func strideFor(round uint64) uint64 {
	stride := uint64(1)
	for round > MaxPoints*stride {
		stride *= 2
	}
	return stride
}

func (h *History) hasPointFor(round uint64) bool { return (round-1)%h.stride == 0 }

// isNumber reports whether a value in JSON is a short number. The text "-Inf" does not count.
func isNumber(value []byte) bool {
	isDigit := func(c byte) bool { return '0' <= c && c <= '9' }
	hasStart := value[0] == '-' || isDigit(value[0])
	return hasStart && isDigit(value[len(value)-1]) && len(value) <= maxNumberBytes
}

// dropValues forgets the values after the stored round.
func (h *History) dropValues(storedRound uint64) {
	// This is the number of points among the rounds 1 to storedRound.
	pointsKept := (storedRound + h.stride - 1) / h.stride
	for round := 1 + pointsKept*h.stride; round <= h.Value.round; round += h.stride {
		h.records.Delete(h.numberedKey(historyValuePrefix, round))
	}
	h.Value = h.storedValue
}

// series returns the points, and then the newest value if that is a further number.
func (h *History) series() (list []roundValue) {
	h.records.Scan(h.key(historyValuePrefix), "", func(key string, encoded []byte) bool {
		list = append(list, readPoint(key, encoded))
		return true
	})
	if newest := h.Value; newest.round > 0 && !h.hasPointFor(newest.round) && isNumber([]byte(newest.text)) {
		list = append(list, newest)
	}
	return list
}

// scopedPointVersion is the format of a point with a scope.
const scopedPointVersion = 2

// pointRecord encodes a point. Its round is in the key of the record.
func (v roundValue) pointRecord() []byte {
	if v.Scope == "" {
		return append([]byte{record.RecordVersion}, v.text...)
	}
	return append(wire.AppendString([]byte{scopedPointVersion}, v.Scope), v.text...)
}

func readPoint(key string, encoded []byte) roundValue {
	point := roundValue{round: numberInKey(key)}
	r := wire.NewReader(encoded)
	if r.Byte() == scopedPointVersion {
		point.Scope = r.String()
	}
	point.text = string(r.Rest())
	return point
}
