package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"farm/tasks"
)

func queuesPage(ctx context.Context, v *visit) (*screen, error) {
	all, err := cached(ctx, v.account, "queues", shortTTL, v.client.Queues)
	if err != nil {
		return nil, err
	}
	list, err := paginate(v, "queues", all)
	return &screen{Title: "Queues", Command: "farm queue list", Every: refreshFor(len(all)), Data: list}, err
}

func queuePage(ctx context.Context, v *visit) (*screen, error) {
	name := cmp.Or(v.arg("name"), tasks.DefaultQueue)
	q, err := v.client.Queue(ctx, name)
	return &screen{Title: "Queue " + name, Command: command("queue show", name), Every: normalRefresh, Data: q}, err
}

func pauseQueue(ctx context.Context, v *visit) (next, message string, err error) {
	name := v.arg("name")
	return address("queue", "name", name), "The queue is paused. Running attempts continue.", v.client.PauseQueue(ctx, name)
}

func resumeQueue(ctx context.Context, v *visit) (next, message string, err error) {
	name := v.arg("name")
	return address("queue", "name", name), "The queue starts tasks again.", v.client.ResumeQueue(ctx, name)
}

// limitQueue saves the limits of a queue, and those for each of its keys.
func limitQueue(ctx context.Context, v *visit) (next, message string, err error) {
	next = address("queue", "name", v.arg("name"))
	var change tasks.QueueChange
	if change.Concurrency, change.Rate, err = v.queueLimits(""); err != nil {
		return next, "", err
	}
	if change.KeyConcurrency, change.KeyRate, err = v.queueLimits("key-"); err != nil {
		return next, "", err
	}
	_, err = v.client.SetQueue(ctx, v.arg("name"), change)
	return next, "The limits are saved.", err
}

// queueLimits returns the concurrency and the rate from the form fields whose names begin with
// prefix. An empty field means no limit.
func (v *visit) queueLimits(prefix string) (*int, *tasks.Rate, error) {
	concurrency, err := v.number(prefix + "concurrency")
	if err != nil {
		return nil, nil, err
	}
	rate, err := tasks.ParseRate(cmp.Or(strings.TrimSpace(v.arg(prefix+"rate")), "none"))
	if err != nil {
		return nil, nil, fmt.Errorf("%srate: %w", prefix, err)
	}
	if rate.Count > 0 {
		rate.Burst, err = v.number(prefix + "burst")
	}
	return &concurrency, &rate, err
}
