package present

import (
	"cmp"
	"iter"
	"math/big"
	"slices"
)

// orderedMembers is like partialMembers, but orders the members of an object whose keys are all
// numbers by these numbers. JSON orders them as texts, in which 10 comes before 2. A member that
// lacks its end stays the last one. An object with more than MaxElements members keeps its order.
func orderedMembers(value []byte) iter.Seq[member] {
	type numbered struct {
		member
		n float64
	}
	if !isObject(value) {
		return partialMembers(value)
	}
	var list []numbered
	var incomplete []member
	for m := range partialMembers(value) {
		n, ok := keyNumber(m.key)
		switch {
		case !m.whole:
			incomplete = append(incomplete, m)
		case !ok || len(list) == MaxElements:
			return partialMembers(value)
		default:
			list = append(list, numbered{m, n})
		}
	}
	slices.SortStableFunc(list, func(a, b numbered) int {
		if order := cmp.Compare(a.n, b.n); order != 0 {
			return order
		}
		return compareIntegers(a.key, b.key)
	})
	ordered := make([]member, 0, len(list)+len(incomplete))
	for _, m := range list {
		ordered = append(ordered, m.member)
	}
	return slices.Values(append(ordered, incomplete...))
}

// shownMembers is like members, with the order of orderedMembers.
func shownMembers(value []byte) iter.Seq2[[]byte, []byte] { return completeOnly(orderedMembers(value)) }

// keyNumber returns the number in the JSON of a key, and reports whether it has one.
func keyNumber(key []byte) (float64, bool) {
	const longest = 64 // bytes of a number
	if len(key) < len(`"0"`) || len(key) > longest || !isString(key) {
		return 0, false
	}
	if n, ok := parseNumber(key); ok { // with its quotes, only "NaN", "+Inf" or "-Inf" is a number
		return n, true
	}
	return parseNumber(key[1 : len(key)-1])
}

// compareIntegers compares two keys that have the same float64. It returns 0 unless both are
// integers.
func compareIntegers(a, b []byte) int {
	x, okX := new(big.Int).SetString(string(a[1:len(a)-1]), 10)
	y, okY := new(big.Int).SetString(string(b[1:len(b)-1]), 10)
	if !okX || !okY {
		return 0
	}
	return x.Cmp(y)
}
