package main

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/access"
	"farm/cmd/farm/internal/backup"
	"farm/cmd/farm/internal/cluster"
	"farm/cmd/farm/internal/completion"
	"farm/cmd/farm/internal/cron"
	"farm/cmd/farm/internal/deploy"
	"farm/cmd/farm/internal/dev"
	"farm/cmd/farm/internal/gotool"
	"farm/cmd/farm/internal/job"
	"farm/cmd/farm/internal/manual"
	"farm/cmd/farm/internal/node"
	"farm/cmd/farm/internal/notebook"
	"farm/cmd/farm/internal/ns"
	"farm/cmd/farm/internal/queue"
	"farm/cmd/farm/internal/repl"
	"farm/cmd/farm/internal/selftest"
	"farm/cmd/farm/internal/task"
)

// groups has the order of the commands in the help, the man page and the reference.
var groups = []struct{ title, commands string }{
	{"Run work", "submit map run exec call repl jupyter cron go"},
	{"Watch and control work", "status dashboard task logs job queue"},
	{"Keep data in namespaces", "get set remove scatter gather ns deploy deployment"},
	{"Operate a farm", "dev node worker backup restore verify"},
	{"Control access", "login logout token audit secret secure rotate"},
	{"Test farm on this machine", "bench chaos"},
	{"Get help", "example manual completion version"},
}

// commands returns the commands of all packages in the order of groups. Those without a group come last.
func (a *app) commands() (sorted []*cli.Command) {
	tree := func() *cli.App { return a.cli(nil) }
	all := slices.Concat(
		task.Commands(a.io, a.farm),
		job.Commands(a.io, a.farm),
		repl.Commands(a.io, a.farm),
		notebook.Commands(a.io, a.farm),
		cron.Commands(a.io, a.farm),
		gotool.Commands(a.io),
		queue.Commands(a.io, a.farm),
		ns.Commands(a.io, a.farm),
		deploy.Commands(a.io, a.farm),
		cluster.Commands(a.io, a.farm),
		node.Commands(a.io, versionText(), cluster.NodeCommands(a.io, a.farm), cluster.WorkerCommands(a.io, a.farm)),
		dev.Commands(a.io, a.farm),
		backup.Commands(a.io, a.farm, versionText()),
		access.Commands(a.io, a.farm),
		selftest.Commands(a.io),
		manual.Commands(a.io, tree),
		completion.Commands(a.io, a.farm, tree),
		[]*cli.Command{a.versionCommand()})
	for _, g := range groups {
		for name := range strings.FieldsSeq(g.commands) {
			i := slices.IndexFunc(all, func(c *cli.Command) bool { return c.Name == name })
			all[i].Category = g.title
			sorted = append(sorted, all[i])
			all = slices.Delete(all, i, i+1)
		}
	}
	return append(sorted, all...)
}
