package present

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"time"
)

// EntriesOf returns the keys of a map in ascending order, and its values as a list in that order.
// It reports false unless all keys are times or all are numbers. It also reports false for a map of
// lists, in which each key names a series.
func EntriesOf(v Value) (keys []string, values Value, ok bool) {
	type entry struct {
		key   string
		value []byte
		x     float64 // position of the key on its axis
	}
	if v.Missing != "" || !isObject(v.JSON) {
		return nil, Value{}, false
	}
	var entries []entry
	for key, value := range members(v.JSON) {
		if isList(value) {
			return nil, Value{}, false
		}
		keys = append(keys, unquote(key, MaxCellBytes))
		entries = append(entries, entry{key: keys[len(keys)-1], value: value})
	}
	x, ok := new(KeyAxis).Positions(keys)
	if !ok {
		return nil, Value{}, false
	}
	for i := range entries {
		entries[i].x = x[i]
	}
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(a.x, b.x) })
	list := make([][]byte, len(entries))
	for i, e := range entries {
		keys[i], list[i] = e.key, e.value
	}
	return keys, Value{JSON: slices.Concat([]byte("["), bytes.Join(list, []byte(",")), []byte("]"))}, true
}

// KeyAxis places the keys of several maps on one horizontal axis. The first key decides whether the
// axis has times or numbers, and gives the times their zone.
type KeyAxis struct{ first string }

// IsTime reports whether the axis has times.
func (a *KeyAxis) IsTime() bool {
	_, err := time.Parse(time.RFC3339, a.first)
	return err == nil
}

// Positions returns the X of keys. It reports false if a key does not fit the axis.
func (a *KeyAxis) Positions(keys []string) (x []float64, ok bool) {
	if a.first == "" && len(keys) > 0 {
		a.first = keys[0]
	}
	if a.IsTime() {
		// TimesOf uses the zone of its first text, so put the first key of the axis in front.
		x, ok = TimesOf(append([]string{a.first}, keys...))
		if !ok || slices.Contains(keys, "") {
			return nil, false
		}
		return x[1:], true
	}
	x = make([]float64, len(keys))
	for i, key := range keys {
		n, err := strconv.ParseFloat(key, 64)
		if err != nil || !isFinite(n) {
			return nil, false
		}
		x[i] = n
	}
	return x, true
}
