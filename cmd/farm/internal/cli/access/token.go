// Package access has the commands that decide who can use a farm: tokens, logins, secrets and the
// audit log.
package access

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

type actions struct {
	io   *console.Streams
	farm *connect.Connector
}

// Commands returns the commands of this package.
func Commands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{streams, farm}
	return []*cli.Command{a.loginCommand(), a.logoutCommand(), a.tokenCommand(), a.auditCommand(), a.secretCommand(), a.secureCommand(), a.rotateCommand()}
}

func (a *actions) tokenCommand() *cli.Command {
	return &cli.Command{
		Name: "token", Usage: "create, list and revoke tokens", UsageText: "farm token VERB [flags] [args]",
		Subcommands: []*cli.Command{a.tokenCreateCommand(), a.tokenListCommand(), a.tokenRemoveCommand(), a.tokenHandOverCommand(), a.tokenAuthorityCommand()},
	}
}

func (a *actions) tokenCreateCommand() *cli.Command {
	var options tasks.TokenOptions
	var methods []string
	patternFlag := func(name, kind string, to *[]string) cli.Flag {
		return cmdline.ListFlag(name, "limit the token to "+kind+" that match `PATTERN`; may be repeated", func(all []string) error {
			*to = all
			return nil
		})
	}
	return &cli.Command{
		Name: "create", Usage: "create a token and print it", UsageText: "farm token create [flags] [NAME]",
		Description: "farm cannot show the token again. Its public ID begins with NAME.\n\n" +
			"The role read can only read. The role run can also submit tasks and change namespaces. The role work can serve handlers, which can use the namespaces of --ns. " +
			"The role call can only call deployed methods and read these calls. It has only the queue default, unless you give --queue. " +
			"The role admin can do everything.\n\n" +
			"Only administrators without patterns and tokens with --allow can start programs and commands. " +
			"A command can do whatever the user of its worker can.\n\n" +
			"A token with --worker can only run \"farm worker\", on any number of machines. Its patterns select the tasks that these workers get.\n\n" +
			"Limits: In a pattern, * stands for any text. With --ns or --handler, the token applies only to the namespaces and handlers that you list. --method needs --role call.",
		Flags: cmdline.ClientFlags(
			&cli.StringFlag{Name: "role", Usage: "give the token the `ROLE` read, run, work or admin. The role call only calls deployed methods", Value: "read", Destination: (*string)(&options.Role)},
			&cli.BoolFlag{Name: "node", Usage: "create a token with which nodes can join"},
			&cli.BoolFlag{Name: "worker", Usage: "create a token with which workers can join"},
			&cli.BoolFlag{Name: "once", Usage: "with --node: let only one node join", Destination: &options.Once},
			&cli.GenericFlag{Name: "expires", Usage: "let the token expire after `TIME`, such as 12h or 30d, or never (default: 90d; with --node 1d)", Value: lifetimeSetter(&options.Lifetime)},
			cmdline.ListFlag("allow", "let the token start work of the `KIND` programs or commands. The default role is then run; may be repeated", func(words []string) error {
				allowed, err := kinds.ParseAllowed(words)
				options.Allow = nil
				for _, name := range allowed {
					options.Allow = append(options.Allow, string(name))
				}
				return err
			}),
			patternFlag("method", "deployed methods, such as Account.Pay,", &methods),
			patternFlag("ns", "namespaces", &options.Namespaces), patternFlag("queue", "queues", &options.Queues), patternFlag("handler", "handlers", &options.Handlers)),
		Action: a.farm.Action(0, 1, func(ctx context.Context, conn *connect.Connection, c *cli.Context, args []string) error {
			if err := chooseRole(c, &options, methods); err != nil {
				return err
			}
			options.Name = strings.Join(args, "") // the only argument, or none
			return a.runTokenCreate(ctx, conn, options, c.Bool("json"))
		}),
	}
}

// chooseRole checks that the flags about the role agree, and completes the options from them.
// methods has the patterns of --method.
func chooseRole(c *cli.Context, options *tasks.TokenOptions, methods []string) error {
	switch {
	case c.Bool("node") && c.IsSet("role"):
		return usage.Errorf("token create: use either --node or --role")
	case c.Bool("worker") && (c.Bool("node") || c.IsSet("role")):
		return usage.Errorf("token create: use only one of --worker, --node and --role")
	case len(methods) > 0 && options.Role != tasks.RoleCall:
		return usage.Errorf("token create: --method needs --role call")
	case options.Role == tasks.RoleCall && len(options.Handlers) > 0:
		return usage.Errorf("token create: the role call has no handlers: use --method")
	case options.Role == tasks.RoleCall:
		options.Handlers = methods // with the role "call", these patterns name methods
	case c.Bool("node"):
		options.Role = tasks.RoleNode
	case c.Bool("worker"):
		options.Role = tasks.RoleWorker
	case len(options.Allow) > 0 && !c.IsSet("role"):
		options.Role = tasks.RoleRun
	}
	return nil
}

