package node

import (
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/usage"
	"farm/replica"
)

func (a *actions) nodeRecoverCommand() *cli.Command {
	return &cli.Command{
		Name: "recover", Usage: "continue with one node after most of the others were lost for good", UsageText: "farm node recover --data DIR --lost ID,ID",
		Description: "Use this command when a farm has lost more than half of its nodes and cannot continue. Stop the remaining node, " +
			"run the command on its machine, and start the node as usual. If several nodes remain, use the one whose \"farm " +
			"verify\" shows the last log entry. New nodes with empty folders and --join then become members, also if they are already waiting.\n\n--lost confirms that all " +
			"other members will never return. The command contacts each of them, and changes nothing if one answers. The " +
			"farm refuses a lost node that returns later: delete its folder.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "data", Usage: "recover the node whose data is in `FOLDER`"},
			&cli.StringFlag{Name: "lost", Usage: "confirm that the members `IDS` are lost for good: all other members, separated by commas. A member can also be named by the address of its API"},
		},
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			if c.String("data") == "" {
				return usage.Errorf("node recover: --data is needed")
			}
			lost := strings.FieldsFunc(c.String("lost"), func(r rune) bool { return r == ',' || r == ' ' })
			if err := replica.Recover(c.Context, c.String("data"), lost); err != nil {
				return err
			}
			a.io.Message("the node in %s is now the only member of its farm: start it", c.String("data"))
			return nil
		}),
	}
}
