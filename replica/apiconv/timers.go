package apiconv

import (
	"fmt"

	"farm/internal/api"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// RestoredTimer describes a timer of a backup for an import.
func RestoredTimer(x record.RestoredTimer) *api.RestoredTimer {
	v, o := requestFor(x.Task), x.Task.Options
	v.Id, v.At, v.Deadline = x.Task.ID, o.At, o.Deadline
	if len(o.After) > 0 {
		v.After, v.AfterWhen = o.After, conditionNames[o.AfterWhen]
	}
	return &api.RestoredTimer{Task: v, Name: x.Name, Subtask: x.Subtask, Own: x.Own, By: x.By}
}

// RestoredTimers converts the timers of an import. An error describes a mistake in the request.
func RestoredTimers(timers []*api.RestoredTimer, level uint64) (list []record.RestoredTimer, err error) {
	if len(timers) > 0 && level < since.RestoredTimers {
		return nil, fmt.Errorf("an import with timers needs feature level %d", since.RestoredTimers)
	}
	for _, x := range timers {
		if x.GetTask().GetJob() != "" {
			return nil, fmt.Errorf("timer %.200q belongs to a job", x.Task.Id)
		}
		task, err := Submit(x.GetTask())
		if err != nil {
			return nil, fmt.Errorf("timer %.200q: %w", x.GetTask().GetId(), err)
		}
		list = append(list, record.RestoredTimer{Task: task, Name: x.Name, Subtask: x.Subtask, Own: x.Own, By: x.By})
	}
	return list, nil
}
