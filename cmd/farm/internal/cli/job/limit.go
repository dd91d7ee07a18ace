package job

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/connect"
	"farm/internal/base/text/present"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// This file implements -j, the limit of the inputs that run at once. In Map.Concurrency, 0 means
// that the flag is not set, and "-j 0" becomes the negative tasks.NoLimit.

// limitFlag returns -j, which sets Map.Concurrency.
func limitFlag(to *int) cli.Flag {
	return &cli.GenericFlag{Name: "jobs", Aliases: []string{"j"},
		Usage: "run at most `N` inputs at once, on all workers together. A local farm that this command starts gets N slots if it has fewer CPUs. " +
			"0 means no limit (default: none, or that of the continued job)",
		Value: limitValue{to}}
}

// limitValue is the value of -j. Package cli copies the value of a flag to its aliases as text, so
// a cmdline.Setter would not do.
type limitValue struct{ concurrency *int }

func (v limitValue) Set(text string) error {
	n, err := strconv.ParseUint(text, 10, 32) // this refuses +2, -2 and 50%, which GNU parallel relates to the CPUs
	if err != nil || n > taskopts.MaxConcurrency {
		return fmt.Errorf("is not valid: use a number of inputs from 1 to %d, or 0 for no limit", taskopts.MaxConcurrency)
	}
	*v.concurrency = int(n)
	if n == 0 {
		*v.concurrency = tasks.NoLimit
	}
	return nil
}

func (v limitValue) String() string {
	if *v.concurrency == 0 {
		return ""
	}
	return strconv.Itoa(max(*v.concurrency, 0))
}

// tellFewerSlots warns if the workers have too few slots for -j. total is the number of inputs, or
// 0 if that is not known. It says nothing if workers of --slurm or --ssh are still to come.
func (a *actions) tellFewerSlots(ctx context.Context, conn *connect.Connection, opts *jobOptions, total int64) {
	if opts.Concurrency == 0 || opts.slurm.Used || len(a.expectedHosts()) > 0 {
		return
	}
	status, err := conn.Status(ctx)
	if err != nil { // the map itself reports a farm that does not answer
		return
	}
	slots := opts.slotsOf(status.Workers)
	reachesLimit := opts.Concurrency > 0 && slots >= opts.Concurrency
	runsAllInputs := total > 0 && int64(slots) >= total
	if slots > 0 && !reachesLimit && !runsAllInputs {
		a.io.Message(`-j %d: the workers for this job have only %d %s, and a slot runs one input at a time; --slots of "farm dev" or "farm worker" gives them more`,
			max(opts.Concurrency, 0), slots, present.Noun(slots, "slot"))
	}
}

// asksForResources reports whether only workers that offer resources can run the job.
func (o *jobOptions) asksForResources() bool {
	return o.CPUs > 0 || o.Memory > 0 || len(o.Resources) > 0
}

// slotsOf returns the slots of the workers that can run the job's kind of work.
func (o *jobOptions) slotsOf(workers []tasks.WorkerStatus) (slots int) {
	for _, w := range workers {
		runsKind := slices.Contains(w.Allows, string(o.kind()))
		switch o.kind() {
		case kinds.Cell:
			runsKind = len(w.Handlers) == 0 // a worker with handlers runs no cells
		case kinds.Handler:
			runsKind = slices.Contains(w.Handlers, o.Handler)
		}
		offersResources := w.Offers.CPUs > 0
		if runsKind && (offersResources || !o.asksForResources()) {
			slots += w.Slots
		}
	}
	return slots
}
