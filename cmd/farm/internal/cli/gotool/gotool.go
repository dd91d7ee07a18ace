// Package gotool has the command that runs the user's go command with package farm. It never
// connects to a farm.
package gotool

import (
	"errors"
	"os/exec"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/program/gobuild"
)

// Commands returns the commands of this package.
func Commands(streams *console.Streams) []*cli.Command {
	return []*cli.Command{{
		Name: "go", Usage: `run the go command, so that it finds package "farm"`, UsageText: "farm go COMMAND [ARGUMENTS]",
		Description: `A program imports "farm" without a dependency, so the go command alone cannot test or vet it. farm go runs your go command ` +
			"with a GOROOT that also has this package. Outside a task, its functions do nothing or return empty values.\n\n" +
			`For an editor, set GOROOT to the folder that "farm go env GOROOT" prints. The folder changes with each version of Go or farm.`,
		SkipFlagParsing: true,
		Action: func(c *cli.Context) error {
			switch c.Args().First() {
			case "":
				return usage.Errorf("go: a command of Go is needed, as in \"farm go test ./...\"")
			case "-h", "--help":
				return cli.ShowSubcommandHelp(c)
			}
			cmd, err := gobuild.Command(c.Context, c.Args().Slice()...)
			if err != nil {
				return err
			}
			cmd.Stdin, cmd.Stdout, cmd.Stderr = streams.In, streams.Out, streams.Err
			err = cmd.Run()
			if _, reported := errors.AsType[*exec.ExitError](err); reported {
				return cmdline.ErrSilent
			}
			return err
		},
	}}
}