func (a *actions) runTokenCreate(ctx context.Context, conn *connect.Connection, options tasks.TokenOptions, asJSON bool) error {
	if err := a.io.MakeOutPrivate(); err != nil {
		return err
	}
	text, info, err := conn.CreateToken(ctx, options)
	if err != nil {
		return err
	}
	return a.io.PrintObject(asJSON, jsonToken(info, text), func() {
		fmt.Fprintln(a.io.Out, text)
		rights := string(info.Role)
		if len(info.Allow) > 0 {
			rights += " and allows " + allowedText(info, " and ")
		}
		a.io.Message("token %s has the role %s; it expires: %s", info.ID, rights, view.ExpiryText(info))
	})
}

// allowedText returns the allowances of a token in the words of --allow.
func allowedText(t *tasks.TokenInfo, separator string) string {
	var words []string
	for _, name := range t.Allow {
		words = append(words, kinds.Name(name).Plural())
	}
	return strings.Join(words, separator)
}

// lifetimeSetter returns the parser of --expires.
func lifetimeSetter(to *time.Duration) cmdline.Setter {
	return func(text string) error {
		d, err := taskopts.ParseDuration(text)
		if text == "never" {
			d = tasks.NeverExpires
		} else if err != nil || d <= 0 {
			return errors.New("is not a time such as 12h or 30d, or the word never")
		}
		*to = d
		return nil
	}
}

func (a *actions) tokenListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list tokens", UsageText: "farm token list [flags]", Flags: cmdline.ClientFlags(),
		Action: a.farm.Action(0, 0, func(ctx context.Context, conn *connect.Connection, c *cli.Context, _ []string) error {
			list, err := conn.Tokens(ctx)
			if err != nil {
				return err
			}
			table := a.io.Table("ID", "ROLE", "NAMESPACES", "QUEUES", "HANDLERS", "EXPIRES", "CREATED BY", "ALLOWS")
			for _, t := range list {
				if err := a.io.PrintObject(c.Bool("json"), jsonToken(t, ""), func() {
					table.Row(t.ID, t.Role, strings.Join(t.Namespaces, ","), strings.Join(t.Queues, ","), strings.Join(t.Handlers, ","), view.ExpiryText(t), t.By, allowedText(t, ","))
				}); err != nil {
					return err
				}
			}
			if !c.Bool("json") {
				table.Print()
			}
			return nil
		}),
	}
}

// TokenJSON is a token as JSON.
type TokenJSON struct {
	ID         string   `json:"id" about:"public ID of the token"`
	Token      string   `json:"token,omitempty" about:"only for a new token: its secret text"`
	Name       string   `json:"name" about:"name of the token"`
	Role       string   `json:"role" about:"read, call, run, work, worker, admin or node"`
	Namespaces []string `json:"namespaces,omitempty" about:"patterns of the namespaces to which it applies"`
	Queues     []string `json:"queues,omitempty" about:"patterns of queues"`
	Handlers   []string `json:"handlers,omitempty" about:"patterns of handlers; with the role call, of methods"`
	Once       bool     `json:"once,omitempty" about:"whether only one node can join with it"`
	Used       bool     `json:"used,omitempty" about:"whether a node has joined with it"`
	Created    string   `json:"created" about:"time of its creation"`
	Expires    string   `json:"expires,omitempty" about:"time at which it expires; none if it never does"`
	Expired    bool     `json:"expired" about:"whether it has expired"`
	By         string   `json:"by,omitempty" about:"token that created it"`
	Allow      []string `json:"allow,omitempty" about:"kinds of work that it may start by --allow: command, program"`
}

// jsonToken returns a token as JSON. text is its secret text, which only a new token has.
func jsonToken(t *tasks.TokenInfo, text string) TokenJSON {
	return TokenJSON{
		ID: t.ID, Token: text, Name: t.Name, Role: string(t.Role), By: t.By,
		Namespaces: t.Namespaces, Queues: t.Queues, Handlers: t.Handlers, Allow: t.Allow,
		Once: t.Once, Used: t.Used,
		Created: view.Time(t.Created), Expires: view.Time(t.Expires), Expired: t.Expired,
	}
}
