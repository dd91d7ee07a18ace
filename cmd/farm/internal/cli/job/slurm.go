package job

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/remote"
	"farm/cmd/farm/internal/remote/slurm"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/work/kinds"
	"farm/tasks"
)

// With --slurm, a job runs only on workers that its command starts in allocations of Slurm. Labels
// keep the job and these workers together. The label remote.OptionsLabel has a hash of the Slurm
// options, to which labelAllocations adds a hash for the job. A shared worker, such as one of "farm
// worker --slurm", has only the hash of the options. It can run the inputs too, but lacks the
// user's environment, so the command warns of it.

// jobIdleExit is the time without a task after which a job gives an allocation back.
const jobIdleExit = "1m"

// sharedWorkersInterval is the time between two searches for shared workers. An idle shared worker
// stays for five minutes by default.
const sharedWorkersInterval = 30 * time.Second

// requireSlurmLabels checks the flags for Slurm, and lets a job with --slurm require the labels of
// its workers, so that the login machine runs no input.
func (o *jobOptions) requireSlurmLabels() error {
	if err := cmp.Or(o.slurm.Check(o.verb, o.hosts), o.checkOwnAllocation()); err != nil || !o.slurm.Used {
		return err
	}
	labels := o.slurm.Labels()
	maps.Copy(labels, o.Labels)
	hasFurtherLabels := !maps.Equal(labels, o.slurm.Labels())
	if hasFurtherLabels || len(o.Grants) > 0 {
		return usage.Errorf(`%s: the workers of --slurm have no grants and no further labels; "farm worker --slurm" can have both`, o.verb)
	}
	o.Labels = labels
	return nil
}

// checkOwnAllocation returns an error for flags that do not go with --own-allocation.
func (o *jobOptions) checkOwnAllocation() error {
	switch {
	case !o.ownAllocation:
		return nil
	case !o.slurm.Used:
		return usage.Errorf("%s: --own-allocation needs --slurm", o.verb)
	case o.Speculate != nil && *o.Speculate:
		return usage.Errorf("%s: --speculate needs idle workers, and --own-allocation keeps none; --timeout with --retries repeats a slow input", o.verb)
	}
	return nil
}

// useOwnAllocations prepares a job in which each attempt has an allocation to itself.
func (o *jobOptions) useOwnAllocations() {
	o.ownAllocation = true
	o.Labels[remote.OwnLabel] = remote.OwnValue
	if o.kind() != kinds.Command { // by default, one task would take ever more inputs
		o.Chunk = max(o.Chunk, 1)
	}
}

// warnOfSharedAllocation returns the inputs unchanged. With --slurm and --here, it warns once at
// the second input that the inputs of one allocation share its job ID, its cores and its signals.
func (a *actions) warnOfSharedAllocation(opts *jobOptions, inputs iter.Seq2[json.RawMessage, error]) iter.Seq2[json.RawMessage, error] {
	if !opts.slurm.Used || !opts.Here || opts.ownAllocation || inputs == nil {
		return inputs
	}
	tell := sync.OnceFunc(func() {
		a.io.Message("warning: the inputs in an allocation share its SLURM_JOB_ID, its cores and its signals; if a script, module or library " +
			"derives a path or a seed from that ID, or binds threads to cores, add --own-allocation")
	})
	return func(yield func(json.RawMessage, error) bool) {
		isFirst := true
		for input, err := range inputs {
			if !isFirst && err == nil {
				tell()
			}
			isFirst = false
			if !yield(input, err) {
				return
			}
		}
	}
}

// startAllocations lets Slurm start workers for a job, and waits until Slurm has accepted the
// options. total is the number of inputs, or 0 if that is not known. The returned context ends when
// no further worker will come. The caller must close a.fleet.
func (a *actions) startAllocations(ctx context.Context, conn *connect.Connection, opts *jobOptions, jobID string, total int64) (context.Context, error) {
	if text := opts.slurm.GPUWarning(opts.CPUs, opts.Resources["gpu"]); text != "" && opts.kind() == kinds.Command && !opts.ownAllocation {
		a.io.Message("warning: %s", text)
	}
	a.warnOfSharedWorkers(ctx, conn, opts)
	cfg := a.fleetConfig(opts, kinds.FormatLabels(opts.Labels)...)
	cfg.Flags = append(cfg.Flags, "--idle-exit="+jobIdleExit)
	cfg.Slurm = opts.slurm.Config(opts.Labels)
	cfg.Slurm.Job, cfg.Slurm.Inputs = jobID, total
	cfg.Slurm.OneAttempt = opts.ownAllocation
	cfg.Slurm.OnlyCommands = opts.kind() == kinds.Command
	fleet, err := remote.Start(ctx, conn.Client, cfg)
	if err != nil {
		return nil, err
	}
	if err := fleet.AwaitAccepted(ctx); err != nil {
		fleet.Close()
		return nil, err
	}
	a.fleet = fleet
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		<-fleet.Ended()
		// A finished job needs no workers, so let the command write the rest of its results.
		if j, err := conn.JobHandle(jobID).Get(ctx); err == nil && !j.Finished.IsZero() {
			<-ctx.Done()
		}
		cancel(fleet.Err())
	}()
	return ctx, nil
}

