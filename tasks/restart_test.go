package tasks

import (
	"log"
	"strings"
	"testing"
	"time"

	"farm/internal/work/warning"
)

func TestSkippedSetIsNoWarning(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	ctx, tell := collectNamedSets(t.Context(), "setup", "rate")
	warning.NamedSetsOf(ctx).Skip("a", time.Now())
	tell()
	if !strings.Contains(logged.String(), "INFO farm: the ID setup has already set rate in a") {
		t.Errorf("the log has %q", logged.String())
	}
}
