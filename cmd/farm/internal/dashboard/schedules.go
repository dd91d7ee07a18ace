package dashboard

import "context"

func schedulesPage(ctx context.Context, v *visit) (*screen, error) {
	all, err := cached(ctx, v.account, "schedules", shortTTL, v.client.Schedules)
	if err != nil {
		return nil, err
	}
	list, err := paginate(v, "schedules", all)
	return &screen{Title: "Schedules", Command: "farm cron list", Every: refreshFor(len(all)), Data: list}, err
}

func pauseSchedule(ctx context.Context, v *visit) (next, message string, err error) {
	_, err = v.client.PauseSchedule(ctx, v.arg("name"))
	return "schedules", "Schedule " + v.arg("name") + " is paused.", err
}

func resumeSchedule(ctx context.Context, v *visit) (next, message string, err error) {
	_, err = v.client.ResumeSchedule(ctx, v.arg("name"))
	return "schedules", "Schedule " + v.arg("name") + " runs again.", err
}

func runSchedule(ctx context.Context, v *visit) (next, message string, err error) {
	task, err := v.client.RunSchedule(ctx, v.arg("name"))
	if err != nil {
		return "schedules", "", err
	}
	return address("task", "id", task.ID), "Schedule " + v.arg("name") + " has submitted this task.", nil
}
