package tasks

import (
	"strings"
	"testing"
	"time"
)

func TestStepExplainsItsWaitOnce(t *testing.T) {
	began := time.Unix(0, 0)
	w := messageWait{step: "s", began: began, lastRunnable: began}
	for _, c := range []struct {
		at           time.Duration
		due, blocked int
		want         string
	}{
		{at: blockedGracePeriod, due: 2, blocked: 1},
		{at: blockedGracePeriod + 1, due: 2, blocked: 2},
		{at: messageGracePeriod, due: 2, want: "still waits"},
		{at: 2 * messageGracePeriod, due: 2},
		{at: 3 * messageGracePeriod, due: 2, blocked: 2, want: "farm.Wait"},
		{at: 4 * messageGracePeriod, due: 2, blocked: 2},
	} {
		got := w.nextNotice(Messages{Due: c.due, blocked: c.blocked}, began.Add(c.at))
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("after %v, the remark is %q, want %q", c.at, got, c.want)
		}
	}
}
