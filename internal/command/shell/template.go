package shell

import "farm/internal/command/argv"

// Template returns the template of a command line for bash, for /bin/sh, or for no shell.
func Template(command []string, sh, bash bool) (*argv.Template, error) {
	if bash {
		return argv.ParseScript(command, new(Bash))
	}
	return argv.Parse(command, sh)
}
