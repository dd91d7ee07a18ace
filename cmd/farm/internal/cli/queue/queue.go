// Package queue has the commands that show, pause and limit queues.
package queue

import (
	"context"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/tasks"
)

type actions struct {
	io   *console.Streams
	farm *connect.Connector
}

// Commands returns the commands of this package.
func Commands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{io: streams, farm: farm}
	return []*cli.Command{a.queueCommand()}
}

func (a *actions) queueCommand() *cli.Command {
	return &cli.Command{
		Name: "queue", Usage: "list, show, pause, resume and limit queues", UsageText: "farm queue VERB [flags] [args]",
		Subcommands: []*cli.Command{a.queueListCommand(), a.queueShowCommand(), a.queuePauseCommand(), a.queueResumeCommand(), a.queueSetCommand()},
	}
}

func (a *actions) queueListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list queues", UsageText: "farm queue list [flags]", Flags: cmdline.ClientFlags(),
		Description: "List paused queues, and queues with limits or with unfinished or parked tasks. \"Delayed\" tasks wait for a time " +
			"or for other tasks. \"Parked\" tasks have failed, and wait for \"farm task retry\" or \"farm task remove\". \"Limited\" " +
			"tasks wait only because of a limit or a pause. If a queue limits the rate or the concurrency of its keys, a terminal gets these limits below the table.",
		Action: a.farm.Action(0, 0, func(ctx context.Context, conn *connect.Connection, c *cli.Context, _ []string) error {
			list, err := conn.Queues(ctx)
			if err != nil {
				return err
			}
			return a.showQueues(list, c.Bool("json"))
		}),
	}
}

func (a *actions) showQueues(list []*tasks.Queue, asJSON bool) error {
	table := a.io.Table("QUEUE", "STATE", "WAITING", "RUNNING", "DELAYED", "PARKED", "LIMITED", "CONCURRENCY", "RATE", "KEYS")
	for _, q := range list {
		if asJSON {
			if err := a.io.PrintJSON(view.Queue(q)); err != nil {
				return err
			}
			continue
		}
		table.Row(q.Name, view.QueueState(q), q.Waiting, q.Running, q.Delayed, view.ParkedText(q), q.Limited, limitText(q.Concurrency), q.Rate, q.Keys)
	}
	if !asJSON {
		table.Print()
		a.showKeyLimits(list)
	}
	return nil
}

// showKeyLimits prints the limits of keys on a terminal. The table already fills 80 columns, so a
// further column would displace the numbers of tasks.
func (a *actions) showKeyLimits(list []*tasks.Queue) {
	if !a.io.OutTerm {
		return
	}
	for _, q := range list {
		if limits := keyLimitsText(q); limits != "" {
			fmt.Fprintf(a.io.Out, "%s limits each key to %s\n", q.Name, limits)
		}
	}
}

// keyLimitsText returns the limits of each key, such as "100/m, 2 at a time", or "" without any.
func keyLimitsText(q *tasks.Queue) string {
	var limits []string
	if q.KeyRate.Count > 0 {
		limits = append(limits, q.KeyRate.String())
	}
	if q.KeyConcurrency > 0 {
		limits = append(limits, fmt.Sprintf("%d at a time", q.KeyConcurrency))
	}
	return strings.Join(limits, ", ")
}

func limitText(n int) string {
	if n == 0 {
		return "none"
	}
	return fmt.Sprint(n)
}

func rateText(r tasks.Rate) string {
	if r.Burst > 1 {
		return fmt.Sprintf("%v, %d at once", r, r.Burst)
	}
	return r.String()
}

func (a *actions) queueShowCommand() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show a queue and its busiest keys", UsageText: "farm queue show [flags] QUEUE", Flags: cmdline.ClientFlags(),
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			q, err := conn.Queue(ctx, args[0])
			if err != nil {
				return err
			}
			return a.showQueue(q, c.Bool("json"))
		}),
	}
}

func (a *actions) showQueue(q *tasks.Queue, asJSON bool) error {
	if asJSON {
		return a.io.PrintJSON(view.Queue(q))
	}
	const nameWidth = 16
	line := func(name string, v any) { a.io.PrintField(nameWidth, name, fmt.Sprint(v)) }
	line("queue", q.Name)
	line("state", view.QueueState(q))
	line("waiting", q.Waiting)
	line("running", q.Running)
	line("delayed", q.Delayed)
	line("parked", view.ParkedText(q))
	line("limited", q.Limited)
	line("concurrency", limitText(q.Concurrency))
	line("rate", rateText(q.Rate))
	line("key concurrency", limitText(q.KeyConcurrency))
	line("key rate", rateText(q.KeyRate))
	line("keys", q.Keys)
	for _, k := range q.Busiest {
		line("key "+k.Key, fmt.Sprintf("%d running, %d waiting", k.Running, k.Waiting))
	}
	return nil
}

