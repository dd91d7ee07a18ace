package main

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/access"
	"farm/cmd/farm/internal/cli/backup"
	"farm/cmd/farm/internal/cli/cluster"
	"farm/cmd/farm/internal/cli/completion"
	"farm/cmd/farm/internal/cli/cron"
	"farm/cmd/farm/internal/cli/deploy"
	"farm/cmd/farm/internal/cli/dev"
	"farm/cmd/farm/internal/cli/gotool"
	"farm/cmd/farm/internal/cli/job"
	"farm/cmd/farm/internal/cli/manual"
	"farm/cmd/farm/internal/cli/node"
	"farm/cmd/farm/internal/cli/notebook"
	"farm/cmd/farm/internal/cli/ns"
	"farm/cmd/farm/internal/cli/queue"
	"farm/cmd/farm/internal/cli/repl"
	"farm/cmd/farm/internal/cli/selftest"
	"farm/cmd/farm/internal/cli/task"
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

// commands returns the commands of all packages in the order of groups. Those without a group come
// last.
func (a *app) commands() (sorted []*cli.Command) {
	tree := func() *cli.App { return a.newCLI(nil) }
	remaining := slices.Concat(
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
	for _, group := range groups {
		for name := range strings.FieldsSeq(group.commands) {
			i := slices.IndexFunc(remaining, func(c *cli.Command) bool { return c.Name == name })
			remaining[i].Category = group.title
			sorted = append(sorted, remaining[i])
			remaining = slices.Delete(remaining, i, i+1)
		}
	}
	return append(sorted, remaining...)
}
