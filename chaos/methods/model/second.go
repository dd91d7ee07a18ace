//go:build !first

package model

// This file has the types of first.go after an edit of the program. Tests load values with this
// version that the first one has stored. A field of type struct{} with the tag `farm:"-"` tells the
// farm to drop the stored field of that name.

// Notes is a field of Account. It has gained the field Marks.
type Notes struct {
	Marks []int
	Text  string
}

// Mark uses the field that the first version lacks.
func (a *Account) Mark(n int) int {
	a.Notes.Marks = append(a.Notes.Marks, n)
	return len(a.Notes.Marks)
}

func (n Notes) marks() []int { return n.Marks }

// Grown has gained the field Added, and lost the field Gone.
type Grown struct{ Added, Kept int }

// Step changes both fields, and returns their sum.
func (g *Grown) Step() int {
	g.Kept++
	g.Added += 10
	return g.Kept + g.Added
}

// Retyped had a field of type string.
type Retyped struct{ Data []byte }

// Step returns the length of the field.
func (r *Retyped) Step() int { return len(r.Data) }

// Posting was called Line. Its Count was an int32, and it has dropped Fax.
type Posting struct {
	Count float64
	Fax   struct{} `farm:"-"`
}

// Ledger has changed Calls from int to float64, and has dropped Index.
type Ledger struct {
	Calls float64
	Lines []*Posting
	Last  *Posting
	Index struct{} `farm:"-"`
	Owner Owner
}

// Owner has moved its field into Address.
type Owner struct{ Address }

// Address is new in this version.
type Address struct{ Street string }

// Add increases the last line, and describes the state.
func (l *Ledger) Add(count float64) []any {
	l.Calls++
	l.Owner.Street += "b"
	l.Last.Count += count
	return []any{l.Calls, l.Lines[len(l.Lines)-1].Count, l.Owner.Street}
}
