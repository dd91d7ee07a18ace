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

// checkListeners listens at all addresses at the same time. While the node runs, it is no mistake
// that they are in use.
func (c *Config) checkListeners() error {
	running := folder.Locked(c.Data)
	flagOf := map[string]string{}
	var errs []error
	for _, a := range []struct{ flag, address string }{{"--listen", c.Listen}, {"--raft", c.Raft}, {"--http", c.HTTP.Address}} {
		if a.flag == "--http" && (a.address == "" || c.HTTP.Optional) {
			continue
		}
		switch l, err := net.Listen("tcp", a.address); {
		case err == nil:
			defer l.Close()
		case flagOf[a.address] != "":
			errs = append(errs, fmt.Errorf("%s and %s are both %s", flagOf[a.address], a.flag, a.address))
		case !running || !errors.Is(err, syscall.EADDRINUSE):
			errs = append(errs, fmt.Errorf("%s: %w", a.flag, err))
		}
		flagOf[a.address] = a.flag
	}
	return errors.Join(errs...)
}

// checkPeers finds settings with which a node starts, but waits for the others without end.
func (c *Config) checkPeers() error {
	var errs []error
	api, raft := cmp.Or(c.Advertise, c.Listen), cmp.Or(c.AdvertiseRaft, c.Raft)
	for _, a := range slices.Concat(c.Join, []string{c.Advertise, c.AdvertiseRaft}) {
		_, port, _ := net.SplitHostPort(a)
		if n, err := strconv.ParseUint(port, 10, 16); a != "" && (err != nil || n == 0) {
			errs = append(errs, fmt.Errorf("the port of %s is not a number from 1 to 65535", a))
		}
	}
	if slices.Contains(c.Join, raft) {
		errs = append(errs, fmt.Errorf("--join has the --raft address %s, but needs the --listen addresses of the nodes", raft))
	}
	if nodes := slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.Join, []string{api})))); len(nodes) < c.BootstrapExpect {
		errs = append(errs, fmt.Errorf("--bootstrap-expect is %d, but this node and --join are only %d", c.BootstrapExpect, len(nodes)))
	}
	if len(c.Join) > 0 && !slices.ContainsFunc(c.Join, namesLoopback) && (namesLoopback(api) || namesLoopback(raft)) {
		errs = append(errs, fmt.Errorf("the machines of --join cannot reach a loopback address, and this node has %s and %s: set --listen and --raft", api, raft))
	}
	return errors.Join(errs...)
}

func namesLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
