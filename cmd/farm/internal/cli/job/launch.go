package job

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"
	"sync"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/datafile"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/memory/gcpace"
	"farm/internal/tables/records"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// launch starts the job that opts.Map describes. Unless opts.detach is set, it also writes the
// results and waits for the end. src is the job's cell, which the caller has checked. For work
// without a cell, src has only a name for messages.
func (a *actions) launch(ctx context.Context, opts *jobOptions, src work.Source) error {
	allowGarbage()
	opts.columns = records.SchemasOf(opts.signature)
	// AfterCheck tells package tasks not to check the code and the inputs a second time.
	ctx = records.WithSignature(taskopts.AfterCheck(ctx), opts.signature)
	return untilHangup(ctx, func(ctx context.Context) error { return a.runJob(ctx, opts, src) })
}

// runJob carries out a job from top to bottom: it opens the inputs and the output, connects,
// checks, starts any remote workers, submits the inputs, and reports the outcome.
func (a *actions) runJob(ctx context.Context, opts *jobOptions, src work.Source) (err error) {
	readCtx, stopReading := context.WithCancel(ctx)
	defer stopReading()
	opts.stopReading = stopReading
	inputs, err := opts.openInputs(readCtx)
	if err != nil {
		return err
	}
	defer opts.rows.close()
	if err := opts.addFiles(inputs); err != nil {
		return err
	}
	results := a.noResults(opts.outOptions)
	if opts.printsResults() {
		if results, err = a.openResults(opts.outOptions, inputs.Total); err != nil {
			return err
		}
	}
	defer results.discard()
	ctx = opts.withClientFiles(ctx, results.file)

	conn, err := a.connectFor(ctx, opts)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer func() { a.leaveEarlierJobs(ctx, conn, opts, err) }()
	// The next command of the pipe has ended, for example because of a misspelt flag. The user will
	// repeat the pipe, so a job from this run would compute all inputs a second time.
	if opts.detach && a.farm.IsUnread() {
		return usage.Errorf("%s: the next command of the pipe has ended, so this one submits no job", opts.verb)
	}
	if err := a.checkAtFarm(ctx, conn, opts, src, &inputs); err != nil {
		return err
	}
	a.tellIfNoSpeculation(&opts.Map)

	// Start the workers of --ssh first, because a program is built for the existing workers.
	if len(opts.hosts) > 0 {
		fleet, err := a.startHosts(ctx, conn, opts)
		if err != nil {
			return err
		}
		defer fleet.Close()
	}
	if opts.folder != nil {
		if opts.Program, err = opts.folder.Build(ctx, a.io, conn); err != nil {
			return err
		}
	}
	if inputs.Lines, err = a.adoptUnfinishedJob(ctx, conn, opts, inputs.Lines); err != nil {
		return err
	}
	if err := opts.labelAllocations(ctx, conn); err != nil {
		return err
	}
	// These two wrappers give their warnings while the map reads its inputs.
	lines := a.warnOfSharedAllocation(opts, inputs.Lines)
	lines = a.checkVariables(conn, opts, lines)
	run, err := opts.newMapRun(ctx, conn, lines, inputs.Total)
	if err != nil {
		return err
	}
	if opts.slurm.Used {
		fleetCtx, err := a.startAllocations(ctx, conn, opts, run.ID, inputs.Total)
		if err != nil {
			return err
		}
		ctx = fleetCtx // only now, because leaveEarlierJobs needs a context after a failure too
		defer a.fleet.Close()
		stopWatching := a.watchSharedWorkers(ctx, conn, opts, sharedWorkersInterval)
		defer stopWatching()
	} else if err := work.CheckLocalFarm(ctx, conn, opts.kind()); err != nil {
		return err
	}

	a.raiseKeptRetries(ctx, conn, opts)
	a.adviseBefore(ctx, conn, opts, inputs.Total)
	if opts.detach {
		err = a.submitMap(ctx, conn, src, run, inputs.Total, opts)
	} else {
		err = a.runMapToEnd(ctx, conn, src, run, results, inputs.Total, opts)
	}
	a.adviseAfter(ctx, conn, opts, run, results)
	if !opts.detach && !errors.Is(err, tasks.ErrUnavailable) {
		a.tellStored(ctx, conn, run.ID)
	}
	if opts.isFollowed {
		a.farm.PassOn(ctx, conn) // the next command of the pipe takes over a local farm
	}
	return results.endError(run.ID, err)
}