func (a *actions) queuePauseCommand() *cli.Command {
	return &cli.Command{
		Name: "pause", Usage: "pause queues", UsageText: "farm queue pause [flags] QUEUE...", Flags: cmdline.ClientFlags(),
		Description: "Tasks that a worker already has continue. All others wait until \"farm queue resume\".",
		Action:      a.changeQueues(tasks.QueueChange{Paused: new(true)}),
	}
}

func (a *actions) queueResumeCommand() *cli.Command {
	return &cli.Command{
		Name: "resume", Usage: "resume paused queues", UsageText: "farm queue resume [flags] QUEUE...", Flags: cmdline.ClientFlags(),
		Description: "Queues that are not paused stay unchanged.",
		Action:      a.changeQueues(tasks.QueueChange{Paused: new(false)}),
	}
}

// changeQueues returns an action that applies a change to each queue among its arguments.
func (a *actions) changeQueues(change tasks.QueueChange) cli.ActionFunc {
	return a.farm.Action(1, -1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
		return cmdline.ForEach(ctx, a.io, args, func(ctx context.Context, name string) (func() error, error) {
			q, err := conn.SetQueue(ctx, name, change)
			if err != nil || !c.Bool("json") {
				return nil, err
			}
			return func() error { return a.io.PrintJSON(view.Queue(q)) }, nil
		})
	})
}

func (a *actions) queueSetCommand() *cli.Command {
	return &cli.Command{
		Name: "set", Usage: "set the limits of a queue", UsageText: "farm queue set [flags] QUEUE",
		Description: "Limits that you do not name stay unchanged; 0 and none remove a limit. Limits count attempts, so a retry counts " +
			"again. Attempts start evenly: with 10/s one every 100 ms, and with --burst 5 up to 5 at once after a pause. The " +
			"limits per key count tasks with the same \"farm submit --key\".",
		Flags: cmdline.ClientFlags(
			&cli.IntFlag{Name: "concurrency", Usage: "run at most `N` attempts at the same time"},
			&cli.StringFlag{Name: "rate", Usage: "start attempts at most at `RATE`: 10/s, 100/m, 5/h, 1/1m30s"},
			&cli.IntFlag{Name: "burst", Usage: "with --rate: start up to `N` attempts at once after a pause (default: 1)"},
			&cli.IntFlag{Name: "key-concurrency", Usage: "run at most `N` attempts of each key at the same time"},
			&cli.StringFlag{Name: "key-rate", Usage: "start attempts of each key at most at `RATE`"},
			&cli.IntFlag{Name: "key-burst", Usage: "with --key-rate: start up to `N` attempts of a key at once (default: 1)"}),
		Action: cmdline.Action(1, 1, func(c *cli.Context, args []string) error {
			change, err := readQueueChange(c)
			if err != nil {
				return err
			}
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				q, err := conn.SetQueue(ctx, args[0], change)
				if err != nil || !c.Bool("json") {
					return err
				}
				return a.io.PrintJSON(view.Queue(q))
			})
		}),
	}
}

// readQueueChange returns the change that the flags of "farm queue set" describe.
func readQueueChange(c *cli.Context) (change tasks.QueueChange, err error) {
	if c.IsSet("concurrency") {
		change.Concurrency = new(c.Int("concurrency"))
	}
	if c.IsSet("key-concurrency") {
		change.KeyConcurrency = new(c.Int("key-concurrency"))
	}
	if change.Rate, err = readRate(c, "rate", "burst"); err != nil {
		return change, err
	}
	if change.KeyRate, err = readRate(c, "key-rate", "key-burst"); err != nil {
		return change, err
	}
	if change == (tasks.QueueChange{}) {
		return change, usage.Errorf("queue set: set at least one of --concurrency, --rate, --key-concurrency and --key-rate")
	}
	for _, flag := range []string{"concurrency", "key-concurrency", "burst", "key-burst"} {
		if c.Int(flag) < 0 {
			return change, usage.Errorf("queue set: --%s cannot be negative", flag)
		}
	}
	return change, nil
}

// readRate returns the rate that a pair of flags describes, or nil if neither is set.
func readRate(c *cli.Context, rateFlag, burstFlag string) (*tasks.Rate, error) {
	if !c.IsSet(rateFlag) {
		if c.IsSet(burstFlag) {
			return nil, usage.Errorf("queue set: --%s needs --%s", burstFlag, rateFlag)
		}
		return nil, nil
	}
	rate, err := tasks.ParseRate(c.String(rateFlag))
	if err != nil {
		return nil, usage.Errorf("queue set: --%s: %v", rateFlag, err)
	}
	rate.Burst = c.Int(burstFlag)
	return &rate, nil
}
