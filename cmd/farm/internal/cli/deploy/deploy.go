// Package deploy has the commands for deployments.
package deploy

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/program/deploycheck"
	"farm/internal/work/kinds"
	"farm/tasks"
)

// explainAfter is the time after which "farm deploy" tells why the first run of the program, in
// which the program describes itself, has not started.
const explainAfter = 2 * time.Second

type actions struct {
	io   *console.Streams
	farm *connect.Connector
}

// Commands returns the commands of this package.
func Commands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{streams, farm}
	return []*cli.Command{a.deployCommand(), a.deploymentCommand()}
}

// options are the flags and arguments of "farm deploy".
type options struct {
	deployment tasks.Deployment
	build      tasks.BuildOptions
	files      []string
	patterns   []string
	folder     string
	addr       string
	json       bool
}

func (a *actions) deployCommand() *cli.Command {
	var o options
	return &cli.Command{
		Name: "deploy", Usage: "let namespaces run the methods of a program", UsageText: "farm deploy [flags] --ns PATTERN[=TYPE] FOLDER",
		Description: "Compile the package in FOLDER, bind it to all namespaces that match PATTERN, also to future ones, and print its version. " +
			"Callers then need only a namespace and the name of a method. Each call, message, timer and schedule that starts after " +
			"this command has ended runs the new program, whenever it was submitted. No name can match the patterns of two deployments.\n\n" +
			"With =TYPE, the namespaces run only the methods of that struct. Repeat --ns for a service with several types: its patterns switch and roll back together. " +
			"A pattern that includes the pattern of an earlier deployment of the package takes over its versions and timers.\n\n" +
			"The program first runs once on a worker, where it describes its fields and methods. farm refuses it if it cannot read all state " +
			"that earlier versions may have stored, cannot take a call that waits, or introduces a wrong result, as a shifted list with iota does (docs/types.md). " +
			"A version has only the settings of its own flags, so farm also refuses a forgotten --arg, --file, --use or --tags. Deploying the same program and settings again changes nothing.",
		Flags: cmdline.ClientFlags(o.flags()...),
		Action: cmdline.Action(1, 1, func(c *cli.Context, args []string) error {
			o.folder, o.addr, o.json = args[0], c.String("addr"), c.Bool("json")
			if err := o.validate(); err != nil {
				return err
			}
			return a.runDeploy(c.Context, &o)
		}),
	}
}

// flags returns the flags that fill o.
func (o *options) flags() []cli.Flag {
	deployment := &o.deployment
	flags := []cli.Flag{
		cmdline.RepeatedFlag("ns", "deploy for the namespaces that match `PATTERN`, in which * stands for any text. PATTERN=TYPE serves only that struct; may be repeated", &o.patterns),
		&cli.IntFlag{Name: "slots", Usage: "let each worker run up to `N` calls of these patterns beside its ordinary slots, for methods that wait for other servers", Destination: &deployment.Slots},
		acceptFlag(&deployment.Accept),
		forceFlag(&deployment.Force),
		work.FileFlag(&o.files),
		work.ArgFlag(&deployment.Args),
		work.UseFlag(&deployment.Grants),
	}
	flags = append(flags, work.BuildFlags(&o.build)...)
	flags = append(flags, cmdline.OptionFlags(deployment)...)
	// The shared flags speak of cells and commands, but a deployment has only calls.
	cmdline.Reword(flags, "file", "A cell reads it with farm.ReadFile(\"NAME\"). A program or command finds it", "Each call finds it")
	cmdline.Reword(flags, "use", "a program or command", "each call")
	cmdline.Reword(flags, "memory", "a cell", "a call")
	return flags
}

func acceptFlag(to *[]string) cli.Flag {
	return cmdline.RepeatedFlag("accept", "switch despite the one refusal that shows this `NAME`. The name accepts no other change, so it can stay in a script; may be repeated", to)
}

func forceFlag(to *bool) cli.Flag {
	return &cli.BoolFlag{Name: "force", Usage: "switch despite all refusals, also those for waiting calls, and print them", Destination: to}
}

