package cmdline

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/urfave/cli/v2"
)

// attachedNumber matches a flag of one letter that a number follows without a space.
var attachedNumber = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^-([a-zA-Z])([0-9].*)$`)
})

// SeparateNumbers turns a flag such as -j8 into -j=8, which package cli can parse. It changes
// neither the values of flags nor the arguments of a verb. args begin with the name of the program.
func SeparateNumbers(app *cli.App, args []string) []string {
	args = slices.Clone(args)
	verb := &cli.Command{Flags: app.Flags, Subcommands: app.Commands}
	for i := 1; i < len(args) && args[i] != "--" && verb != nil; i++ {
		arg := args[i]
		switch m := attachedNumber().FindStringSubmatch(arg); {
		case arg == "-" || !strings.HasPrefix(arg, "-"):
			verb = verb.Command(arg) // nil at the first argument of the verb, which ends the flags
		case takesValue(verb, strings.TrimLeft(arg, "-")):
			i++ // skip the value
		case m != nil && takesValue(verb, m[1]):
			letter, number := m[1], m[2]
			args[i] = "-" + letter + "=" + number
		}
	}
	return args
}

// takesValue reports whether a verb has a flag with this name and a value.
func takesValue(verb *cli.Command, name string) bool {
	return slices.ContainsFunc(verb.Flags, func(f cli.Flag) bool {
		doc, ok := f.(cli.DocGenerationFlag)
		return ok && doc.TakesValue() && slices.Contains(f.Names(), name)
	})
}
