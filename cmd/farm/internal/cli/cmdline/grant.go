package cmdline

import "github.com/urfave/cli/v2"

// RepeatedFlag returns a flag that the user can repeat, and that appends each value to a list.
// Unlike ListFlag, it does not split a value at commas.
func RepeatedFlag(name, usage string, list *[]string) cli.Flag {
	return &cli.GenericFlag{Name: name, Usage: usage, Value: Setter(func(text string) error {
		*list = append(*list, text)
		return nil
	})}
}

// GrantFlag returns the flag --grant of the commands that start workers.
func GrantFlag(grants *[]string) cli.Flag {
	return RepeatedFlag("grant", "offer `ACCESS` to tasks that ask with --use: network, read:NAME=FOLDER or write:NAME=FOLDER; may be repeated", grants)
}
