package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/tasks"
)

func (a *app) tokenCommand() *cli.Command {
	return &cli.Command{
		Name: "token", Usage: "create, list and revoke tokens", UsageText: "farm token VERB [flags] [args]",
		Subcommands: []*cli.Command{a.tokenCreateCommand(), a.tokenListCommand(), a.tokenRemoveCommand(), a.tokenAuthorityCommand()},
	}
}

func (a *app) tokenCreateCommand() *cli.Command {
	var o tasks.TokenOptions
	patterns := func(name, kind string, to *[]string) cli.Flag {
		return listFlag(name, "limit the token to "+kind+" that match `PATTERN`; may be repeated", func(all []string) error {
			*to = all
			return nil
		})
	}
	return &cli.Command{
		Name: "create", Usage: "create a token and print it", UsageText: "farm token create [flags] [NAME]",
		Description: "farm cannot show the token again. Its public ID begins with NAME.\n\n" +
			"The role read can only read. The role run can also submit tasks and change namespaces. The role work can serve handlers. " +
			"The role admin can do everything.\n\n" +
			"In a pattern, * stands for any text. With --ns or --handler, the token applies only to the namespaces and handlers that you list.",
		Flags: a.clientFlags(
			&cli.StringFlag{Name: "role", Usage: "give the token the `ROLE` read, run, work or admin", Value: "read", Destination: (*string)(&o.Role)},
			&cli.BoolFlag{Name: "node", Usage: "create a token with which nodes can join"},
			&cli.BoolFlag{Name: "once", Usage: "with --node: let only one node join", Destination: &o.Once},
			&cli.GenericFlag{Name: "expires", Usage: "let the token expire after `TIME`, such as 12h or 30d, or never (default: 90d; with --node 1d)", Value: lifetimeSetter(&o.Lifetime)},
			patterns("ns", "namespaces", &o.Namespaces), patterns("queue", "queues", &o.Queues), patterns("handler", "handlers", &o.Handlers)),
		Action: a.farmAction(0, 1, func(ctx context.Context, conn *connection, c *cli.Context, args []string) error {
			if c.Bool("node") {
				if c.IsSet("role") {
					return usageErrorf("token create: use either --node or --role")
				}
				o.Role = tasks.RoleNode
			}
			o.Name = strings.Join(args, "")
			text, info, err := conn.CreateToken(ctx, o)
			if err != nil {
				return err
			}
			return a.printObject(c, jsonToken(info, text), func() {
				fmt.Fprintln(a.io.out, text)
				a.io.message("token %s has the role %s; it expires: %s", info.ID, info.Role, expiryText(info))
			})
		}),
	}
}

func lifetimeSetter(to *time.Duration) setter {
	return func(text string) error {
		d, err := time.ParseDuration(text)
		if number, ok := strings.CutSuffix(text, "d"); ok {
			var days uint64
			days, err = strconv.ParseUint(number, 10, 16)
			d = time.Duration(days) * 24 * time.Hour
		}
		if text == "never" {
			d = tasks.NeverExpires
		} else if err != nil || d <= 0 {
			return errors.New("is not a time such as 12h or 30d, or the word never")
		}
		*to = d
		return nil
	}
}

func expiryText(t *tasks.TokenInfo) string {
	switch {
	case t.Expired:
		return "expired"
	case t.Once && t.Used:
		return "used"
	case t.Expires.IsZero():
		return "never"
	}
	return t.Expires.Format(time.RFC3339)
}

// tokenSummary describes the token of a client, to continue a sentence. The token can be nil.
func tokenSummary(t *tasks.TokenInfo) string {
	if t == nil {
		return ""
	}
	return fmt.Sprintf(" with token %s (role %s, expires %s)", t.ID, t.Role, expiryText(t))
}

func (a *app) tokenListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list tokens", UsageText: "farm token list [flags]", Flags: a.clientFlags(),
		Action: a.farmAction(0, 0, func(ctx context.Context, conn *connection, c *cli.Context, _ []string) error {
			list, err := conn.Tokens(ctx)
			if err != nil {
				return err
			}
			table := a.io.table("ID", "ROLE", "NAMESPACES", "QUEUES", "HANDLERS", "EXPIRES", "CREATED BY")
			for _, t := range list {
				if err := a.printObject(c, jsonToken(t, ""), func() {
					table.row(t.ID, t.Role, strings.Join(t.Namespaces, ","), strings.Join(t.Queues, ","), strings.Join(t.Handlers, ","), expiryText(t), t.By)
				}); err != nil {
					return err
				}
			}
			if !c.Bool("json") {
				table.print()
			}
			return nil
		}),
	}
}

type tokenJSON struct {
	ID         string   `json:"id" about:"public ID of the token"`
	Token      string   `json:"token,omitempty" about:"only for a new token: its secret text"`
	Name       string   `json:"name" about:"name of the token"`
	Role       string   `json:"role" about:"read, run, work, admin or node"`
	Namespaces []string `json:"namespaces,omitempty" about:"patterns of the namespaces to which it applies"`
	Queues     []string `json:"queues,omitempty" about:"patterns of queues"`
	Handlers   []string `json:"handlers,omitempty" about:"patterns of handlers"`
	Once       bool     `json:"once,omitempty" about:"whether only one node can join with it"`
	Used       bool     `json:"used,omitempty" about:"whether a node has joined with it"`
	Created    string   `json:"created" about:"time of its creation"`
	Expires    string   `json:"expires,omitempty" about:"time at which it expires; none if it never does"`
	Expired    bool     `json:"expired" about:"whether it has expired"`
	By         string   `json:"by,omitempty" about:"token that created it"`
}

func jsonToken(t *tasks.TokenInfo, text string) tokenJSON {
	return tokenJSON{t.ID, text, t.Name, string(t.Role), t.Namespaces, t.Queues, t.Handlers, t.Once, t.Used, jsonTime(t.Created), jsonTime(t.Expires), t.Expired, t.By}
}
