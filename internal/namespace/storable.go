package namespace

import (
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/value/codec"
)

// CheckStorable returns *UnserializableError if a cell would certainly leave a value in a variable
// that a namespace cannot keep. It finds only values that are evident from the source. The others
// are found when the cell has run.
func CheckStorable(unit *cell.Unit) error {
	for _, value := range unit.FinalValues {
		if value.Locked {
			return &UnserializableError{Variable: value.Name, Path: value.Path, Reason: "a locked mutex", Remedy: codec.RemedyUnlock, Pos: value.Pos}
		}
		reason := codec.UnstorableReason(value.Type)
		if returnsCancelableContext(value.From) {
			reason = "part of a context that can be cancelled"
		}
		if reason != "" {
			return &UnserializableError{Variable: value.Name, Path: value.Path, Reason: reason, Pos: value.Pos}
		}
	}
	return nil
}

// returnsCancelableContext reports whether a function is context.WithCancel or one like it.
func returnsCancelableContext(function string) bool {
	return strings.HasPrefix(function, "context.With") && function != "context.WithValue" && function != "context.WithoutCancel"
}
