package slurm

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// releaseTimeout is the time that salloc has to give its allocation back.
	releaseTimeout = 15 * time.Second
	// lastReleaseTime is the time for which a command that wants to end still repeats a release.
	lastReleaseTime = time.Minute
	// The pause before another try doubles between these times.
	firstReleasePause   = 2 * time.Second
	longestReleasePause = 30 * time.Second
)

// Release ends the allocation, whether it is pending or running. If Slurm does not confirm that,
// Release calls warn, and tries again until some time after the end of ctx. It fails if Slurm may
// still have the job.
func (a *Allocation) Release(ctx context.Context, warn func(error)) error {
	a.endSalloc()
	if a.id == "" { // Slurm has never queued the job
		return nil
	}
	// salloc also succeeds if the controller has not answered, so its exit code proves nothing.
	return repeatRelease(ctx, a.id, func() error { return ensureEnd(a.id) }, warn)
}

// endSalloc makes salloc give the allocation back, and waits for its end.
func (a *Allocation) endSalloc() {
	_ = a.input.Close() // ends the script that keeps a granted allocation alive
	if a.Node() == "" { // a pending salloc does not read its input
		_ = a.salloc.Process.Signal(syscall.SIGTERM) // it may have ended
	}
	late := time.AfterFunc(releaseTimeout, func() { _ = a.salloc.Cancel() })
	<-a.exited
	late.Stop()
	if a.guard.Process != nil {
		_ = a.guard.Process.Kill()
		_ = a.guard.Wait() // it was killed
	}
}

// repeatRelease calls release until it succeeds. ctx and warn are as for Release.
func repeatRelease(ctx context.Context, id string, release func() error, warn func(error)) error {
	err := release()
	if err == nil {
		return nil
	}
	warn(fmt.Errorf("allocation %s may still exist, so farm repeats its release: %w", id, err))
	cancelled := ctx.Done()
	var giveUp time.Time // zero until ctx has ended
	for pause := firstReleasePause; err != nil; pause = min(2*pause, longestReleasePause) {
		if !giveUp.IsZero() && !time.Now().Before(giveUp) {
			return fmt.Errorf(`allocation %s may still exist, and "scancel %[1]s" ends it: %w`, id, err)
		}
		select {
		case <-cancelled:
			cancelled = nil // this case must not fire again
			giveUp = time.Now().Add(lastReleaseTime)
			pause = firstReleasePause
		case <-time.After(pause):
		}
		err = release()
	}
	return nil
}

// ensureEnd cancels a job if Slurm still has it, and fails unless the job has ended afterwards.
func ensureEnd(id string) error {
	if live, err := isLive(id); err != nil || !live {
		return err
	}
	if err := Cancel(id); err != nil {
		return err
	}
	if live, err := isLive(id); err != nil || !live {
		return err
	}
	return fmt.Errorf("squeue still lists job %s", id)
}

// isLive reports whether a job of the user holds resources or waits for them. With --jobs, squeue
// would fail in the same way for a job that it has forgotten and for a controller that is away.
func isLive(id string) (bool, error) {
	out, err := runSlurm(context.Background(), "squeue", "--noheader", "--all", "--user="+strconv.Itoa(os.Getuid()),
		"--states=pending,configuring,running,suspended,stopped", "--format=%A")
	return slices.Contains(strings.Fields(out), id), err
}
