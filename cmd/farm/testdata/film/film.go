// Package film writes a frame in every second round, and its state in every round.
package film

import (
	"farm"
	"fmt"
	"os"
)

// Tile is the state of a namespace.
type Tile struct{ T int }

// Lead runs a round only in the first namespace of the group.
func (t *Tile) Lead() error {
	if _, me := farm.Group(); me > 0 {
		return nil
	}
	return t.Advance()
}

// Advance runs a round.
func (t *Tile) Advance() error {
	t.T++
	if t.T == 2 {
		fmt.Fprintln(os.Stderr, "warning: the step is too large")
	}
	if t.T%2 == 0 {
		if err := os.WriteFile(fmt.Sprintf("frame-%d", t.T), fmt.Append(nil, t.T), 0o644); err != nil {
			return err
		}
	}
	return os.WriteFile("state", fmt.Append(nil, t.T), 0o644)
}
