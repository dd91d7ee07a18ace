package cmdline

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/view/usage"
)

// UnknownVerb returns an action that reports an unknown verb, or shows the help if there is
// no verb.
func UnknownVerb(path string) cli.ActionFunc {
	return func(c *cli.Context) error {
		word := c.Args().First()
		if word == "" {
			if c.Command.Name == "farm" || path == "farm" {
				return cli.ShowAppHelp(c)
			}
			return cli.ShowSubcommandHelp(c)
		}
		commands := c.App.Commands
		if path != "farm" {
			commands = c.Command.Subcommands
		}
		return usage.Errorf("%s has no verb %q%s", path, word, suggest(commands, word))
	}
}

// suggest returns a hint that names the verb which the user probably meant, or "".
func suggest(commands []*cli.Command, word string) string {
	commands = slices.DeleteFunc(slices.Clone(commands), func(c *cli.Command) bool { return c.Hidden || c.Name == "help" })
	letters := func(s string) string { return string(slices.Sorted(slices.Values([]rune(s)))) }
	if i := slices.IndexFunc(commands, func(c *cli.Command) bool { return letters(c.Name) == letters(word) }); i >= 0 {
		commands = commands[i : i+1] // the library overlooks swapped letters in short words
	}
	// The library returns a sentence that has a name or alias in quotes.
	parts := strings.Split(cli.SuggestCommand(commands, word), `"`)
	for _, c := range commands {
		if len(parts) == 3 && c.HasName(parts[1]) {
			return fmt.Sprintf("; did you mean %q?", c.Name)
		}
	}
	return ""
}

// Action returns the action of a verb that takes least to most arguments. A negative most allows
// any number.
func Action(least, most int, do func(c *cli.Context, args []string) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		args, err := WantArgs(c, least, most)
		if err != nil {
			return err
		}
		return do(c, args)
	}
}

// WantArgs returns the arguments, or an error if their number is not between least and
// most. A negative most allows any number.
func WantArgs(c *cli.Context, least, most int) ([]string, error) {
	args := c.Args().Slice()
	if err := CountArgs(c, args, least, most); err != nil {
		return nil, err
	}
	return args, nil
}

// CountArgs is like WantArgs for a part of the arguments.
func CountArgs(c *cli.Context, args []string, least, most int) error {
	if len(args) < least || most >= 0 && len(args) > most {
		problem := "an argument is missing"
		if len(args) > least {
			problem = fmt.Sprintf("%q is one argument too many", args[most])
		}
		return usage.Errorf("%s; usage: %s", problem, c.Command.UsageText)
	}
	return nil
}

// Sleep waits for d. It returns the cause if ctx ends earlier.
func Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
