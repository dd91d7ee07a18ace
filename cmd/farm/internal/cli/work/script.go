package work

import (
	"os"
	"path"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/command/argv"
	"farm/internal/command/shell"
)

// ShellFlag returns the flag that lets /bin/sh run a command.
func ShellFlag(to *bool) cli.Flag {
	return &cli.BoolFlag{Name: "shell", Usage: "run the command with " + argv.Shell + ", so that it can have pipes and redirections", Destination: to}
}

// BashFlag returns the flag that lets bash run a command.
func BashFlag(to *bool) cli.Flag {
	return &cli.BoolFlag{Name: "bash", Usage: "run the command with bash, and fail if a command or any stage of a pipe fails. A stage that \"| head\" ends is no failure", Destination: to}
}

// WarnOfMissingPrograms tells the user of a program with a relative path that a script for /bin/sh
// will probably not find, because that shell goes on after such a failure. shared has the path of
// each file of --file by its name.
func WarnOfMissingPrograms(streams *console.Streams, command []string, shared map[string]string, grants []string) {
	script := argv.Script(command)
	for _, program := range shell.Programs(script) {
		if !shell.IsRelative(program.Name) || strings.HasPrefix(script, program.Name) {
			continue // a missing first program is an error of its own
		}
		// The run has the program if --file sends it or its top folder, or if a grant such as
		// read:NAME provides that folder.
		top, _, _ := strings.Cut(path.Clean(program.Name), "/")
		provided := shared[top] != "" || shared["."] != "" || shared[path.Clean(program.Name)] != "" ||
			slices.ContainsFunc(grants, func(g string) bool { return strings.HasSuffix(g, ":"+top) })
		if _, err := os.Stat(program.Name); err != nil && !provided {
			streams.Message("warning: this machine lacks the program %s, so a run has it only if the command creates it", program.Name)
			return
		}
	}
}
