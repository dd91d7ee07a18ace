package access

import (
	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/credential"
	"farm/replica"
)

func (a *actions) secretCommand() *cli.Command {
	return &cli.Command{
		Name: "secret", Usage: "create the secret of a new farm, or regain access to a farm", UsageText: "farm secret VERB [flags] FILE",
		Subcommands: []*cli.Command{{
			Name: "create", Usage: "write the secret of a new farm to a file", UsageText: "farm secret create FILE",
			Description: "Copy the file to each machine, and start the nodes with --secret FILE. The secret is also the first token of " +
				"the farm: it has the role admin and never expires. Use each secret for only one farm. With - as FILE, the command prints it.",
			Action: cmdline.WriteSecret(a.io, func(*cli.Context) (string, error) { return credential.NewFounder().Text(), nil }),
		}, {
			Name: "recover", Usage: "write the key of a node to a file, as a token with all rights", UsageText: "farm secret recover --data DIR FILE",
			Description: "Use this command on the machine of a node if all tokens with the role admin are lost. The node may be running. " +
				"Create a new token with FARM_TOKEN_FILE=FILE, and then remove the file, because it is valid for as long as the node is a member.",
			Flags: []cli.Flag{&cli.StringFlag{Name: "data", Usage: "read the key of the node whose data is in `FOLDER`"}},
			Action: cmdline.WriteSecret(a.io, func(c *cli.Context) (string, error) {
				if c.String("data") == "" {
					return "", usage.Errorf("secret recover: --data is needed")
				}
				return replica.NodeToken(c.String("data"))
			}),
		}},
	}
}
