package membership

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

// A node logs once that its clock is wrong, and once that it is right again.
func TestWrongClockIsReportedOnce(t *testing.T) {
	var out strings.Builder
	n := &Members{log: slog.New(slog.NewTextHandler(&out, nil))}
	for _, ahead := range []time.Duration{0, time.Second / 2, -5 * time.Hour, -5 * time.Hour, -4 * time.Hour, 0, 0} {
		n.logClockChange(int64(ahead))
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != 2 || !strings.Contains(lines[0], "ahead=-5h0m0s") || !strings.Contains(lines[1], "right again") {
		t.Errorf("the node logs\n%s", out.String())
	}
}

func TestStatusLeavesOutRightClocks(t *testing.T) {
	var c clockOffsets
	c.set(map[string]int64{"wrong": int64(-time.Minute), "right": int64(time.Millisecond)})
	if c.aheadIfWrong("wrong") != int64(-time.Minute) || c.aheadIfWrong("right") != 0 || c.aheadIfWrong("unknown") != 0 {
		t.Errorf("%v", c.ahead)
	}
	if c.get("right") == nil || c.get("unknown") != nil {
		t.Error("it is not known which clocks were read")
	}
}
