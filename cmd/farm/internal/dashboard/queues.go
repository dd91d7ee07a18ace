package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"farm/tasks"
)

func queuesPage(ctx context.Context, v *visit) (*screen, error) {
	all, err := cached(ctx, v.account, "queues", briefly, v.client.Queues)
	if err != nil {
		return nil, err
	}
	list, err := pageOf(v, "queues", all)
	return &screen{Title: "Queues", Command: "farm queue list", Every: paceFor(len(all)), Data: list}, err
}

func queuePage(ctx context.Context, v *visit) (*screen, error) {
	name := cmp.Or(v.arg("name"), tasks.DefaultQueue)
	q, err := v.client.Queue(ctx, name)
	return &screen{Title: "Queue " + name, Command: command("queue show", name), Every: normalPace, Data: q}, err
}

func pauseQueue(ctx context.Context, v *visit) (next, done string, err error) {
	name := v.arg("name")
	return address("queue", "name", name), "The queue is paused. Running attempts continue.", v.client.PauseQueue(ctx, name)
}

func resumeQueue(ctx context.Context, v *visit) (next, done string, err error) {
	name := v.arg("name")
	return address("queue", "name", name), "The queue starts tasks again.", v.client.ResumeQueue(ctx, name)
}

func limitQueue(ctx context.Context, v *visit) (next, done string, err error) {
	next = address("queue", "name", v.arg("name"))
	var change tasks.QueueChange
	if change.Concurrency, change.Rate, err = v.limits(""); err != nil {
		return next, "", err
	}
	if change.KeyConcurrency, change.KeyRate, err = v.limits("key-"); err != nil {
		return next, "", err
	}
	_, err = v.client.SetQueue(ctx, v.arg("name"), change)
	return next, "The limits are saved.", err
}

// limits reads the limits whose fields begin with prefix. An empty field is no limit.
func (v *visit) limits(prefix string) (*int, *tasks.Rate, error) {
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
