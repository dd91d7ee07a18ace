package node

import (
	"fmt"
	"os"
	"strings"
	"unsafe"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/remote"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/work/resources"
	"farm/internal/worker"
)

// allowFlags returns the flags for programs and commands.
func allowFlags(allowance *worker.Allowance) []cli.Flag {
	sizeFlag := func(name, usage string, bytes *int64) cli.Flag {
		return &cli.GenericFlag{Name: name, Usage: usage, Value: cmdline.Setter(func(text string) (err error) {
			if *bytes, err = resources.ParseSize(text); err != nil {
				return fmt.Errorf("is not valid: %w", err)
			}
			return nil
		})}
	}
	return []cli.Flag{
		&cli.GenericFlag{Name: "allow", Usage: "also run `KIND`, programs or commands; may be repeated", Value: cmdline.Setter(func(text string) error {
			allowance.Kinds = append(allowance.Kinds, strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })...)
			return nil
		})},
		cmdline.NoSandboxFlag(&allowance.NoSandbox),
		&cli.StringFlag{Name: "sandbox-optional-for", Hidden: true, Destination: &allowance.SandboxOptionalFor,
			Usage: "if this system has no sandbox, run the programs and commands of the token `NAME` without it, and refuse all others"},
		// --ssh and --slurm pass these three flags to the workers that they start.
		&cli.StringFlag{Name: remote.NoSandboxFlag, Hidden: true, Destination: &allowance.NoSandboxFor},
		&cli.StringFlag{Name: remote.JobFlag, Hidden: true, Destination: &allowance.SlurmJob},
		&cli.BoolFlag{Name: remote.OneAttemptFlag, Hidden: true, Destination: &allowance.OneAttempt},
		cmdline.GrantFlag(&allowance.Grants),
		cmdline.PassEnvFlag(&allowance.PassEnv),
		cmdline.RepeatedFlag("hide", "keep the file or folder at `PATH` from commands, like farm's own data and tokens; may be repeated", &allowance.Hidden),
		&cli.GenericFlag{Name: "local-folder", Hidden: true, Usage: "treat `FOLDER`, that of a local farm, like farm's other data", Value: cmdline.Setter(func(path string) error {
			// --ssh passes the paths of its client's machine, which most hosts lack
			if _, err := os.Stat(path); err == nil {
				allowance.Secrets = append(allowance.Secrets, path)
			}
			return nil
		})},
		&cli.StringFlag{Name: "work-dir", Usage: "keep the cache and the private folders of programs and commands below `FOLDER` (default: /var/tmp)", Destination: &allowance.WorkDir},
		sizeFlag("cache-size", "cache up to `SIZE` of programs and shared files (default: 4GiB)", &allowance.CacheBytes),
		sizeFlag("folder-size", "let a program or command write up to `SIZE` into its private folder (default: 16GiB)", &allowance.FolderBytes),
	}
}

// checkHidden returns an error if nothing would keep commands from the paths of --hide.
func checkHidden(c *cli.Context) error {
	if c.Bool("no-sandbox") && c.IsSet("hide") {
		return usage.Errorf("--hide needs the sandbox: remove it or --no-sandbox")
	}
	return nil
}

// hideToken keeps the token from programs and commands. It hides the files that can contain the
// token, which are those of --config and of the flag tokenFileFlag. If this process is farm's own,
// and not that of a test, it also erases --token from the command line.
func hideToken(c *cli.Context, allowance *worker.Allowance, tokenFileFlag string) {
	allowance.Secrets = append(allowance.Secrets, c.String(tokenFileFlag), c.String("config"))
	token := strings.Clone(c.String("token"))
	if token == "" || c.Context.Value(OwnProcess{}) == nil {
		return
	}
	// Give the flag its own copy of the token first, because the original is overwritten below.
	if err := c.Set("token", token); err != nil {
		return
	}
	// Every process can read the command line, so overwrite the token in it. The strings of os.Args
	// point to the very memory that the system shows.
	for _, arg := range os.Args[1:] {
		if arg == token || strings.HasSuffix(arg, "-token="+token) {
			secret := unsafe.Slice(unsafe.StringData(arg), len(arg))[len(arg)-len(token):]
			copy(secret, strings.Repeat("*", len(secret)))
		}
	}
}
