package taskopts

import (
	"strings"
	"time"
)

// scheduledForm is how the ID of a scheduled task ends: nightly.20261127T023000Z.
const scheduledForm = "20060102T150405Z"

// ScheduledFor returns the time for which a schedule has submitted a task. That is runAt (see
// api.Assign), or else the time in the ID. It is zero for other tasks.
func ScheduledFor(id string, runAt int64) time.Time {
	if runAt != 0 {
		return time.Unix(0, runAt).UTC()
	}
	_, at, _ := strings.Cut(id, ".")
	if i := strings.LastIndexByte(at, '.'); i >= 0 { // the name of the schedule has dots
		at = at[i+1:]
	}
	t, err := time.Parse(scheduledForm, at)
	if err != nil {
		return time.Time{}
	}
	return t
}
