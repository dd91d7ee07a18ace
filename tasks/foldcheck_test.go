package tasks

import (
	"errors"
	"strings"
	"testing"

	"farm/internal/base/text"
)

func TestFoldErrorWarnsOfRepeatedInputs(t *testing.T) {
	job := &Job{Disturbed: text.DisturbedFold("a", "b", "sums")}
	if err := job.FoldError(); !errors.Is(err, ErrConflict) || !strings.Contains(err.Error(), "runs all inputs again") {
		t.Errorf("got %v", err)
	}
}
