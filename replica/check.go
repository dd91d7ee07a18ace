package replica

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"farm/replica/consensus"
	"farm/scheduler"
)

// Check returns the mistakes that would keep a node from starting or from finding its farm, as
// joined errors. open reports whether the node would accept everybody. Check writes nothing and
// calls no other node. The node may be running.
func Check(cfg Config) (open bool, err error) {
	if err := cfg.Validate(); err != nil {
		return false, err
	}
	secured, dataErr := cfg.checkData()
	return cfg.Token == nil && !secured, errors.Join(checkLimits(cfg.Data), dataErr, cfg.checkListeners(), cfg.checkPeers())
}

// checkData checks that the data folder fits the settings, and reports whether its farm is secured.
func (c *Config) checkData() (secured bool, err error) {
	if err := checkWritable(c.Data); err != nil {
		return false, fmt.Errorf("--data: %w", err)
	}
	me, idErr := readIdentity(c.Data)
	if errors.Is(idErr, fs.ErrNotExist) {
		idErr = nil
	} else if idErr == nil && c.ID != "" && c.ID != me.ID {
		idErr = fmt.Errorf("%w: %s is the folder of node %s, not %s", ErrNodeID, c.Data, me.ID, c.ID)
	}
	_, trust, keyErr := readKeys(c.Data)
	secured = keyErr == nil && trust.Stage != scheduler.StageOpen
	return secured, errors.Join(idErr, keyErr, consensus.CheckLogStore(filepath.Join(c.Data, "raft"), c.LogStore))
}

// checkWritable returns an error unless this user can write into the folder, or can create it.
func checkWritable(dir string) error {
	switch info, err := os.Stat(dir); {
	case errors.Is(err, fs.ErrNotExist) && filepath.Dir(dir) != dir:
		return checkWritable(filepath.Dir(dir))
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a folder", dir)
	}
	if err := unix.Access(dir, unix.W_OK|unix.X_OK); err != nil {
		return fmt.Errorf("cannot write into %s: %w", dir, err)
	}
	return nil
}

// folderLocked reports whether a process holds the lock of a data folder.
func folderLocked(dir string) bool {
	f, err := os.Open(filepath.Join(dir, "LOCK"))
	if err != nil {
		return false
	}
	defer f.Close()
	return syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) != nil
}

// checkListeners listens at all addresses at the same time. While the node runs, it is no mistake
// that they are in use.
func (c *Config) checkListeners() error {
	running := folderLocked(c.Data)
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
