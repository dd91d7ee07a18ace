package node

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view"
	"farm/replica"
)

func (a *actions) verifyCommand() *cli.Command {
	return &cli.Command{
		Name: "verify", Usage: "check the data folder of a node that does not run", UsageText: "farm verify [--json] DIR",
		Description: "Read every record of the state and every entry of the log, and compare their checksums. If the log is complete, " +
			"also replay it and compare the resulting state. Also check each file of a large chunk against its hash. " +
			"Finally try the entries that the node has not applied yet. If the scheduler panics at one of them, the exit code is 73.",
		Flags: cmdline.JSONFlags(),
		Action: cmdline.Action(1, 1, func(c *cli.Context, args []string) error {
			return a.verify(c.Context, args[0], c.Bool("json"))
		}),
	}
}

func (a *actions) verify(ctx context.Context, dir string, asJSON bool) error {
	report, err := replica.Verify(ctx, dir)
	if err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if asJSON {
		return a.io.PrintJSON(view.VerifyJSON(*report))
	}
	replayNote := "its log does not begin at the first entry, so it cannot be replayed"
	if report.Replayed {
		replayNote = "a replay of its log gives the same state"
	}
	fmt.Fprintf(a.io.Out, "sound: state %.12s after entry %d, log entries %d to %d; %s\n", report.Hash, report.Applied, report.First, report.Last, replayNote)
	if report.LackingChunks > 0 {
		fmt.Fprintf(a.io.Out, "the node lacks %d chunks, which it fetches from the other nodes when it runs\n", report.LackingChunks)
	}
	return nil
}
