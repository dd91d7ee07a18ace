package tasks

import (
	"errors"
	"strings"
	"testing"

	"farm/internal/work/warning"
)

func TestFoldErrorWarnsOfRepeatedInputs(t *testing.T) {
	job := &Job{Disturbed: warning.DisturbedFold("a", "b", "sums")}
	if err := job.FoldError(); !errors.Is(err, ErrConflict) || !strings.Contains(err.Error(), "runs all inputs again") {
		t.Errorf("got %v", err)
	}
}
