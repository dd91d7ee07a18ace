//go:build first

package model

// Notes is edited between two versions of the package.
type Notes struct{ Text string }

// Mark does nothing in the first version.
func (a *Account) Mark(int) int { return 0 }

func (n Notes) marks() []int { return nil }

// Grown gains a field, and loses another.
type Grown struct{ Kept, Gone int }

// Step counts its calls.
func (g *Grown) Step() int {
	g.Kept++
	g.Gone++
	return g.Kept
}

// Retyped changes the type of its field.
type Retyped struct{ Data string }

// Step sets the field to a text that is valid base64.
func (r *Retyped) Step() { r.Data = "abcd" }

// Line is renamed, widens a number, and loses a field.
type Line struct {
	Count int32
	Fax   string
}

// Ledger moves a field into an embedded struct, widens a number, and loses an index that shares
// memory.
type Ledger struct {
	Calls int
	Lines []*Line
	Last  *Line
	Index map[int]*Line
	Owner Owner
}

// Owner gets an embedded struct.
type Owner struct{ Street string }

// Add adds a line, and describes the state.
func (l *Ledger) Add(count int32) []any {
	l.Calls++
	l.Owner.Street += "a"
	l.Last = &Line{Count: count, Fax: "1"}
	l.Lines, l.Index = append(l.Lines, l.Last), map[int]*Line{0: l.Last}
	return []any{l.Calls, l.Lines[0].Count, l.Owner.Street}
}
