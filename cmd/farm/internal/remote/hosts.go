// Package remote runs workers on other machines through the user's ssh or Slurm. It copies this
// binary to the machines, gives the workers a short-lived token, and keeps their tunnels open. It
// never prints, and connects the workers only to the nodes of the farm.
//
// A Fleet is the set of workers of one command. A login is one process of ssh or srun, which runs a
// shell script on the host. The script first prints a greeting, which describes the host. A shared
// connection is a ControlMaster of ssh, through which a login needs no authentication.
//
// With Slurm, each worker runs in an allocation, which is a job of Slurm on one machine (Slurm
// calls a machine a node). The allocator plans once a second whether to ask for another one. It
// shuns a machine that seems broken: it excludes the machine, and starts no further worker there.
package remote

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Limits of --ssh.
const (
	maxHosts     = 256
	maxHostBytes = 255
)

// hostPattern matches the names that ssh cannot take for an option, and that no shell changes. The
// user's settings can pass a name to a shell, as in a ProxyCommand. The group is the host without
// the user.
var hostPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:ssh://)?(?:\w[\w.+-]*@)*([[:alnum:]][\w.:-]*)$`)
})

// ParseHosts returns the hosts without repetitions. Its error continues the sentence
// "--ssh TEXT …".
func ParseHosts(all []string) (hosts []string, err error) {
	for _, name := range all {
		switch {
		case len(name) > maxHostBytes || !hostPattern().MatchString(name):
			return nil, fmt.Errorf("is not valid: %.80q is not HOST, USER@HOST or USER@HOST:PORT; put options of ssh into ~/.ssh/config", name)
		case slices.Contains(hosts, name):
			continue
		case len(hosts) == maxHosts:
			return nil, fmt.Errorf("has too many hosts; the limit is %d", maxHosts)
		default:
			hosts = append(hosts, name)
		}
	}
	return hosts, nil
}

// workerName returns a new name for the worker on a valid host.
func workerName(host string) string {
	name := strings.ReplaceAll(hostPattern().FindStringSubmatch(host)[1], ":", "-")
	const maxPrefix, randomLetters = 64, 10
	return name[:min(len(name), maxPrefix)] + "-" + strings.ToLower(rand.Text()[:randomLetters])
}
