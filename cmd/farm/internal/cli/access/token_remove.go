package access

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/work/source"
	"farm/tasks"
)

func (a *actions) tokenRemoveCommand() *cli.Command {
	return &cli.Command{
		Name: "remove", Aliases: []string{"rm"}, Usage: "revoke tokens", UsageText: "farm token remove [flags] ID|NAME...", Flags: cmdline.ClientFlags(),
		Description: "The command names the schedules, workers and jobs that stop. The accepted tasks of the token still run, but fail " +
			"if they submit tasks or need further namespaces. To replace a token, use \"farm token hand-over\" instead. " +
			"Nodes that have joined with the token stay members.",
		Action: a.farm.Action(1, -1, func(ctx context.Context, conn *connect.Connection, _ *cli.Context, args []string) error {
			before, statusErr := conn.Status(ctx) // afterwards the workers are gone
			for _, name := range args {
				id, err := conn.RemoveToken(ctx, name)
				if err != nil {
					return err
				}
				a.io.Message("token %s is revoked", id)
				if statusErr == nil {
					a.reportStoppedWorkers(before, id)
				}
				err = errors.Join(statusErr,
					a.reportStoppedSchedules(ctx, conn, id),
					a.reportStoppedJobs(ctx, conn, id),
					a.reportUnfinishedTasks(ctx, conn, id))
				if err != nil { // the other tokens must still be revoked
					a.io.Message("cannot list all work of token %s: %v", id, err)
				}
			}
			return nil
		}),
	}
}

func (a *actions) tokenHandOverCommand() *cli.Command {
	return &cli.Command{
		Name: "hand-over", Usage: "revoke tokens, and give their work to another token", UsageText: "farm token hand-over [flags] --to TOKEN ID|NAME...",
		Description: "Use this command when the programs of a token have received a new one. The tasks, jobs and schedules of the old token " +
			"continue with the rights of the new token. The command changes nothing if the new token could not submit the unfinished work.\n\n" +
			"It also works for a token that is already revoked, if you give its ID.",
		Flags: cmdline.ClientFlags(&cli.StringFlag{Name: "to", Usage: "give the work to the token with the public ID or name `TOKEN`"}),
		Action: a.farm.Action(1, -1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			if c.String("to") == "" {
				return usage.Errorf(`token hand-over: --to must name a token from "farm token list"`)
			}
			before, err := conn.Status(ctx) // afterwards the workers are gone
			if err != nil {
				return err
			}
			for _, name := range args {
				from, to, err := conn.HandOverToken(ctx, name, c.String("to"))
				if err != nil {
					return err
				}
				a.io.Message("token %s is revoked, and its work belongs to token %s", from, to)
				a.reportStoppedWorkers(before, from)
			}
			return nil
		}),
	}
}

func (a *actions) reportStoppedWorkers(status *tasks.Status, token string) {
	for _, w := range status.Workers {
		if w.By == token {
			a.io.Message("worker %s stops serving %s: start it with another token", w.ID, cmp.Or(strings.Join(w.Handlers, ", "), "cells"))
		}
	}
}

func (a *actions) reportStoppedSchedules(ctx context.Context, conn *connect.Connection, token string) error {
	list, err := conn.Schedules(ctx)
	for _, s := range list {
		if s.By == token {
			a.io.Message(`schedule %s stops: continue it with "farm cron hand-over --to TOKEN %[1]s"`, s.Name)
		}
	}
	return err
}

// maxListedJobs is the greatest number of jobs that the farm lists.
const maxListedJobs = 1000

func (a *actions) reportStoppedJobs(ctx context.Context, conn *connect.Connection, token string) error {
	// An open job is one whose client still sends inputs.
	list, err := conn.Jobs(ctx, tasks.JobFilter{State: "open", Limit: maxListedJobs})
	for _, j := range list {
		if j.By == token {
			a.io.Message(`job %s gets no further inputs: repeat its "farm map --id %[1]s" with an administrator's token that has no patterns`, j.ID)
		}
	}
	return err
}

// reportUnfinishedTasks tells the user about the tasks of a revoked token. It counts the timers of
// objects separately: they belong to the token of their deployment, and a user who cancelled all
// tasks of that token would end them too.
func (a *actions) reportUnfinishedTasks(ctx context.Context, conn *connect.Connection, token string) error {
	total, err := countUnfinished(ctx, conn, tasks.Filter{By: token})
	if err != nil || total == 0 {
		return err
	}
	timers, err := countUnfinished(ctx, conn, tasks.Filter{By: token, Source: source.Timer.String()})
	if err != nil {
		return err
	}
	if timers > 0 {
		a.io.Message("the timers of objects (%d) continue; deployed methods keep working within their service", timers)
	}
	if total > timers {
		a.io.Message(`its unfinished tasks (%d) continue, but those without a deployment fail if they submit tasks or need further namespaces; "farm task list --by %s" lists them`, total-timers, token)
	}
	a.io.Message(`"farm token hand-over --to TOKEN %s" gives all its work to another token`, token)
	return nil
}

// countUnfinished counts the queued and running tasks that match a filter without a state.
func countUnfinished(ctx context.Context, conn *connect.Connection, filter tasks.Filter) (total int, err error) {
	for _, state := range []tasks.State{tasks.Queued, tasks.Running} {
		filter.State = state
		count, err := conn.Count(ctx, filter, "")
		if err != nil {
			return 0, err
		}
		total += count.Tasks
	}
	return total, nil
}
