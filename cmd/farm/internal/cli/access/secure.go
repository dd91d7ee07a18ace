package access

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/internal/credential"
	"farm/tasks"
)

func (a *actions) secureCommand() *cli.Command {
	return &cli.Command{
		Name: "secure", Usage: "secure an open farm while it runs", UsageText: "farm secure [--mixed] [flags]",
		Description: "The nodes change to TLS without a restart, and keep their command lines. " +
			"The command prints the first token, which has the role admin, and logs you in with it. A secured farm cannot be opened again.\n\n" +
			"Clients without a token lose their connections. To avoid that, use --mixed first, give a token to each client, and then " +
			"run the command again without the flag.",
		Flags: cmdline.AddrFlags(&cli.BoolFlag{Name: "mixed", Usage: "continue to accept clients without a token"}),
		Action: a.farm.Action(0, 0, func(ctx context.Context, conn *connect.Connection, c *cli.Context, _ []string) error {
			return a.runSecure(ctx, conn.Client, c.Bool("mixed"))
		}),
	}
}

// runSecure takes a farm from the mode open (no tokens) through mixed (tokens are optional) to
// secured (tokens are required). With --mixed it stops at the second mode.
func (a *actions) runSecure(ctx context.Context, client *tasks.Client, mixed bool) error {
	status, err := client.Status(ctx)
	switch {
	case err != nil:
		return err
	case status.Security.Mode == tasks.ModeSecured:
		a.io.Message("the farm is already secured")
		return nil
	case status.Security.Mode == tasks.ModeMixed && status.Security.Token == nil:
		return fmt.Errorf(`%w: the farm already has tokens: log in first. If nobody has received the first token, run "farm secret recover" on the machine of a node`, tasks.ErrDenied)
	case status.Security.Mode == tasks.ModeOpen:
		if client, err = a.createFirstToken(ctx, client); err != nil {
			return err
		}
		defer client.Close()
	}
	if mixed {
		a.io.Message(`the farm accepts clients with and without a token: run "farm secure" when all clients have one`)
		return nil
	}
	if err := client.RequireTokens(ctx); err != nil {
		return err
	}
	a.io.Message("the farm is secured")
	return nil
}

// createFirstToken prints and stores the first token of an open farm, and returns a client with it.
func (a *actions) createFirstToken(ctx context.Context, open *tasks.Client) (*tasks.Client, error) {
	if err := a.io.MakeOutPrivate(); err != nil {
		return nil, err
	}
	text, err := open.Secure(ctx)
	if err != nil {
		return nil, err
	}
	fmt.Fprintln(a.io.Out, text)
	token, err := credential.Parse(text)
	if err == nil {
		err = a.login(ctx, open.Addrs(), token)
	}
	if err != nil {
		a.io.Message("keep this token, because you are not logged in: %v", err)
	}
	return connect.DialWith(ctx, tasks.Options{Token: text}, open.Addrs())
}

func (a *actions) rotateCommand() *cli.Command {
	return &cli.Command{
		Name: "rotate", Usage: "replace the certificate authority of the farm", UsageText: "farm rotate [flags]", Flags: cmdline.AddrFlags(),
		Description: "Connections and tokens keep working. Older tokens also continue to trust the old authority. If its key may have " +
			"leaked, each user must run \"farm login ADDRESS\" again, and programs need new tokens.",
		Action: a.farm.Action(0, 0, func(ctx context.Context, conn *connect.Connection, _ *cli.Context, _ []string) error {
			s, err := conn.RotateAuthority(ctx)
			if err == nil {
				a.io.Message("the farm uses authority %x, generation %d", s.Authority[:8], s.Generation)
			}
			return err
		}),
	}
}
