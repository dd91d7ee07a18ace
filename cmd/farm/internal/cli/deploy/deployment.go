package deploy

import (
	"context"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/usage"
	"farm/tasks"
)

func (a *actions) deploymentCommand() *cli.Command {
	return &cli.Command{
		Name: "deployment", Usage: "list, roll back and remove deployments", UsageText: "farm deployment VERB [flags] [args]",
		Subcommands: []*cli.Command{a.listCommand(), a.showCommand(), a.rollbackCommand(), a.removeCommand()},
	}
}

func (a *actions) listCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list deployments", UsageText: "farm deployment list [flags]", Flags: cmdline.ClientFlags(),
		Action: a.farm.Action(0, 0, func(ctx context.Context, conn *connect.Connection, c *cli.Context, _ []string) error {
			list, err := conn.Deployments(ctx)
			if err != nil {
				return err
			}
			return a.printList(list, c.Bool("json"))
		}),
	}
}

func (a *actions) printList(list []*tasks.DeploymentInfo, asJSON bool) error {
	if asJSON {
		for _, info := range list {
			if err := a.io.PrintJSON(view.Deployment(info)); err != nil {
				return err
			}
		}
		return nil
	}
	t := a.io.Table("PATTERN", "VERSION", "DEPLOYED", "METHODS", "SOURCE")
	for _, info := range list {
		t.Row(info.Pattern, info.Version, a.io.TimeText(info.Created), len(info.Methods), info.Source)
	}
	if len(list) > 0 || !a.io.OutTerm { // scripts get the heading of an empty table too
		t.Print()
	}
	return nil
}

func (a *actions) showCommand() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show a deployment and its earlier versions", UsageText: "farm deployment show [flags] PATTERN", Flags: cmdline.ClientFlags(),
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			info, err := conn.Deployment(ctx, args[0])
			if err != nil {
				return err
			}
			return a.io.PrintObject(c.Bool("json"), view.Deployment(info), func() { a.show(info) })
		}),
	}
}

func (a *actions) show(info *tasks.DeploymentInfo) {
	const nameWidth = 10
	line := func(name, text string) {
		if text != "" {
			a.io.PrintField(nameWidth, name, text)
		}
	}
	line("pattern", info.Pattern)
	line("type", info.Type)
	line("together", strings.Join(info.Together, ", "))
	line("version", view.VersionText(info))
	line("deployed", view.Time(info.Created))
	line("by", info.By)
	line("source", info.Source)
	line("commit", info.Commit)
	view.DeploymentSettings(info, line)
	for _, name := range info.Methods {
		line("method", name)
	}
	// A second list, because scripts expect only a name in each line "method".
	for _, name := range info.Methods {
		if s, isKnown := info.Signatures[name]; isKnown {
			line("signature", name+s.Text)
		}
	}
	for _, name := range view.Reads(info) {
		line("read", name)
	}
	for _, earlier := range info.Earlier {
		parts := []string{"version " + view.VersionText(earlier), view.Time(earlier.Created), earlier.Source}
		if earlier.By != "" {
			parts = append(parts, "by "+earlier.By)
		}
		if earlier.Commit != "" {
			parts = append(parts, "commit "+earlier.Commit)
		}
		line("earlier", strings.Join(parts, ", "))
	}
}

func (a *actions) rollbackCommand() *cli.Command {
	var force bool
	var accept []string
	return &cli.Command{
		Name: "rollback", Usage: "deploy an earlier version again", UsageText: "farm deployment rollback [flags] PATTERN",
		Description: "The earlier program, with its files and settings, becomes a new version. It needs no source and no compiler. " +
			"farm checks it like any other version, so it refuses a program that lacks a field of the present one. It may undo a change of constants or settings. The stored state does not go back. " +
			"All patterns that were deployed together go back together.",
		Flags: cmdline.ClientFlags(
			&cli.IntFlag{Name: "to", Usage: "restore version `N` (default: the version before the present one)"},
			acceptFlag(&accept), forceFlag(&force)),
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			if c.IsSet("to") && c.Int("to") < 1 {
				return usage.Errorf(`deployment rollback: --to must name a version from "farm deployment show"`)
			}
			info, err := conn.RollbackDeployment(ctx, args[0], uint64(c.Int("to")), force, accept...)
			if err != nil {
				return err
			}
			return a.reportSwitch(info, force, c.Bool("json"))
		}),
	}
}

func (a *actions) removeCommand() *cli.Command {
	return &cli.Command{
		Name: "remove", Aliases: []string{"rm"}, Usage: "remove deployments", UsageText: "farm deployment remove [flags] PATTERN...",
		Description: "The namespaces and their variables stay, and a call must bring its program again. farm refuses to remove a deployment " +
			"while calls wait for it or schedules call it.",
		Flags: cmdline.ClientFlags(&cli.BoolFlag{Name: "force", Usage: "cancel the waiting calls, and ignore the schedules. Running loops then fail"}),
		Action: a.farm.Action(1, -1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			return cmdline.ForEach(ctx, a.io, args, func(ctx context.Context, pattern string) (func() error, error) {
				return nil, conn.RemoveDeployment(ctx, pattern, c.Bool("force"))
			})
		}),
	}
}
