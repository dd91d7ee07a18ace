package folder

import (
	"fmt"
	"time"

	"farm/internal/base/cron"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

// skippedRuns describes the runs of schedules that a restore skips. farm cannot know whether the
// original farm has run them after the backup, so it only names them.
type skippedRuns struct{ lines []string }

// skip computes the next time of a schedule, and adds a line about the skipped runs. A restore
// calls it only for the schedules that are due.
func (r *skippedRuns) skip(x *record.Schedule, after int64) (next int64, runs uint64, err error) {
	next, runs, err = apiconv.SkipSchedule(x, after)
	number := fmt.Sprintf("%d runs", runs)
	switch runs {
	case 1:
		number = "1 run"
	case cron.MaxCounted: // the count has stopped at its limit
		number = "at least " + number
	}
	const text = `schedule %s skips %s from %s until the restore; for each one that is missing, "farm cron run-now %[1]s" submits its task`
	r.lines = append(r.lines, fmt.Sprintf(text, x.Name, number, time.Unix(0, x.Next).UTC().Format(time.RFC3339)))
	return next, runs, err
}
