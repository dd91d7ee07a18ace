package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/internal/credential"
	"farm/replica"
	"farm/tasks"
)

func (a *app) secretCommand() *cli.Command {
	return &cli.Command{
		Name: "secret", Usage: "create the secret of a new farm, or regain access to a farm", UsageText: "farm secret VERB [flags] FILE",
		Subcommands: []*cli.Command{{
			Name: "create", Usage: "write the secret of a new farm to a file", UsageText: "farm secret create FILE",
			Description: "Copy the file to each machine, and start the nodes with --secret FILE. The secret is also the first token of " +
				"the farm: it has the role admin and never expires. Use each secret for only one farm. With - as FILE, the command prints it.",
			Action: a.writeSecret(func(*cli.Context) (string, error) { return credential.NewFounder().Text(), nil }),
		}, {
			Name: "recover", Usage: "write the key of a node to a file, as a token with all rights", UsageText: "farm secret recover --data DIR FILE",
			Description: "Use this command on the machine of a node if all tokens with the role admin are lost. The node may be running. " +
				"Create a new token with FARM_TOKEN_FILE=FILE, and then remove the file, because it is valid for as long as the node is a member.",
			Flags: []cli.Flag{&cli.StringFlag{Name: "data", Usage: "read the key of the node whose data is in `FOLDER`"}},
			Action: a.writeSecret(func(c *cli.Context) (string, error) {
				if c.String("data") == "" {
					return "", usageErrorf("secret recover: --data is needed")
				}
				return replica.NodeToken(c.String("data"))
			}),
		}},
	}
}

// writeSecret returns an action that writes a token to a new file that only this user can read.
func (a *app) writeSecret(token func(*cli.Context) (string, error)) cli.ActionFunc {
	return func(c *cli.Context) error {
		args, err := wantArgs(c, 1, 1)
		if err != nil {
			return err
		}
		text, err := token(c)
		if err != nil {
			return err
		}
		if args[0] == "-" {
			fmt.Fprintln(a.io.out, text)
			return nil
		}
		f, err := os.OpenFile(args[0], os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("%w: %s exists, and may be the secret of a farm: choose another name", tasks.ErrConflict, args[0])
		}
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(f, text)
		return errors.Join(err, f.Sync(), f.Close())
	}
}

// tokenFromFlags returns the token of --token or in the file of another flag, or nil if neither is set.
func tokenFromFlags(c *cli.Context, fileFlag string) (*credential.Token, error) {
	flag, read := "token", credential.Parse
	switch {
	case c.IsSet(flag) && c.IsSet(fileFlag):
		return nil, usageErrorf("use either --token or --%s", fileFlag)
	case strings.HasPrefix(c.String(fileFlag), "farm1-") && strings.Count(c.String(fileFlag), "-") == 3:
		return nil, usageErrorf("--%s needs the name of a file: use --token for the token itself", fileFlag)
	case c.IsSet(fileFlag):
		flag, read = fileFlag, credential.ReadFile
	case !c.IsSet(flag): // an empty value is an error, so that a mistake in a script cannot start an open farm
		return nil, nil
	}
	t, err := read(c.String(flag))
	if err != nil {
		return nil, usageErrorf("--%s: %v", flag, err)
	}
	return &t, nil
}
