package node

import (
	"errors"
	"os"
	"slices"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/disk/datafolder"
	"farm/internal/credential"
	"farm/localfarm"
)

// findFarm sets the addresses of the worker's farm, from --join, from FARM_ADDR, or from the "farm
// dev" of this folder. Only a worker without any hint of another farm joins that local farm, so
// that an empty variable in a script stays an error.
func (o *workerOptions) findFarm(c *cli.Context) (err error) {
	if list := c.String("join"); list != "" {
		o.join, err = connect.SplitAddrs(list)
		return err
	}
	const advice = `name a node of the farm with --join HOST:PORT; "farm node list" shows the addresses`
	if list := os.Getenv(cmdline.AddrEnv); list != "" && !c.IsSet("join") {
		if o.join, err = connect.SplitAddrs(list); err != nil {
			return usage.Errorf("worker: %s: %v: %s", cmdline.AddrEnv, err, advice)
		}
		return nil
	}
	hasSettings := slices.ContainsFunc([]string{"join", "config", "token", "token-file"}, c.IsSet)
	if hasSettings {
		return usage.Errorf("worker: %s", advice)
	}
	dir, _ := datafolder.FindLocal() // Attach reports a missing farm
	local, err := localfarm.Attach(c.Context, dir)
	if errors.Is(err, localfarm.ErrNotRunning) {
		return usage.Errorf(`worker: start "farm dev" in this folder, or %s`, advice)
	}
	if err != nil {
		return usage.Errorf("worker: %v: %s", err, advice)
	}
	defer local.Release()
	if local.Gated { // only the temporary farm of a single command is gated
		return usage.Errorf(`worker: the farm of this folder ends with the command that has started it: use "farm dev", or %s`, advice)
	}
	if hostname, _ := os.Hostname(); local.Host != "" && local.Host != hostname {
		return usage.Errorf(`worker: the farm of this folder runs on the machine %s: use "farm worker --ssh" there`, local.Host)
	}
	o.join = local.Addrs
	o.token = credential.Announced(dir, local.Addrs)
	o.allow.Secrets = append(o.allow.Secrets, dir) // programs and commands must not read the token
	return nil
}
