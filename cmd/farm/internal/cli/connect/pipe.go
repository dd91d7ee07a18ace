package connect

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/base/disk"
	"farm/internal/base/disk/datafolder"
	"farm/internal/credential"
	"farm/localfarm"
)

// In a pipe of the shell, each command prints the ID of its job for the next one:
//
//	farm run --detach … | farm run --from - …
//
// If the first command has started a local farm, that farm would stop between the two and interrupt
// the running inputs. So the second command locks its standard input, which shows the first one
// that a stage follows. The first one then closes its standard output, and keeps the farm until the
// second one has had the time to claim it. If the second one is late, it starts the farm again.

const (
	// claimTime is the time that the next command of a pipe has to claim the local farm.
	claimTime = 300 * time.Millisecond
	// interruptTime is the time that the commands of a pipe have after Ctrl-C to cancel their jobs,
	// before the local farm stops.
	interruptTime = 5 * time.Second
)

// pipeOf returns a standard stream if it is a pipe, and otherwise nil.
func pipeOf(stream any) *os.File {
	if f, ok := stream.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
			return f
		}
	}
	return nil
}

// IsPipe reports whether a standard stream is a pipe.
func IsPipe(stream any) bool { return pipeOf(stream) != nil }

// FollowPipe calls read, which reads standard input to its end. It then keeps the local farm of the
// command before this one running until release is called.
func (c *Connector) FollowPipe(ctx context.Context, addr string, read func() error) (release func(), err error) {
	if in := pipeOf(c.io.In); in != nil {
		// If the lock fails, the farm just stops and starts again.
		_ = disk.TryLock(in, disk.ExclusiveLock)
	}
	if err := read(); err != nil {
		return func() {}, err
	}
	if isRemote := credential.OrLogin(addr) != ""; isRemote {
		return func() {}, nil
	}
	dir, _ := datafolder.FindLocal()
	attached, err := localfarm.Attach(ctx, dir)
	if err != nil {
		return func() {}, nil //nolint:nilerr // Connect starts the farm, or reports the error
	}
	c.followsInPipe = true
	return attached.Release, nil
}

// IsFollowed reports whether the next command of a pipe waits for the ID of this command's job.
func (c *Connector) IsFollowed() bool {
	out := pipeOf(c.io.OutFile())
	return out != nil && disk.IsLocked(out)
}

// IsReadBy reports whether standard output is a pipe into a command with the given argument. A shell
// starts the commands of a pipe one after the other, so IsReadBy waits a moment for that command. It
// needs /proc.
func (c *Connector) IsReadBy(ctx context.Context, argument string) bool {
	const startTime, pollInterval = time.Second, 10 * time.Millisecond
	out := pipeOf(c.io.OutFile())
	if out == nil {
		return false
	}
	pipe, _ := out.Stat() // pipeOf has succeeded with it
	isReader := func(process string) bool {
		in, err := os.Stat(process + "/fd/0")
		if err != nil || !os.SameFile(in, pipe) {
			return false
		}
		args, _ := os.ReadFile(process + "/cmdline") // a process that has ended has none
		return slices.Contains(strings.Split(string(args), "\x00"), argument)
	}
	for end := time.Now().Add(startTime); time.Now().Before(end) && ctx.Err() == nil && !c.IsUnread(); time.Sleep(pollInterval) {
		processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
		if slices.ContainsFunc(processes, isReader) {
			return true
		}
	}
	return false
}

// IsUnread reports whether standard output is a pipe whose reader has ended.
func (c *Connector) IsUnread() bool {
	out := pipeOf(c.io.OutFile())
	if out == nil {
		return false
	}
	// A poll with the timeout 0 returns at once.
	state := []unix.PollFd{{Fd: int32(out.Fd()), Events: unix.POLLOUT}}
	_, err := unix.Poll(state, 0)
	return err == nil && state[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
}

// PassOn closes standard output, and gives the next command of the pipe the time to claim the
// temporary farm. The caller has checked IsFollowed.
func (c *Connector) PassOn(ctx context.Context, conn *Connection) {
	if !conn.temporary {
		return
	}
	c.hasPassedOn = true
	_ = pipeOf(c.io.OutFile()).Close() // the next command reports a missing ID
	select {
	case <-time.After(claimTime):
	case <-ctx.Done():
	}
}

// awaitOtherCommands waits until no other command uses a farm that this one has started, or until
// ctx ends.
func (c *Connector) awaitOtherCommands(ctx context.Context, cluster *localfarm.Cluster) {
	err := cluster.WaitUnused(ctx)
	if err != nil && ctx.Err() == nil {
		c.io.Message("%v", err)
	}
	if err != nil && c.hasPassedOn { // Ctrl-C has reached the later commands too
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), interruptTime)
		defer cancel()
		_ = cluster.WaitUnused(ctx) // the farm stops in any case
	}
}
