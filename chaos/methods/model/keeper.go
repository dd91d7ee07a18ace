package model

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"time"
)

var (
	errEmpty = errors.New("empty")
	errSold  = fmt.Errorf("sold: %w", io.EOF) // on the heap
	standard = Order{UnitPrice: 1}
	units    = []string{"kg", "m"}
	word     = regexp.MustCompile(`\w+`)
)

// Order is an input.
type Order struct{ UnitPrice int }

// Keeper stores values that come from package-level variables.
type Keeper struct{ Held any }

// Hold stores the value with a name.
func (k *Keeper) Hold(name string) {
	k.Held = map[string]any{
		"wrapped":  fmt.Errorf("cart: %w", errEmpty),
		"computed": errSold,
		"address":  &standard,
		"foreign":  os.ErrProcessDone,
		"ordinary": []any{io.EOF, time.Local, time.Now(), "text", standard, units, word, errors.New("new"), &Order{}},
	}[name]
}

// Total returns the price of several units.
func (Keeper) Total(o Order, count int) int { return o.UnitPrice * count }