// labelAllocations adds a hash of the job's ID, or a random hash without --id, to the label of its
// allocations. A continued job keeps the label that it has.
func (o *jobOptions) labelAllocations(ctx context.Context, conn *connect.Connection) error {
	if !o.slurm.Used {
		return nil
	}
	jobHash := sha256.Sum256([]byte(cmp.Or(o.ID, rand.Text())))
	o.Labels[remote.OptionsLabel] = kinds.AllocationOfJob(o.Labels[remote.OptionsLabel], hex.EncodeToString(jobHash[:8]))
	if o.ownAllocation {
		o.useOwnAllocations()
	}
	if o.ID == "" {
		return nil
	}
	status, err := conn.Status(ctx)
	if err != nil {
		return err
	}
	return o.continueInSlurm(ctx, conn, status)
}

// continueInSlurm takes the labels of the allocations from an existing job. It refuses a job that
// began without --slurm, if the nodes of the farm would run its inputs.
func (o *jobOptions) continueInSlurm(ctx context.Context, conn *connect.Connection, status *tasks.Status) error {
	firstTask, _ := conn.MapOptions(ctx, o.ID) // the job need not exist
	if firstTask == nil {
		return nil
	}
	if firstTask.Labels[remote.OwnLabel] == remote.OwnValue {
		o.useOwnAllocations()
	} else if o.ownAllocation {
		return usage.Errorf("%s: job %s began without --own-allocation, and would keep its results from shared workers: "+
			"use another --id, with which the work would run twice", o.verb, o.ID)
	}
	if hash, ok := firstTask.Labels[remote.OptionsLabel]; ok {
		o.Labels[remote.OptionsLabel] = hash
	}
	if firstTask.Labels[remote.ViaLabel] == remote.ViaSlurm {
		return nil
	}
	isOfNode := func(w tasks.WorkerStatus) bool {
		return slices.ContainsFunc(status.Nodes, func(n tasks.NodeStatus) bool { return n.ID == w.Node })
	}
	if slices.ContainsFunc(status.Workers, isOfNode) {
		return usage.Errorf(`%s: job %s began without --slurm, so its inputs would also run on the nodes of the farm: `+
			`start "farm dev --no-work" first, or use another --id, with which the work would run twice`, o.verb, o.ID)
	}
	return nil
}

// watchSharedWorkers calls warnOfSharedWorkers after each pause, and once more in stop. Such
// workers start only when inputs wait, and can end long before the job.
func (a *actions) watchSharedWorkers(ctx context.Context, conn *connect.Connection, opts *jobOptions, pause time.Duration) (stop func()) {
	stopped := make(chan struct{})
	var watch sync.WaitGroup
	watch.Go(func() {
		for isLast := false; !isLast; {
			select {
			case <-stopped:
				isLast = true
			case <-time.After(pause):
			}
			a.warnOfSharedWorkers(ctx, conn, opts)
		}
	})
	return func() {
		close(stopped)
		watch.Wait()
	}
}

// warnOfSharedWorkers warns once if workers that the command has not started can run the commands
// of its job.
func (a *actions) warnOfSharedWorkers(ctx context.Context, conn *connect.Connection, opts *jobOptions) {
	hash, namesJob := kinds.SharedAllocation(remote.OptionsLabel, opts.Labels[remote.OptionsLabel])
	// If the label names no job, the command cannot tell its own workers from others.
	mayBeOwn := !namesJob && a.fleet != nil
	if opts.kind() != kinds.Command || opts.warnedOfSharedWorkers || mayBeOwn || opts.ownAllocation {
		return
	}
	status, err := conn.PeekStatus(ctx, false)
	if err != nil {
		return
	}
	if i := slices.IndexFunc(status.Workers, func(w tasks.WorkerStatus) bool { return w.Labels[remote.OptionsLabel] == hash }); i >= 0 {
		opts.warnedOfSharedWorkers = true
		a.io.Message("warning: worker %s has the same options for Slurm, so it can run inputs too, but without your environment; "+
			"to keep a new job from it, add an option such as --job-name=NAME to --slurm", status.Workers[i].ID)
	}
}

// tellOfBatchEnvironment says how the retried inputs of a job with --here get the same environment
// as its other inputs.
func (a *actions) tellOfBatchEnvironment(ctx context.Context, conn *connect.Connection, id string) {
	firstTask, _ := conn.MapOptions(ctx, id) // the retry has succeeded, so an error only drops this advice
	if firstTask == nil {
		return
	}
	if firstTask.Labels[remote.OwnLabel] == remote.OwnValue {
		a.io.Message(`job %s began with --own-allocation, so repeat its command with "--id %[1]s"`, id)
	} else if _, namesJob := kinds.SharedAllocation(remote.OptionsLabel, firstTask.Labels[remote.OptionsLabel]); namesJob {
		a.io.Message(`job %s began with --slurm, so repeat its command with "--id %[1]s"; "farm worker --slurm" would run its inputs without your environment`, id)
	}
}

// explainSlurmWait rewrites why a job waits if it lacks a worker: Slurm has not granted an
// allocation yet, which is normal. reason is the explanation of Slurm, and can be empty.
func explainSlurmWait(w *tasks.JobWait, reason string) {
	if !slurm.LacksWorker(w.Cause) {
		return
	}
	w.Cause, w.Stuck = "Slurm", false
	if reason != "" {
		w.Cause += ": " + reason
	}
}
