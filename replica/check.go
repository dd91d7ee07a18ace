package replica

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"syscall"

	"farm/replica/internal/folder"
)

// Check returns the mistakes that would keep a node from starting or from finding its farm, as
// joined errors. Check writes nothing and calls no other node. The node may be running.
func Check(cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	_, dataErr := folder.Check(cfg.Data, cfg.ID, cfg.LogStore)
	return errors.Join(checkLimits(cfg.Data), dataErr, cfg.checkSecret(), cfg.checkListeners(), cfg.checkPeers())
}

// checkListeners tries to listen at all addresses at the same time. An address in use is no mistake
// if the node of this data folder is running.
func (c *Config) checkListeners() error {
	type listener struct{ flag, address string }
	listeners := []listener{{"--listen", c.Listen}, {"--raft", c.Raft}}
	if c.HTTP.Address != "" && !c.HTTP.Optional {
		listeners = append(listeners, listener{"--http", c.HTTP.Address})
	}
	nodeIsRunning := folder.Locked(c.Data)
	earlierFlags := map[string]string{} // by their addresses
	var errs []error
	for _, wanted := range listeners {
		switch l, err := net.Listen("tcp", wanted.address); {
		case err == nil:
			defer l.Close() // it stays open, so that a later address can collide with it
		case earlierFlags[wanted.address] != "":
			errs = append(errs, fmt.Errorf("%s and %s are both %s", earlierFlags[wanted.address], wanted.flag, wanted.address))
		case !nodeIsRunning || !errors.Is(err, syscall.EADDRINUSE):
			errs = append(errs, fmt.Errorf("%s: %w", wanted.flag, err))
		}
		earlierFlags[wanted.address] = wanted.flag
	}
	return errors.Join(errs...)
}

// checkPeers finds settings with which a node starts, but waits for the others without end.
func (c *Config) checkPeers() error {
	var errs []error
	apiAddr, raftAddr := cmp.Or(c.Advertise, c.Listen), cmp.Or(c.AdvertiseRaft, c.Raft)
	for _, address := range slices.Concat(c.Join, []string{c.Advertise, c.AdvertiseRaft}) {
		if address == "" {
			continue
		}
		_, port, _ := net.SplitHostPort(address)
		if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 {
			errs = append(errs, fmt.Errorf("the port of %s is not a number from 1 to 65535", address))
		}
	}
	if slices.Contains(c.Join, raftAddr) {
		errs = append(errs, fmt.Errorf("--join has the --raft address %s, but needs the --listen addresses of the nodes", raftAddr))
	}
	nodes := append(slices.Clone(c.Join), apiAddr)
	slices.Sort(nodes)
	nodes = slices.Compact(nodes) // Join can include this node
	if len(nodes) < c.BootstrapExpect {
		errs = append(errs, fmt.Errorf("--bootstrap-expect is %d, but this node and --join are only %d", c.BootstrapExpect, len(nodes)))
	}
	joinsOtherMachines := len(c.Join) > 0 && !slices.ContainsFunc(c.Join, isLoopbackAddress)
	if joinsOtherMachines && (isLoopbackAddress(apiAddr) || isLoopbackAddress(raftAddr)) {
		errs = append(errs, fmt.Errorf("the machines of --join cannot reach a loopback address, and this node has %s and %s: set --listen and --raft", apiAddr, raftAddr))
	}
	return errors.Join(errs...)
}

func isLoopbackAddress(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
