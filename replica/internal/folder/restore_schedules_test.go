package folder

import (
	"strings"
	"testing"
	"time"

	"farm/scheduler/record"
)

func TestSkippedRunsAreCounted(t *testing.T) {
	first := time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		spec string
		gap  time.Duration
		want string
	}{
		{"0 * * * *", 0, "skips 1 run from 2027-01-04T09:00:00Z"},
		{"0 * * * *", 4*time.Hour + time.Minute, `schedule meter skips 5 runs from 2027-01-04T09:00:00Z until the restore; for each one that is missing, "farm cron run-now meter"`},
		{"@every 1s", 1000 * time.Hour, "skips 3600001 runs"},
		{"* * * * *", 2000 * time.Hour, "skips at least 100000 runs"},
	} {
		var r skippedRuns
		now := first.Add(c.gap).UnixNano()
		next, _, err := r.skip(&record.Schedule{Name: "meter", Spec: c.spec, Zone: "UTC", Next: first.UnixNano()}, now)
		if err != nil || next <= now || len(r.lines) != 1 || !strings.Contains(r.lines[0], c.want) {
			t.Errorf("%+v: got %q, %d and %v", c, r.lines, next, err)
		}
	}
}
