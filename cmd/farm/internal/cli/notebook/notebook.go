// Package notebook has the verbs of "farm jupyter", and connects the kernel of package jupyter to
// its farm.
package notebook

import (
	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/jupyter"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/work/names"
)

type actions struct {
	io   *console.Streams
	farm *connect.Connector
}

// Commands returns the commands of this package.
func Commands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{io: streams, farm: farm}
	return []*cli.Command{{
		Name: "jupyter", Usage: "run the cells of Jupyter notebooks on a farm", UsageText: "farm jupyter VERB",
		Subcommands: []*cli.Command{a.installCommand(), a.kernelCommand()},
	}}
}

func (a *actions) kernelCommand() *cli.Command {
	return &cli.Command{
		Name: "kernel", Hidden: true, Usage: "run as a kernel; Jupyter calls this verb", UsageText: "farm jupyter kernel [flags] CONNECTION_FILE",
		Flags: cmdline.AddrFlags(nsPrefixFlag()),
		// Some programs of Jupyter append their own arguments.
		Action: cmdline.Action(1, -1, func(c *cli.Context, args []string) error {
			return jupyter.Serve(c.Context, jupyter.Config{
				ConnectionFile: args[0],
				Prefix:         c.String("ns-prefix"),
				Log:            a.io,
				NewLink:        func(home string) jupyter.Link { return &link{farm: a.farm, addr: c.String("addr"), homeFarmDir: home} },
			})
		}),
	}
}

func nsPrefixFlag() cli.Flag {
	return &cli.StringFlag{Name: "ns-prefix", Value: "notebook-", Usage: "begin the names of the notebooks' namespaces with `TEXT`, for a token that is limited to a pattern",
		Action: func(_ *cli.Context, prefix string) error {
			if err := names.Name.UpTo(jupyter.MaxPrefix).Check("prefix", prefix); err != nil {
				return usage.Errorf("--ns-prefix: %v", err)
			}
			return nil
		}}
}
