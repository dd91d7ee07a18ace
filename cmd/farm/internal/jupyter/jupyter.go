// Package jupyter has the kernel that runs the cells of a Jupyter notebook in a namespace, and the
// command that installs it. The kernel keeps no values itself: it reaches the farm through package tasks.
package jupyter

import (
	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/console"
	"farm/internal/work/names"
)

type actions struct {
	io   *console.Streams
	farm *connect.Connector
}

// Commands returns the commands of this package.
func Commands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{streams, farm}
	return []*cli.Command{{
		Name: "jupyter", Usage: "run the cells of Jupyter notebooks on a farm", UsageText: "farm jupyter VERB",
		Subcommands: []*cli.Command{a.installCommand(), a.kernelCommand()},
	}}
}

func (a *actions) kernelCommand() *cli.Command {
	return &cli.Command{
		Name: "kernel", Hidden: true, Usage: "run as a kernel; Jupyter calls this verb", UsageText: "farm jupyter kernel [flags] CONNECTION_FILE",
		Flags: cmdline.AddrFlags(prefixFlag()),
		// Some programs of Jupyter append their own arguments.
		Action: cmdline.Action(1, -1, func(c *cli.Context, args []string) error {
			return a.runKernel(c.Context, args[0], c.String("addr"), c.String("ns-prefix"))
		}),
	}
}

// maxPrefix is the greatest length of --ns-prefix, in bytes.
const maxPrefix = 40

func prefixFlag() cli.Flag {
	return &cli.StringFlag{Name: "ns-prefix", Value: "notebook-", Usage: "begin the names of the notebooks' namespaces with `TEXT`, for a token that is limited to a pattern",
		Action: func(_ *cli.Context, prefix string) error {
			if err := names.Name.UpTo(maxPrefix).Check("prefix", prefix); err != nil {
				return cmdline.UsageErrorf("--ns-prefix: %v", err)
			}
			return nil
		}}
}
