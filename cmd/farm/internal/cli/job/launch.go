package job

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/datafile"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/tables/records"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// launch starts the job that o.Map describes. Unless o.detach is set, it also writes the results
// and waits for the end. src is the cell of the job, or has only the name of its work. The caller
// has checked it.
func (a *actions) launch(ctx context.Context, o *jobOptions, src work.Source) error {
	// AfterCheck tells package tasks not to check the code and the inputs a second time.
	ctx = records.WithSignature(taskopts.AfterCheck(ctx), o.signature)
	return untilHangup(ctx, func(ctx context.Context) error { return a.runJob(ctx, o, src) })
}

// runJob carries out a job from top to bottom: it opens the inputs and the output, connects,
// checks, starts any remote workers, submits the inputs, and reports the outcome.
func (a *actions) runJob(ctx context.Context, o *jobOptions, src work.Source) (err error) {
	reading, stop := context.WithCancel(ctx)
	defer stop()
	o.stopReading = stop
	in, err := o.openInputs(reading)
	if err != nil {
		return err
	}
	defer o.rows.close()
	if err := o.addFiles(in); err != nil {
		return err
	}
	results := a.noResults(o.outOptions)
	if o.printsResults() {
		if results, err = a.openResults(o.outOptions, in.Total); err != nil {
			return err
		}
	}
	defer results.discard()
	ctx = o.withOwnFiles(ctx, results.file)

	conn, err := a.connectFor(ctx, o)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer func() { a.leaveEarlierJobs(ctx, conn, o, err) }()
	// The next command of the pipe has ended, for example because of a misspelt flag. The user will
	// repeat the pipe, so a job from this run would compute all inputs a second time.
	if o.detach && a.farm.IsUnread() {
		return usage.Errorf("%s: the next command of the pipe has ended, so this one submits no job", o.verb)
	}
	if err := a.checkAtFarm(ctx, conn, o, src, &in); err != nil {
		return err
	}
	a.tellOfIdleSpeculation(&o.Map)
	if len(o.hosts) > 0 {
		fleet, err := a.startHosts(ctx, conn, o)
		if err != nil {
			return err
		}
		defer fleet.Close()
	}
	if o.folder != nil {
		if o.Program, err = o.folder.Build(ctx, a.io, conn); err != nil {
			return err
		}
	}
	if in.Lines, err = a.joinRunning(ctx, conn, o, in.Lines); err != nil {
		return err
	}
	if err := o.labelAllocations(ctx, conn); err != nil {
		return err
	}
	run, err := o.prepare(ctx, conn, a.checkVariables(conn, o, a.tellOfSharing(o, in.Lines)), in.Total)
	if err != nil {
		return err
	}
	if o.slurm.Used {
		if ctx, err = a.startAllocations(ctx, conn, o, run.ID, in.Total); err != nil {
			return err
		}
		defer a.fleet.Close()
		defer a.watchSharedWorkers(ctx, conn, o, sharingPause)()
	} else if err := work.CheckLocalFarm(ctx, conn, o.kind()); err != nil {
		return err
	}

	a.raiseKeptRetries(ctx, conn, o)
	a.adviseBefore(ctx, conn, o, in.Total)
	if o.detach {
		err = a.submitMap(ctx, conn, src, run, in.Total, o)
	} else {
		err = a.completeMap(ctx, conn, src, run, results, in.Total, o)
	}
	a.adviseAfter(ctx, conn, o, run, results)
	if !o.detach && !errors.Is(err, tasks.ErrUnavailable) {
		a.tellStored(ctx, conn, run.ID)
	}
	if o.isFollowed {
		a.farm.PassOn(ctx, conn) // the next command of the pipe takes over a local farm
	}
	return results.endError(run.ID, err)
}

// prepare returns the map, and compares its inputs with an existing job if possible.
func (o *jobOptions) prepare(ctx context.Context, conn *connect.Connection, inputs iter.Seq2[json.RawMessage, error], total int64) (*tasks.MapRun, error) {
	spec := o.Map
	spec.ID = cmp.Or(o.ID, o.newID)
	run := conn.Map(spec, inputs)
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
func (a *actions) connectFor(ctx context.Context, o *jobOptions) (*connect.Connection, error) {
	// The user gets no notice that the jobs in Subjects are held.
	a.farm.Subjects = append(a.farm.Subjects, o.earlierJobs()...)
	if !o.hasFleet() { // with a fleet, -j also counts the slots of the remote workers
		a.farm.LeastSlots = o.Concurrency
	}
	a.farm.AsksForResources = o.asksForResources()
	a.farm.NoSandbox = o.noSandbox && !o.slurm.Used
	conn, err := a.farm.Connect(ctx, o.addr)
	if err != nil {
		return nil, err
	}
	if o.noSandbox && !o.hasFleet() && !conn.StartedFarm() {
		conn.Close()
		return nil, usage.Errorf(`%s: --no-sandbox applies to the workers that this command starts, but the farm runs already; give the flag to "farm dev" or "farm worker"`, o.verb)
	}
	return conn, nil
}

// checkAtFarm makes the checks that need the namespaces or the earlier jobs of a job. It counts the
// inputs that come from the farm.
func (a *actions) checkAtFarm(ctx context.Context, conn *connect.Connection, o *jobOptions, src work.Source, in *datafile.Inputs) (err error) {
	if src.ImportsNamespaces() {
		err = work.TaskEnd(a.io, src, nil, src.CheckIn(ctx, conn, ""), "")
	}
	if err == nil {
		err = a.checkStage(ctx, conn, o, in)
	}
	if err == nil && o.check != nil {
		err = o.check(ctx, conn)
	}
	return err
}
