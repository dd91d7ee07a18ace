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

// UnknownVerb returns the action of a command that only groups verbs, such as "farm" or "task". The
// action reports an unknown verb, or shows the help if there is no verb.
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
		return usage.Errorf("%s has no verb %q%s", path, word, suggestVerb(commands, word))
	}
}

// suggestVerb returns a hint that names the verb which the user probably meant, or "".
func suggestVerb(commands []*cli.Command, word string) string {
	commands = slices.DeleteFunc(slices.Clone(commands), func(c *cli.Command) bool { return c.Hidden || c.Name == "help" })
	if i := slices.IndexFunc(commands, func(c *cli.Command) bool { return isAnagram(c.Name, word) }); i >= 0 {
		commands = commands[i : i+1] // package cli overlooks swapped letters in short words
	}
	// SuggestCommand returns a sentence that has a name or alias in quotes.
	parts := strings.Split(cli.SuggestCommand(commands, word), `"`)
	if len(parts) != 3 {
		return ""
	}
	suggested := parts[1]
	for _, c := range commands {
		if c.HasName(suggested) {
			return fmt.Sprintf("; did you mean %q?", c.Name)
		}
	}
	return ""
}

// Action returns the action of a verb that checks the number of its arguments first. A negative
// maxArgs allows any number.
func Action(minArgs, maxArgs int, do func(c *cli.Context, args []string) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		args, err := WantArgs(c, minArgs, maxArgs)
		if err != nil {
			return err
		}
		return do(c, args)
	}
}

// WantArgs returns the arguments, or an error if there are too few or too many. A negative maxArgs
// allows any number.
func WantArgs(c *cli.Context, minArgs, maxArgs int) ([]string, error) {
	args := c.Args().Slice()
	if err := CountArgs(c, args, minArgs, maxArgs); err != nil {
		return nil, err
	}
	return args, nil
}

// CountArgs is like WantArgs for a part of the arguments.
func CountArgs(c *cli.Context, args []string, minArgs, maxArgs int) error {
	if len(args) < minArgs || (maxArgs >= 0 && len(args) > maxArgs) {
		problem := "an argument is missing"
		if len(args) > minArgs {
			problem = fmt.Sprintf("%q is one argument too many", args[maxArgs])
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