// validate checks the options without a farm.
func (o *options) validate() error {
	if len(o.patterns) == 0 {
		return usage.Errorf("deploy: --ns must name the namespaces, as in farm deploy --ns 'acct-*=Account' ./bank")
	}
	if strings.ContainsAny(strings.Join(o.patterns, ""), ",{") { // the farm would refuse it only after the build
		return usage.Errorf("deploy: --ns has one pattern such as 'acct-*', and no list or range; repeat it for further patterns")
	}
	if _, err := deploycheck.ParseTargets(o.patterns); err != nil {
		return usage.Errorf("deploy: %v", err)
	}
	if slots := o.deployment.Slots; slots < 0 || slots > kinds.MaxDeployedSlots {
		return usage.Errorf("deploy: --slots must be between 0 and %d", kinds.MaxDeployedSlots)
	}
	if !work.IsFolder(o.folder) {
		return usage.Errorf("deploy: %s is not the folder of a Go package", o.folder)
	}
	return cmdline.CheckOptions("deploy", &o.deployment)
}

// runDeploy builds the program, sends it to the farm, and switches the patterns to it.
func (a *actions) runDeploy(ctx context.Context, o *options) (err error) {
	deployment := &o.deployment
	deployment.Pattern, deployment.Together = o.patterns[0], o.patterns[1:]
	if deployment.Shared, err = work.SharedFiles(o.files); err != nil {
		return err
	}
	work.TellOmitted(a.io, deployment.Shared)
	folder, err := work.LoadMethods(ctx, a.io, o.folder, o.build)
	if err != nil {
		return err
	}
	conn, err := a.farm.Connect(ctx, o.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := work.CheckLocalFarm(ctx, conn, kinds.Program); err != nil {
		return err
	}
	if deployment.Program, err = folder.Build(ctx, a.io, conn); err != nil {
		return err
	}
	work.WarnOfWorkers(ctx, a.io, conn, work.Needs{Of: "deployment", Kind: kinds.Program, Program: deployment.Program, Labels: deployment.Labels, Grants: deployment.Grants})
	bar := work.ShowSending(a.io, conn)
	// Deploy runs the program once in a task, and calls the watcher with the ID of that task.
	watcher := func(task string) func() { return a.explainWaiting(ctx, conn, task) }
	info, err := conn.Deploy(deploycheck.WithWatcher(ctx, watcher), *deployment)
	bar.End()
	if err != nil {
		return err
	}
	return a.reportSwitch(info, deployment.Force, o.json)
}

// explainWaiting tells why the first run of the program has not started after explainAfter. The
// caller must call stop.
func (a *actions) explainWaiting(ctx context.Context, conn *connect.Connection, task string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		select {
		case <-time.After(explainAfter):
		case <-ctx.Done():
			return
		}
		if info, err := conn.Get(ctx, task); err == nil && info.State == tasks.Queued && info.Waiting != "" {
			a.io.Message("the program must run once before the switch, and waits for: %s", info.Waiting)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// reportSwitch prints the result of a deployment or a rollback.
func (a *actions) reportSwitch(info *tasks.DeploymentInfo, isForced, asJSON bool) error {
	for _, text := range info.Warnings {
		a.io.Message("warning: %s", text)
	}
	flag := "--accept"
	if isForced {
		flag = "--force"
	}
	for _, text := range info.Overridden {
		a.io.Message("%s has overridden: %s", flag, text)
	}
	return a.io.PrintObject(asJSON, view.Deployment(info), func() {
		if info.Unchanged {
			a.io.Message("nothing has changed: %s has this program and these settings already", info.Pattern)
		}
		fmt.Fprintf(a.io.Out, "%s runs version %s\n", info.Pattern, view.VersionText(info))
		for _, pattern := range info.Together {
			fmt.Fprintf(a.io.Out, "%s runs version %d\n", pattern, info.Version)
		}
	})
}