// newMapRun returns the handle with which package tasks runs the job. With --id, it first compares
// the inputs with those of the existing job, if they can be read twice.
func (o *jobOptions) newMapRun(ctx context.Context, conn *connect.Connection, inputs iter.Seq2[json.RawMessage, error], total int64) (*tasks.MapRun, error) {
	spec := o.Map
	spec.ID = cmp.Or(o.ID, o.newID)
	run := conn.Map(spec, inputs)
	run.CompareOnly(o.columnsInUse.compared())
	if o.ID == "" || total == 0 { // only inputs with a known number can be read again
		return run, nil
	}
	err := run.Check(ctx)
	if errors.Is(err, tasks.ErrConflict) && o.mayEditInputs() {
		err = fmt.Errorf(`%w. If the job itself has changed these files, a new one would change them again: "farm job retry %s" continues it with its stored `+
			`copies, and "farm job results --out-dir %s %[2]s" writes its files`, err, o.ID, o.outDir)
	}
	return run, err
}

// mayEditInputs reports whether the job writes its files into the folder of its input files.
func (o *jobOptions) mayEditInputs() bool {
	out, outErr := os.Stat(o.outDir)
	in, inErr := os.Stat(cmp.Or(o.InputDir, "."))
	return o.InputFiles != nil && outErr == nil && inErr == nil && os.SameFile(out, in)
}

// connectFor connects to the farm of a job.
func (a *actions) connectFor(ctx context.Context, opts *jobOptions) (*connect.Connection, error) {
	// A local farm pauses the jobs of earlier commands when it starts, and names them unless they
	// are in Subjects. checkStage lets these jobs continue.
	a.farm.Subjects = append(a.farm.Subjects, opts.earlierJobs()...)
	if !opts.hasFleet() { // with a fleet, -j also counts the slots of the remote workers
		a.farm.LeastSlots = opts.Concurrency
	}
	a.farm.AsksForResources = opts.asksForResources()
	a.farm.NoSandbox = opts.noSandbox && !opts.slurm.Used
	conn, err := a.farm.Connect(ctx, opts.addr)
	if err != nil {
		return nil, err
	}
	if opts.noSandbox && !opts.hasFleet() && !conn.StartedFarm() {
		conn.Close()
		return nil, usage.Errorf(`%s: --no-sandbox applies to the workers that this command starts, but the farm runs already; give the flag to "farm dev" or "farm worker"`, opts.verb)
	}
	return conn, nil
}

// checkAtFarm makes the checks that need the namespaces or the earlier jobs of a job. It counts the
// inputs that come from the farm.
func (a *actions) checkAtFarm(ctx context.Context, conn *connect.Connection, opts *jobOptions, src work.Source, in *datafile.Inputs) (err error) {
	if src.ImportsNamespaces() {
		err = work.ShowValueOrFailure(a.io, src, nil, src.CheckIn(ctx, conn, ""), "")
	}
	if err == nil {
		err = a.checkStage(ctx, conn, opts, in)
	}
	if err == nil && opts.connectedCheck != nil {
		err = opts.connectedCheck(ctx, conn)
	}
	return err
}

// allowGarbage lets the process collect less often, because the lists of each batch soon become garbage.
var allowGarbage = sync.OnceFunc(func() { gcpace.AdjustEachCycle(gcpace.ChildGarbage) })
