package apiconv

import "farm/scheduler"

// NextTime returns the first time of a schedule after a calendar time. It returns an error if this
// build cannot read the schedule.
func NextTime(x *scheduler.Schedule, after int64) (int64, error) {
	p, err := newPlan(x.Spec, x.Zone)
	if err != nil {
		return 0, err
	}
	return p.after(after), nil
}
