package cmdline

import (
	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/remote"
)

// SSHFlag returns --ssh, which sets hosts to a list without repetitions.
func SSHFlag(usage string, hosts *[]string) cli.Flag {
	return ListFlag("ssh", usage, func(all []string) (err error) {
		*hosts, err = remote.ParseHosts(all)
		return err
	})
}
