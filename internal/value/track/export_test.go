package track

import "testing"

// HideMapLayout makes the tracker work as with an unknown version of Go, until the test ends.
func HideMapLayout(t *testing.T) {
	before := readsMaps
	t.Cleanup(func() { readsMaps = before })
	readsMaps = func() bool { return false }
}

// CountOutlines returns the number of variables that have an outline.
func CountOutlines(t *Tracker) int { return len(t.outlines) }

// VolatileBytes returns the size of the pieces of a variable that each step encodes.
func VolatileBytes(t *Tracker, name string) int { return t.outlines[name].volatileBytes() }

var CountParts = countParts
