package cmdline

import "github.com/urfave/cli/v2"

// NoSandboxFlag returns the flag --no-sandbox of workers, nodes and "farm dev".
func NoSandboxFlag(set *bool) cli.Flag {
	return &cli.BoolFlag{Name: "no-sandbox", Destination: set,
		Usage: "run programs and commands without the sandbox, so that they reach all files, tokens and keys of this user"}
}
