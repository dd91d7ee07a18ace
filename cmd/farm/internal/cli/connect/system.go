package connect

import (
	"errors"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/work/kinds"
	"farm/localfarm"
)

// TellOfSystem tells the user what a farm that has just started cannot do on this system.
func TellOfSystem(streams *console.Streams, cluster *localfarm.Cluster) {
	reportMissingSandbox(streams, cluster)
	for _, lack := range cluster.Lacks() {
		streams.Message("%v", lack)
	}
}

func reportMissingSandbox(streams *console.Streams, cluster *localfarm.Cluster) {
	if missing := cluster.MissingSandbox(); missing != nil {
		streams.Message("this farm runs only your own programs and commands, and without the sandbox, because %v", missing)
	}
}

// Lack returns the reason why the nodes of a local farm cannot run a kind of work. It returns nil
// for other farms.
func (c *Connection) Lack(kind kinds.Name) error {
	if text, ok := c.lacks[string(kind)]; ok {
		return errors.New(text)
	}
	return nil
}
