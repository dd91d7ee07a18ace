package scheduler

// A journal keeps the newest value of the first namespace's cell, and a series of earlier values
// that are numbers. The series has the rounds 1, 1+stride, 1+2*stride and so on. When it would
// exceed maxPoints, the stride doubles, and every second point goes. So after 1,000 rounds it has
// all rounds, and after a million every 1,024th.

const (
	maxPoints      = 1000
	maxValueBytes  = 100 // of the newest value; a longer one is cut
	maxNumberBytes = 32
)

// roundValue is the value of a cell. The round is 0 if there is none.
type roundValue struct {
	round uint64
	text  string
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
func (j *journal) addValue(round uint64, value []byte) {
	for ; j.stride < strideFor(round); j.stride *= 2 {
		for i := uint64(1); i < maxPoints; i += 2 {
			j.rec.Delete(j.numberedKey(journalValuePrefix, 1+i*j.stride))
		}
	}
	j.value = roundValue{round, clipText(value, maxValueBytes)}
	if j.hasPointFor(round) && isNumber(value) {
		j.rec.Put(j.numberedKey(journalValuePrefix, round), append([]byte{recordVersion}, value...))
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
