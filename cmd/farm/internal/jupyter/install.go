package jupyter

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/internal/sys/atomicfile"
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

// kernelSpec is the content of the file kernel.json.
type kernelSpec struct {
	Argv          []string `json:"argv"`
	DisplayName   string   `json:"display_name"`
	Language      string   `json:"language"`
	InterruptMode string   `json:"interrupt_mode"`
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
	data, err := dataFolder(environment)
	if err != nil {
		return err
	}
	path := filepath.Join(data, "kernels", strings.ToLower(name), "kernel.json")
	if err := writeSpec(path, kernelSpec{append(argv, "{connection_file}"), "Go (" + name + ")", "go", "message"}); err != nil {
		return err
	}
	if strings.Contains(program, "/go-build") {
		a.io.Message("warning: the go command will remove %s; use \"go install\", and then install the kernel again", program)
	}
	fmt.Fprintln(a.io.Out, path)
	return nil
}

// dataFolder returns the folder in which Jupyter looks for the kernels of a Python environment, or
// without one for the user's kernels.
func dataFolder(environment string) (string, error) {
	if environment != "" {
		return filepath.Join(environment, "share", "jupyter"), nil
	}
	if dir := os.Getenv("JUPYTER_DATA_DIR"); dir != "" {
		return dir, nil
	}
	home, err := os.UserHomeDir()
	if runtime.GOOS == "darwin" {
		return filepath.Join(home, "Library", "Jupyter"), err
	}
	return filepath.Join(cmp.Or(os.Getenv("XDG_DATA_HOME"), filepath.Join(home, ".local", "share")), "jupyter"), err
}

func writeSpec(path string, spec kernelSpec) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := atomicfile.Create(path, 0o644)
	if err != nil {
		return err
	}
	defer f.Discard()
	e := json.NewEncoder(f)
	e.SetIndent("", "  ")
	if err := e.Encode(spec); err != nil {
		return err
	}
	return f.Commit()
}
