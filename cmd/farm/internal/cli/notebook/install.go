package notebook

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/jupyter"
	"farm/cmd/farm/internal/view/usage"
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
			nsPrefixFlag()),
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			return a.runInstall(c.String("name"), c.String("prefix"), c.String("addr"), c.String("ns-prefix"))
		}),
	}
}

// runInstall writes the file with which Jupyter starts this program as a kernel. environment is the
// folder of a Python environment, or "" for the user's own kernels.
func (a *actions) runInstall(name, environment, addr, nsPrefix string) error {
	if err := names.Name.Check("name of the kernel", name); err != nil {
		return usage.Errorf("%v", err)
	}
	program, err := commandPath()
	if err != nil {
		return err
	}
	if isFromGoRun(program) {
		return usage.Errorf(`the go command will remove %s, so Jupyter could not start it: run "go install ./cmd/farm", and then "farm jupyter install"`, program)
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
	fmt.Fprintln(a.io.Out, path)
	return nil
}

// commandPath returns the path by which the user has started this program. Unlike os.Executable, it
// keeps a symbolic link, because an upgrade points that link to a new file and removes the old one.
func commandPath() (string, error) {
	executable, err := os.Executable()
	if err != nil {
		return "", err
	}
	called, err := exec.LookPath(os.Args[0])
	if err == nil {
		called, err = filepath.Abs(called)
	}
	if err == nil && isSameFile(called, executable) { // the parent process can choose any os.Args[0]
		return called, nil
	}
	return executable, nil
}

func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// isFromGoRun reports whether an executable is in a temporary folder of the go command
// (go-build123/b001/exe), or in its cache (go-build/3f/3f9a-d).
func isFromGoRun(path string) bool {
	return regexp.MustCompile(`/go-build\d*/(b\d+/exe|[0-9a-f]{2}/[0-9a-f]+-d)/`).MatchString(path)
}
