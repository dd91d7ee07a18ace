package folder

import (
	"fmt"
	"time"

	"farm/internal/base/cron"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

// skippedRuns collects a warning for each schedule that was due between the backup and its restore.
// The restore skips these runs, because it cannot know whether the original farm has carried them
// out.
type skippedRuns struct{ lines []string }

// skip implements record.FarmRestore.Skip. It returns the first time of a schedule after the given
// calendar time and the number of skipped runs, and adds the warning. A restore calls it only for
// the schedules that are due.
func (r *skippedRuns) skip(schedule *record.Schedule, after int64) (next int64, runs uint64, err error) {
	next, runs, err = apiconv.SkipSchedule(schedule, after)
	number := fmt.Sprintf("%d runs", runs)
	switch runs {
	case 1:
		number = "1 run"
	case cron.MaxCounted: // the count has stopped at its limit
		number = "at least " + number
	}
	const text = `schedule %s skips %s from %s until the restore; for each one that is missing, "farm cron run-now %[1]s" submits its task`
	firstSkipped := time.Unix(0, schedule.Next).UTC().Format(time.RFC3339)
	r.lines = append(r.lines, fmt.Sprintf(text, schedule.Name, number, firstSkipped))
	return next, runs, err
}
