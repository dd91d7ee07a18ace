package ns

import (
	"context"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/tasks"
	"farm/tasks/export"
)

func (a *actions) getCommand() *cli.Command {
	return &cli.Command{
		Name: "get", Usage: "print variables of namespaces as JSON, or write them to a table", UsageText: "farm get [flags] NS KEY...",
		Description: "KEY is the name of a variable; several variables give one object for each namespace. " + connect.SelectionHelp + " Each line of output then begins with the namespace, and all values belong to one moment. The JSON is that of Go's encoding/json, " +
			"but also has the fields in lower case and the rows of matrices. NaN, infinities and complex numbers are strings. " +
			"A terminal shows only the beginning of a long value. " +
			"A warning names data that has no JSON, or a type whose own JSON methods only its program can run.",
		Flags: cmdline.ClientFlags(
			&cli.BoolFlag{Name: "type", Usage: "print the Go type instead"},
			&cli.BoolFlag{Name: "stale", Usage: "allow an old value: any node answers from its own copy"},
			pagesFlag(), outFlag("namespace"), rawCSVFlag()),
		Action: a.farm.Action(2, -1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			selection, keys := args[0], args[1:]
			if writesFile(c) {
				return a.exportToFile(ctx, conn, c, selection, func(group *tasks.View) *export.Request { return export.Get(group, keys...) })
			}
			opts := getOptions{selection: selection, key: keys[0], showType: c.Bool("type"), stale: c.Bool("stale"), pages: c.Bool("pages"), json: c.Bool("json")}
			if len(keys) > 1 {
				return a.runGetSeveral(ctx, conn, &opts, keys)
			}
			return a.runGet(ctx, conn, &opts)
		}),
	}
}

// getOptions are the arguments and flags of "farm get", which print_group.go and get_several.go
// carry out.
type getOptions struct {
	selection string // selection of namespaces, as for Client.Select
	key       string
	showType  bool // print the type instead of the value
	stale     bool
	pages     bool
	json      bool
}

// warnOfMessages warns if unfinished or failed messages can still change the variables. It must
// come before the read: a message could end just after the read, and a later check would not see
// it.
func (a *actions) warnOfMessages(ctx context.Context, group *tasks.View) error {
	warning, err := view.MessageWarning(ctx, group, "farm exec")
	if warning != "" {
		a.io.Message("%s", warning)
	}
	return err
}
