package notebook

import (
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/front/jupyter"
	"farm/internal/work/names"
)

func (a *actions) installCommand() *cli.Command {
	return &cli.Command{
		Name: "install", Usage: "register farm as a kernel of Jupyter", UsageText: "farm jupyter install [flags]",
		Description: "Jupyter then offers the kernel \"Go (farm)\", which docs/jupyter.md describes. The kernel uses the farm of --addr. " +
			"Without an address it finds or starts its farm as other commands do, from the folder of the notebook. It reads its " +
			"token from your login or from FARM_TOKEN, so the installed file contains none.\n\n" +
			"The command prints the path of that file. \"jupyter kernelspec remove farm\" removes it.",
		Flags: cmdline.AddrFlags(
			&cli.StringFlag{Name: "name", Value: "farm", Usage: "call the kernel `NAME`, for example to have one for each farm"},
			&cli.StringFlag{Name: "prefix", Usage: "install into the Python environment in `FOLDER`, such as $CONDA_PREFIX (default: for this user)"},
			prefixFlag()),
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			return a.runInstall(c.String("name"), c.String("prefix"), c.String("addr"), c.String("ns-prefix"))
		}),
	}
}

func (a *actions) runInstall(name, environment, addr, nsPrefix string) error {
	if err := names.Name.Check("name of the kernel", name); err != nil {
		return cmdline.UsageErrorf("%v", err)
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	argv := []string{program, "jupyter", "kernel", "--ns-prefix", nsPrefix}
	if addr != "" {
		if _, err := connect.SplitAddrs(addr); err != nil {
			return err
		}
		argv = append(argv, "--addr", addr)
		a.io.Message("the kernel uses the farm at %s", addr)
	}
	path, err := jupyter.Install(name, environment, argv)
	if err != nil {
		return err
	}
	if strings.Contains(program, "/go-build") {
		a.io.Message("warning: the go command will remove %s; use \"go install\", and then install the kernel again", program)
	}
	fmt.Fprintln(a.io.Out, path)
	return nil
}
