package tasks

import (
	"fmt"
	"log"
	"strings"
	"testing"
	"time"

	"farm/internal/work/rerun"
	"farm/internal/work/wording"
)

func TestOnlyAUsedIDGetsTheAdviceToStartOver(t *testing.T) {
	for text, want := range map[string]bool{
		"task a exists and has succeeded, but with different code: " + wording.AnotherID: true,
		"namespace a runs version 1 of the deployment a, but the call brings a program":  false,
	} {
		if got := isRefusedID(fmt.Errorf("%w: %s", ErrConflict, text)); got != want {
			t.Errorf("%s: got %t", text, got)
		}
	}
}

func TestSkippedSetIsNoWarning(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	ctx, tell := gatherSets(t.Context(), "setup", "rate")
	rerun.SetsOf(ctx).Skip("a", time.Now())
	tell()
	if !strings.Contains(logged.String(), "INFO farm: the ID setup has already set rate in a") {
		t.Errorf("the log has %q", logged.String())
	}
}
