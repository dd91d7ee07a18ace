// Package ports reserves TCP ports for nodes on this machine that must know each other's addresses
// before they listen.
package ports

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"farm/internal/base/disk"
)

// Random ports are in [Low, High). The system takes the ports of outgoing connections from a higher
// range, so a node's ports stay free even while the node does not run.
const (
	Low  = 10_000
	High = 32_000
)

// maxTries is the number of ports in use after which ReserveAny gives up.
const maxTries = 100

// A Claim keeps the other claims of the same user away from its ports, in all processes, also while
// nothing listens on them. The zero value has no ports. A Claim is not safe for concurrent use.
type Claim struct{ locks []*os.File }

// Reserve adds the ports of all addresses to the claim. If one is in use, it adds none and returns
// that address. If reservations cannot be stored, it only checks that nothing listens.
func (c *Claim) Reserve(addrs ...string) (taken string) {
	var added Claim
	for _, addr := range addrs {
		if errors.Is(added.lock(addr), disk.ErrLocked) || !IsFree(addr) {
			added.Release()
			return addr
		}
	}
	c.locks = append(c.locks, added.locks...)
	return ""
}

// ReserveAny adds n random ports to the claim, and returns their addresses on 127.0.0.1.
func (c *Claim) ReserveAny(n int) (addrs []string, err error) {
	for tries := 0; len(addrs) < n; {
		addr := fmt.Sprint("127.0.0.1:", Low+rand.N(High-Low))
		if taken := c.Reserve(addr); taken == "" {
			addrs = append(addrs, addr)
			continue
		}
		tries++
		if tries == maxTries {
			return nil, fmt.Errorf("there is no free port between %d and %d", Low, High)
		}
	}
	return addrs, nil
}

// Release gives up all ports of the claim. So does the end of the process.
func (c *Claim) Release() {
	for _, f := range c.locks {
		_ = disk.ReleaseLock(f) // the file is empty
	}
	c.locks = nil
}

// lock locks the file that stands for the port of an address. Processes with different values of
// TMPDIR share their ports, so the file does not depend on that variable.
func (c *Claim) lock(addr string) error {
	_, port, _ := net.SplitHostPort(addr)
	dir := filepath.Join("/tmp", fmt.Sprint("farm-ports-", os.Getuid()))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(dir, port), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	c.locks = append(c.locks, f)
	return disk.TryLock(f, disk.ExclusiveLock)
}

// IsFree reports whether nothing listens on an address.
func IsFree(addr string) bool {
	// A child that is forked now would keep the listener open until its exec, and the node could
	// not bind the port. On macOS, Listen takes this lock itself.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return false
	}
	l.Close()
	return true
}
