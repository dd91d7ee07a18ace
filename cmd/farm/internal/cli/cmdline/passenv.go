package cmdline

import (
	"strings"

	"github.com/urfave/cli/v2"
)

// PassEnvFlag returns the flag --pass-env of the commands that start workers.
func PassEnvFlag(names *[]string) cli.Flag {
	const usage = "let commands inherit the variables `NAMES`, separated by commas, besides the usual search paths; may be repeated"
	return &cli.GenericFlag{Name: "pass-env", Usage: usage, Value: Setter(func(text string) error {
		*names = append(*names, strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })...)
		return nil
	})}
}
