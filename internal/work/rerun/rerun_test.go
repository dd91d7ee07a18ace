package rerun

import (
	"strings"
	"testing"
)

func TestAdviceNamesTheNewestLoops(t *testing.T) {
	got := AfterLoops([]string{"jan-warm", "jan-measure", "feb-warm", "feb-measure"})
	if !strings.Contains(got, "feb-warm, feb-measure: to start over") {
		t.Errorf("got %q", got)
	}
}
