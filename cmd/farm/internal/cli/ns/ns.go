// Package ns has the commands that read and change namespaces and their variables. They run no
// cells.
//
// A selection, such as "c{0..3}", names a group of namespaces, and a tasks.View is the handle of
// such a group. A named set is a "farm set" or "farm scatter" with --id: it takes effect only once,
// so that a script can start again. An object is a namespace whose variables are the fields of a
// deployed program's struct.
package ns

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/present"
	"farm/internal/namespace"
	"farm/internal/work/warning"
	"farm/tasks"
)

type actions struct {
	io   *console.Streams
	farm *connect.Connector
}

// Commands returns the commands of this package.
func Commands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{io: streams, farm: farm}
	return []*cli.Command{a.setCommand(), a.getCommand(), a.removeVariableCommand(), a.scatterCommand(), a.gatherCommand(), a.nsCommand()}
}

func (a *actions) nsCommand() *cli.Command {
	return &cli.Command{
		Name: "ns", Usage: "list, show, copy, restore and remove namespaces", UsageText: "farm ns VERB [flags] [args]",
		Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list namespaces", UsageText: "farm ns list [flags] [GLOB]", Flags: cmdline.ClientFlags(),
				Description: "GLOB selects namespaces by their names, for example 'c*'. It may also be a list (a,b) or a range ('c{0..3}').",
				Action: a.farm.Action(0, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
					return a.runNsList(ctx, conn, strings.Join(args, ""), c.Bool("json")) // at most one argument
				}),
			},
			{
				Name: "show", Usage: "show the content of a namespace", UsageText: "farm ns show [flags] NS", Flags: cmdline.ClientFlags(),
				Description: "For a single namespace, the report includes its timers and failed messages. For an object it also has the values of small fields, and the latest calls. " +
					connect.SelectionHelp + " A line with its name then precedes the content of each namespace.",
				Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
					return a.runNsShow(ctx, conn, args[0], c.Bool("json"))
				}),
			},
			a.nsRemoveCommand(), a.nsHistoryCommand(), a.nsRestoreCommand(), a.nsUndoCommand(), a.nsForkCommand(), a.nsExportCommand(), a.nsImportCommand(),
		},
	}
}

func (a *actions) runNsList(ctx context.Context, conn *connect.Connection, pattern string, asJSON bool) error {
	list, err := conn.Namespaces(ctx, pattern)
	if err != nil {
		return err
	}
	table := a.io.Table("NAME", "VERSION", "ITEMS", "BYTES", "QUEUE", "WORKER", "CHANGED", "ENGINE")
	for _, info := range list {
		if asJSON {
			if err := a.io.PrintJSON(view.Namespace(info)); err != nil {
				return err
			}
			continue
		}
		table.Row(info.Name, info.Version, info.Items, info.Bytes, info.Queue, info.Worker, a.io.TimeText(info.Changed), namespace.EngineText(info.Engine))
	}
	if !asJSON && (len(list) > 0 || !a.io.OutTerm) {
		table.Print()
	}
	return nil
}

func (a *actions) runNsShow(ctx context.Context, conn *connect.Connection, selection string, asJSON bool) error {
	names, many, err := connect.SelectNamespaces(ctx, conn, selection)
	if err != nil {
		return err
	}
	if !many {
		return a.showOne(ctx, conn, names[0], asJSON)
	}
	var deployments []*tasks.DeploymentInfo
	if !asJSON {
		deployments, _ = conn.Deployments(ctx) // after an error, one line is missing
	}
	return cmdline.ForEach(ctx, a.io, names, func(ctx context.Context, name string) (func() error, error) {
		info, err := conn.Namespace(name).Show(ctx)
		return func() error {
			if asJSON {
				return a.io.PrintJSON(view.Namespace(info))
			}
			fmt.Fprintf(a.io.Out, "%s:\n", name)
			a.printNamespace(info, deploymentOf(deployments, name))
			return nil
		}, err
	})
}

// printNamespace prints the content of a namespace. Its deployment can be nil.
func (a *actions) printNamespace(info *tasks.NamespaceInfo, deployment *tasks.DeploymentInfo) {
	engine := ""
	if info.Engine != "" {
		engine = ", engine " + namespace.EngineText(info.Engine)
	}
	a.io.Message("namespace %s, version %d, %d bytes, %d tasks queued%s", info.Name, info.Version, info.Bytes, info.Queue, engine)
	if deployment != nil {
		a.io.Message("its methods run version %d of the deployment %s", deployment.Version, deployment.Pattern)
	}
	for _, d := range info.Declarations {
		fmt.Fprintln(a.io.Out, present.Visible(view.DeclarationText(d)))
	}
	if len(info.Declarations) > 0 && len(info.Variables) > 0 && a.io.OutTerm {
		fmt.Fprintln(a.io.Out)
	}
	view.PrintVariables(a.io, info.Variables)
}

// deploymentOf returns the deployment of a namespace, or nil.
func deploymentOf(list []*tasks.DeploymentInfo, name string) *tasks.DeploymentInfo {
	for _, d := range list {
		if matches, _ := path.Match(d.Pattern, name); matches { // path.Match fits, because names have no slash
			return d
		}
	}
	return nil
}

func (a *actions) nsRemoveCommand() *cli.Command {
	return &cli.Command{
		Name: "remove", Aliases: []string{"rm"}, Usage: "remove namespaces with their content", UsageText: "farm ns remove [flags] NS...",
		Description: "Tasks that you have already submitted to the namespace finish first, except for timers. The timers and messages that the namespace has sent to itself end with it. " +
			"Timers of clients or other namespaces would create it again, so the command then needs --cancel. It names the failed messages to the namespace, which stay. " + connect.SelectionHelp,
		Flags: cmdline.ClientFlags(&cli.BoolFlag{Name: "cancel", Usage: "also cancel the timers that others have set for the namespace"}),
		Action: a.farm.Action(1, -1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			drop := (*tasks.Namespace).Drop
			if c.Bool("cancel") {
				drop = (*tasks.Namespace).DropWithTimers
			}
			return a.forEachNamespace(ctx, conn, strings.Join(args, ","), func(ctx context.Context, ns string) error {
				return drop(conn.Namespace(ns), ctx)
			})
		}),
	}
}

func (a *actions) nsForkCommand() *cli.Command {
	return &cli.Command{
		Name: "fork", Usage: "copy a namespace", UsageText: "farm ns fork [flags] NS NEW",
		Description: "NEW receives the committed content of NS, without its timers and the effects of running and queued tasks. The command fails if " +
			"NEW exists. NEW may be a list (a,b) or a range ('c{0..3}'), and each of its namespaces then gets a copy.",
		Flags: cmdline.ClientFlags(),
		Action: a.farm.Action(2, 2, func(ctx context.Context, conn *connect.Connection, _ *cli.Context, args []string) error {
			if err := connect.RefuseGroup(args[0], "a copy has one original"); err != nil {
				return err
			}
			return a.forEachNamespace(ctx, conn, args[1], func(ctx context.Context, ns string) error {
				return withRemoveAdvice(conn.Namespace(args[0]).Fork(ctx, ns), ns)
			})
		}),
	}
}

// withRemoveAdvice adds to a conflict error how to remove the existing namespace. It returns other
// errors unchanged.
func withRemoveAdvice(err error, name string) error {
	if errors.Is(err, tasks.ErrConflict) && !warning.IsRunningLoop(err) { // a loop refuses the removal too
		return fmt.Errorf("%w (\"farm ns remove %s\" removes it)", err, name)
	}
	return err
}
