package apiconv

import (
	"fmt"

	"farm/internal/api"
	"farm/scheduler/record"
)

// A timer is a waiting task of a namespace, usually with a start time. When a namespace of a backup
// is imported into a farm, the client sends its timers along, and the farm submits them again.

// RestoredTimer describes a timer of a backup for an import.
func RestoredTimer(timer record.RestoredTimer) *api.RestoredTimer {
	req := requestFor(timer.Task) // it lacks the ID, the dates and the dependencies
	opts := timer.Task.Options
	req.Id = timer.Task.ID
	req.At, req.Deadline = opts.At, opts.Deadline
	if len(opts.After) > 0 {
		req.After, req.AfterWhen = opts.After, conditionNames[opts.AfterWhen]
	}
	return &api.RestoredTimer{Task: req, Name: timer.Name, Subtask: timer.Subtask, Own: timer.Own, By: timer.By}
}

// RestoredTimers converts the timers of an import. An error describes a mistake in the request.
func RestoredTimers(timers []*api.RestoredTimer) (list []record.RestoredTimer, err error) {
	for _, timer := range timers {
		if timer.GetTask().GetJob() != "" {
			return nil, fmt.Errorf("timer %.200q belongs to a job", timer.Task.Id)
		}
		task, err := Submit(timer.GetTask())
		if err != nil {
			return nil, fmt.Errorf("timer %.200q: %w", timer.GetTask().GetId(), err)
		}
		list = append(list, record.RestoredTimer{Task: task, Name: timer.Name, Subtask: timer.Subtask, Own: timer.Own, By: timer.By})
	}
	return list, nil
}
