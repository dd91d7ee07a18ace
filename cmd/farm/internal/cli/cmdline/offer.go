package cmdline

import (
	"os"

	"github.com/urfave/cli/v2"

	"farm/internal/work/resources"
	"farm/internal/work/resources/offer"
)

// OfferFlags returns --cpus, --memory and --resource for a command that runs a worker. They set the
// fields of o.
func OfferFlags(o *offer.Offer) []cli.Flag {
	var counted []string
	return []cli.Flag{
		&cli.IntFlag{Name: "cpus", Usage: "offer `N` CPUs to tasks (default: those that this process may use)", Destination: &o.CPUs},
		&cli.GenericFlag{Name: "memory", Usage: "offer `SIZE` of memory to tasks, such as 30GiB, and keep the namespaces within it (default: what this process may use, less a reserve)",
			Value: Setter(func(text string) (err error) {
				o.Memory, err = resources.ParseSize(text)
				return notValid(err)
			})},
		&cli.GenericFlag{Name: "resource", Usage: "offer a counted resource as `NAME=COUNT`, or as a list of its units such as gpu=0,2; may be repeated",
			Value: Setter(func(text string) (err error) {
				counted = append(counted, text)
				o.Units, err = offer.ParseUnits(counted, os.LookupEnv)
				return notValid(err)
			})},
	}
}
