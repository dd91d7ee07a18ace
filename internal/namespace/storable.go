package namespace

import (
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/value/codec"
)

// CheckStorable returns *UnserializableError if a cell would certainly leave a value in a variable
// that a namespace cannot keep. It finds only values that are evident from the source. The others
// are found when the cell has run.
func CheckStorable(u *cell.Unit) error {
	for _, l := range u.FinalValues {
		if l.Locked {
			return &UnserializableError{Variable: l.Name, Path: l.Path, Reason: "a locked mutex", Remedy: codec.RemedyUnlock, Pos: l.Pos}
		}
		reason := codec.UnstorableReason(l.Type)
		// From names the function that has returned the value.
		if strings.HasPrefix(l.From, "context.With") && l.From != "context.WithValue" && l.From != "context.WithoutCancel" {
			reason = "part of a context that can be cancelled"
		}
		if reason != "" {
			return &UnserializableError{Variable: l.Name, Path: l.Path, Reason: reason, Pos: l.Pos}
		}
	}
	return nil
}
