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
