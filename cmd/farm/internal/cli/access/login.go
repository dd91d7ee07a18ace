package access

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/disk/datafolder"
	"farm/internal/credential"
	"farm/tasks"
)

func (a *actions) loginCommand() *cli.Command {
	return &cli.Command{
		Name: "login", Usage: "store the token for a farm", UsageText: "farm login ADDRESS --token TOKEN | --token-file FILE",
		Description: "Check the token, and store it in ~/.config/farm for the addresses of all nodes. Commands and Go programs of this " +
			"user then find it. Commands also use this farm if there is no --addr, no FARM_ADDR and no local farm.\n\n" +
			"Without a flag, the command updates the stored login with the farm's current nodes and authority.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "token", Usage: "log in with `TOKEN`"},
			&cli.StringFlag{Name: "token-file", Aliases: []string{"secret"}, Usage: "read the token from `FILE`, such as the secret of the farm or /dev/stdin"},
		},
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 { // WantArgs would print a token that is given as an argument
				return usage.Errorf("usage: %s", c.Command.UsageText)
			}
			addrs, err := connect.SplitAddrs(c.Args().First())
			if err != nil {
				return err
			}
			token, err := cmdline.TokenFromFlags(c, "token-file")
			if token == nil && err == nil { // without a flag, update the stored login
				token, err = credential.Find(addrs)
			}
			if err != nil {
				return err
			}
			if token == nil {
				return usage.Errorf("login: --token or --token-file is needed")
			}
			return a.login(c.Context, addrs, *token)
		},
	}
}

// login checks a token at the farm, and stores it for the addresses of all nodes.
func (a *actions) login(ctx context.Context, addrs []string, token credential.Token) error {
	if token.Role == string(tasks.RoleNode) {
		return usage.Errorf(`login: this token is for "farm node --token": create one for a user with "farm token create --role ROLE NAME"`)
	}
	client, err := connect.DialWith(ctx, tasks.Options{Token: token.Text()}, addrs)
	if err != nil {
		return err
	}
	defer client.Close()
	const stale = false
	status, err := client.PeekStatus(ctx, stale) // unlike Status, this works with the role "call"
	if err != nil {
		return err
	}
	for _, n := range status.Nodes {
		if !slices.Contains(addrs, n.API) {
			addrs = append(addrs, n.API)
		}
	}
	token.Authority = status.Security.Authority
	folder, err := credential.SaveLogin(token, addrs)
	if err != nil {
		return fmt.Errorf("store the token: %w", err)
	}
	a.io.Message("logged in at %s%s; the token is in %s", addrs[0], view.TokenSummary(status.Security.Token), folder)
	if dir, found := datafolder.FindLocal(); found && os.Getenv(cmdline.AddrEnv) == "" {
		a.io.Message("commands in this folder use the local farm in %s unless you set --addr or %s", dir, cmdline.AddrEnv)
	}
	if envToken, _ := credential.FromEnvironment(); envToken != nil {
		a.io.Message("the token in the environment takes precedence: unset %s and %s", credential.TokenVariable, credential.FileVariable)
	}
	return nil
}

func (a *actions) logoutCommand() *cli.Command {
	return &cli.Command{
		Name: "logout", Usage: "remove the stored token for a farm", UsageText: "farm logout [ADDRESS]",
		Description: "The default is the farm of the newest login. The token itself stays valid; \"farm token remove\" revokes it.",
		Action: func(c *cli.Context) error {
			args, err := cmdline.WantArgs(c, 0, 1)
			if err != nil {
				return err
			}
			addrs := credential.DefaultFarm()
			if len(args) == 1 {
				if addrs, err = connect.SplitAddrs(args[0]); err != nil {
					return err
				}
			}
			if err = credential.RemoveLogin(addrs); errors.Is(err, fs.ErrNotExist) {
				return errors.New("you are not logged in at this farm")
			}
			return err
		},
	}
}
