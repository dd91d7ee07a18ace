package folder

import (
	"fmt"
	"time"

	"farm/replica/apiconv"
	"farm/scheduler"
)

// maxCountedRuns limits the times that one restore counts for all its schedules.
const maxCountedRuns = 1_000_000

// skippedRuns describes the runs of schedules that a restore skips. farm cannot know whether the
// original farm has run them after the backup, so it only names them.
type skippedRuns struct {
	counted int
	lines   []string
}

// nextTime is Refounding.NextTime, which a restore calls only for the schedules that are due.
func (r *skippedRuns) nextTime(x *scheduler.Schedule, after int64) (int64, error) {
	next, err := apiconv.NextTime(x, after)
	if err != nil {
		return 0, err
	}
	const maxOfSchedule = maxCountedRuns / 10
	runs, at := 0, x.Next
	hasBudget := func() bool { return runs == 0 || r.counted < maxCountedRuns } // each schedule counts its first run
	for at < next && runs < maxOfSchedule && hasBudget() {
		if at, err = apiconv.NextTime(x, at); err != nil {
			return 0, err
		}
		runs++
		r.counted++
	}
	number := fmt.Sprintf("%d runs", runs)
	if runs == 1 {
		number = "1 run"
	}
	if at < next {
		number = "more than " + number
	}
	const text = `schedule %s skips %s from %s until the restore; for each one that is missing, "farm cron run-now %[1]s" submits its task`
	r.lines = append(r.lines, fmt.Sprintf(text, x.Name, number, time.Unix(0, x.Next).UTC().Format(time.RFC3339)))
	return next, nil
}
