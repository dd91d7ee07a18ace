package runner

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/api"
	"farm/internal/sandbox"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/workdir"
)

func TestEndingsOfFaults(t *testing.T) {
	// Each letter is the ending of one attempt of the same task on one worker: DISTURBED, UNFIT,
	// FAILURE, or STOPPED.
	const passes, lasts, doubted, fails = "DDDDDD", "UUUUUU", "DDUDDU", "FFFFFF"
	ownLimit := &workdir.TaskError{Err: errors.New("too much")}
	for _, c := range []struct {
		err           error
		before, after string
	}{
		{ErrSignalled, passes, passes},
		{os.NewSyscallError("fork", syscall.EAGAIN), passes, doubted},
		{Passing(errors.New("no memory")), passes, doubted},
		{&workdir.DiskFullError{Err: syscall.ENOSPC, Crowded: true}, passes, doubted},
		{&workdir.DiskFullError{Err: syscall.ENOSPC}, lasts, lasts},
		{&workdir.DiskFullError{Err: ownLimit}, lasts, lasts},
		{fmt.Errorf("input files: %w", syscall.EROFS), lasts, lasts},
		{Lasting(errors.New("no grant")), lasts, lasts},
		{Unfit(&outcome.Failure{Kind: outcome.Exit, Message: "no program"}), lasts, lasts},
		{workdir.ErrVanished, doubted, doubted},
		{sandbox.ErrSupervisor, doubted, doubted},
		{ownLimit, fails, fails},
		{TaskError{outcome.Stopped()}, "SSSSSS", "SSSSSS"},
	} {
		synctest.Test(t, func(t *testing.T) {
			got := [2]string{endingsOf(t, c.err, false), endingsOf(t, c.err, true)}
			if want := [2]string{c.before, c.after}; got != want {
				t.Errorf("%v: %q, want %q", c.err, got, want)
			}
		})
	}
}

// endingsOf returns the first letters of the endings of six attempts, and checks their reports.
func endingsOf(t *testing.T, err error, ran bool) (letters string) {
	r := begin()
	r.base.Worker, r.Ran = "lab7", ran
	for range 6 {
		began := time.Now()
		c := r.ReportError(t.Context(), err, Blame(err)).Complete
		letters += c.Ending.String()[:1]
		disturbed, named := c.Ending == api.Ending_DISTURBED, strings.Contains(c.Cause, " on worker lab7")
		if named != (c.Ending == api.Ending_UNFIT) || disturbed != (c.Outcome.GetError() == nil) || disturbed != (time.Since(began) > 0) {
			t.Errorf("%v after %v", c, time.Since(began))
		}
	}
	return letters
}

func TestStoppingWorkerReturnsAfterAPassingFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, stop := beginInAgent(t)
		stop()
		synctest.Wait()
		for range maxDoubtfulFaults {
			for _, err := range []error{ErrSignalled, sandbox.ErrSupervisor} {
				if report := r.ReportError(t.Context(), err, nil); report.Complete != nil {
					t.Errorf("%v: %v", err, report.Complete)
				}
			}
		}
	})
}

func TestDoubtsAreLimited(t *testing.T) {
	var d doubtfulFaults
	for i := range 2 * maxRememberedTasks {
		d.add(fmt.Sprint(i))
	}
	if len(d.counts) != maxRememberedTasks {
		t.Errorf("%d tasks", len(d.counts))
	}
}
