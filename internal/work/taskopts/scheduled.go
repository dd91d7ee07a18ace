package taskopts

import (
	"strings"
	"time"
)

// scheduledTimeLayout is how the ID of a scheduled task ends: nightly.20261127T023000Z.
const scheduledTimeLayout = "20060102T150405Z"

// ScheduledFor returns the time for which a schedule has submitted a task, and zero for other
// tasks. If a user has run the schedule by hand, runAt has that time in Unix nanoseconds. Otherwise
// runAt is 0, and the time is at the end of the task's ID.
func ScheduledFor(id string, runAt int64) time.Time {
	if runAt != 0 {
		return time.Unix(0, runAt).UTC()
	}
	_, at, _ := strings.Cut(id, ".")
	if i := strings.LastIndexByte(at, '.'); i >= 0 { // the name of the schedule has dots
		at = at[i+1:]
	}
	t, err := time.Parse(scheduledTimeLayout, at)
	if err != nil {
		return time.Time{}
	}
	return t
}
