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
