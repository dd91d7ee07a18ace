package access

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/internal/base/text/present"
	"farm/tasks"
)

// auditInterval is the time between two requests for new events.
const auditInterval = 500 * time.Millisecond

func (a *actions) auditCommand() *cli.Command {
	return &cli.Command{
		Name: "audit", Usage: "print who has changed tokens, nodes, queues and schedules", UsageText: "farm audit [--follow] [--after N] [flags]",
		Description: "Each line has the number of an event, its time, the token, the action, the object and details. The oldest event " +
			"comes first. To export the log, use --json, and continue later with --after and the last number.",
		Flags: cmdline.ClientFlags(
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "continue to print new events"},
			&cli.Uint64Flag{Name: "after", Usage: "print only events with a number greater than `N`"}),
		Action: a.farm.Action(0, 0, a.runAudit),
	}
}

func (a *actions) runAudit(ctx context.Context, conn *connect.Connection, c *cli.Context, _ []string) error {
	last := c.Uint64("after") // number of the last printed event
	warned := false
	for {
		for event, err := range conn.Audit(ctx, last) {
			if err != nil {
				return err
			}
			if event.Number != last+1 && !warned {
				a.io.Message("some events after number %d have expired", last)
				warned = true
			}
			last = event.Number
			if err := a.printAuditEvent(c, event); err != nil {
				return err
			}
		}
		if !c.Bool("follow") {
			return nil
		}
		if err := cmdline.Sleep(ctx, auditInterval); err != nil {
			return err
		}
	}
}

func (a *actions) printAuditEvent(c *cli.Context, event tasks.AuditEvent) error {
	asJSON := AuditJSON{Number: event.Number, Time: view.Time(event.Time), By: event.By, Action: event.Action, Object: event.Object, Detail: event.Detail}
	return a.io.PrintObject(c.Bool("json"), asJSON, func() {
		line := fmt.Sprintf("%-4d %s  %-16s %-17s %s  %s", event.Number, event.Time.Format(time.RFC3339), cmp.Or(event.By, "-"), event.Action, event.Object, event.Detail)
		fmt.Fprintln(a.io.Out, present.Visible(strings.TrimSpace(line)))
	})
}

// AuditJSON is an event of the audit log as JSON.
type AuditJSON struct {
	Number uint64 `json:"number" about:"position in the audit log, from 1"`
	Time   string `json:"time" about:"time of the change"`
	By     string `json:"by,omitempty" about:"token that requested it; none for the farm itself and for clients without a token"`
	Action string `json:"action" about:"kind of change, such as token.create"`
	Object string `json:"object" about:"name of the changed object"`
	Detail string `json:"detail,omitempty" about:"further facts, for people"`
}
