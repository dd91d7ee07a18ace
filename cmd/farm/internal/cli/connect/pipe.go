package connect

import (
	"context"
	"os"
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

// FollowPipe calls read, which reads standard input to its end. It then keeps the local farm of the
// command before this one running until release is called.
func (f *Connector) FollowPipe(ctx context.Context, addr string, read func() error) (release func(), err error) {
	if in := pipeOf(f.io.In); in != nil {
		// If the lock fails, the farm just stops and starts again.
		_ = disk.TryLock(in, disk.ExclusiveLock)
	}
	if err := read(); err != nil || credential.OrLogin(addr) != "" {
		return func() {}, err
	}
	dir, _ := datafolder.FindLocal()
	attached, err := localfarm.Attach(ctx, dir)
	if err != nil {
		return func() {}, nil //nolint:nilerr // Connect starts the farm, or reports the error
	}
	f.follows = true
	return attached.Release, nil
}

// IsFollowed reports whether the next command of a pipe waits for the ID of this command's job.
func (f *Connector) IsFollowed() bool {
	out := pipeOf(f.io.OutFile())
	return out != nil && disk.IsLocked(out)
}

// IsUnread reports whether standard output is a pipe whose reader has ended.
func (f *Connector) IsUnread() bool {
	out := pipeOf(f.io.OutFile())
	if out == nil {
		return false
	}
	state := []unix.PollFd{{Fd: int32(out.Fd()), Events: unix.POLLOUT}}
	_, err := unix.Poll(state, 0)
	return err == nil && state[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
}

// PassOn ends the standard output of a command that IsFollowed, and lets the next command take over
// its local farm.
func (f *Connector) PassOn(ctx context.Context, conn *Connection) {
	if !conn.temporary {
		return
	}
	f.hasPassedOn = true
	_ = pipeOf(f.io.OutFile()).Close() // the next command reports a missing ID
	select {
	case <-time.After(claimTime):
	case <-ctx.Done():
	}
}

// awaitUsers waits until no other command uses a farm that this one has started, or until ctx ends.
func (f *Connector) awaitUsers(ctx context.Context, c *localfarm.Cluster) {
	err := c.WaitUnused(ctx)
	if err != nil && ctx.Err() == nil {
		f.io.Message("%v", err)
	}
	if err != nil && f.hasPassedOn { // Ctrl-C has reached the later commands too
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), interruptTime)
		defer cancel()
		_ = c.WaitUnused(ctx) // the farm stops in any case
	}
}
