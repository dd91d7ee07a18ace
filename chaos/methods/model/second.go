//go:build !first

package model

// Notes is edited between two versions of the package.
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

// Grown has gained a field, and lost another.
type Grown struct{ Added, Kept int }

// Step counts its calls.
func (g *Grown) Step() int {
	g.Kept++
	g.Added += 10
	return g.Kept + g.Added
}

// Retyped has changed the type of its field.
type Retyped struct{ Data []byte }

// Step returns the length of the field.
func (r *Retyped) Step() int { return len(r.Data) }

// Posting was called Line.
type Posting struct {
	Count float64
	Fax   struct{} `farm:"-"`
}

// Ledger has a wider number, and no index.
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
