//go:build first

package model

// This file has types as they are before an edit of the program, and second.go has them after it.
// Tests store values with this version, and load them with the other.

// Notes is a field of Account. In the second version, it gains the field Marks.
type Notes struct{ Text string }

// Mark does nothing in the first version.
func (a *Account) Mark(int) int { return 0 }

func (n Notes) marks() []int { return nil }

// Grown loses the field Gone in the second version, and gains another field.
type Grown struct{ Kept, Gone int }

// Step counts its calls.
func (g *Grown) Step() int {
	g.Kept++
	g.Gone++
	return g.Kept
}

// Retyped has a []byte instead of the string in the second version.
type Retyped struct{ Data string }

// Step sets the field to valid base64, which a conversion through JSON would accept as a []byte.
func (r *Retyped) Step() { r.Data = "abcd" }

// Line is called Posting in the second version, where Count is wider and Fax is dropped.
type Line struct {
	Count int32
	Fax   string
}

// Ledger has fields that share memory: Lines, Last and Index. In the second version, Calls is a
// float64, and Index is dropped.
type Ledger struct {
	Calls int
	Lines []*Line
	Last  *Line
	Index map[int]*Line
	Owner Owner
}

// Owner has its field in an embedded struct in the second version.
type Owner struct{ Street string }

// Add adds a line, and describes the state.
func (l *Ledger) Add(count int32) []any {
	l.Calls++
	l.Owner.Street += "a"
	l.Last = &Line{Count: count, Fax: "1"}
	l.Lines = append(l.Lines, l.Last)
	l.Index = map[int]*Line{0: l.Last}
	return []any{l.Calls, l.Lines[0].Count, l.Owner.Street}
}
