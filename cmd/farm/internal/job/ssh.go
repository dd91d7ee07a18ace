package job

import (
	"context"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/remote"
	"farm/internal/work/kinds"
)

// sshLabel is the label of the workers that a job starts.
const sshLabel = "via=ssh"

func sshFlag(hosts *[]string) cli.Flag {
	return remote.Flag("also work on `HOSTS` while this command runs, such as lab1,me@gpu7; with --label "+sshLabel+" only there", hosts)
}

// startHosts starts workers for a job on the hosts of --ssh, and waits until they can work. The caller must close the fleet.
func (a *actions) startHosts(ctx context.Context, conn *connect.Connection, o *jobOptions) (*remote.Fleet, error) {
	flags := []string{"--label=" + sshLabel, "--log-level=warn"}
	if kind := o.kind(); kind != kinds.Cell {
		flags = append(flags, "--allow="+kind.Plural())
	}
	fleet, err := remote.Start(ctx, conn.Client, remote.Config{Hosts: o.hosts, Flags: flags, Notify: func(n remote.Notice) { a.io.Message("%v", n) }})
	if err != nil {
		return nil, err
	}
	if err := fleet.Await(ctx); err != nil {
		fleet.Close()
		return nil, err
	}
	return fleet, nil
}
