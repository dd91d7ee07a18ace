package model

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"time"
)

// These are the package-level variables whose values Keeper.Hold stores.
var (
	errEmpty = errors.New("empty")
	errSold  = fmt.Errorf("sold: %w", io.EOF) // is allocated on the heap when the program starts
	standard = Order{UnitPrice: 1}
	units    = []string{"kg", "m"}
	word     = regexp.MustCompile(`\w+`)
)

// Order is the argument of Keeper.Total, which tests pass as JSON.
type Order struct{ UnitPrice int }

// Keeper stores values that come from package-level variables. A farm refuses some of these values,
// because their identity would be lost in another process.
type Keeper struct{ Held any }

// Hold stores the value of the named test case. A farm must refuse all cases except "ordinary".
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
