package node

import (
	"errors"
	"strconv"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
)

// levelFlags returns the flags of "farm node" for upgrades.
func (o *nodeOptions) levelFlags() []cli.Flag {
	return []cli.Flag{&cli.GenericFlag{
		Name: "hold-level", Usage: "keep the farm's feature level from rising above `N`, so that nodes can return to the last release",
		Value: cmdline.Setter(func(text string) error {
			level, err := strconv.ParseUint(text, 10, 64)
			if err != nil || level == 0 {
				return errors.New(`is not a feature level: "farm status" shows the present one`)
			}
			o.HoldLevel(level)
			return nil
		}),
	}}
}
