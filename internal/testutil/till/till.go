// Package till is a model for the tests of deployed methods. The tests both import it and deploy
// it.
package till

import (
	"context"
	"errors"
	"os"
	"strings"

	"farm"
)

// Till is a cash register.
type Till struct {
	Balance int
	slips   []Slip
}

// Slip has a field that JSON drops.
type Slip struct {
	Text   string
	Counts map[string]int
	serial int64
}

// NewSlip returns a slip with a serial number.
func NewSlip(text string, serial int64) Slip { return Slip{Text: text, serial: serial} }

// Add adds an amount, and returns the balance. With the amount 0 it only reads.
//
//farm:read
func (t *Till) Add(amount int) int {
	t.Balance += amount
	return t.Balance
}

// Pay sends an amount to another till.
func (t *Till) Pay(_ context.Context, to string, amount int) error {
	t.Balance -= amount
	farm.Send(to, "Till.Add", amount)
	if t.Balance < 0 {
		return errors.New("insufficient funds")
	}
	return nil
}

// File keeps a slip with the first 10 bytes of its text, and returns the length of the whole text.
func (t *Till) File(s Slip) int {
	s.Counts = map[string]int{"length": len(s.Text)}
	s.Text = s.Text[:min(len(s.Text), 10)]
	t.slips = append(t.slips, s)
	return s.Counts["length"]
}

// Last returns the newest slip.
//
//farm:read
func (t *Till) Last() Slip { return t.slips[len(t.slips)-1] }

// Print writes a file with the name of the namespace.
func (t *Till) Print() error { return os.WriteFile("receipt", []byte(farm.Namespace()), 0o666) }

// Refuse returns an error that repeats a text.
//
//farm:read
func (t *Till) Refuse(text string, times int) error { return errors.New(strings.Repeat(text, times)) }

// Jam panics.
func (t *Till) Jam() { panic("jammed") }

// Forward sends a message that fails.
func (t *Till) Forward(to string) string { return farm.Send(to, "Till.Refuse", "unheard", 1) }
