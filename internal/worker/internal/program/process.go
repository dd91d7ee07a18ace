package program

import (
	"errors"
	"fmt"
	"math/bits"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/base/memory/gcpace"
	"farm/internal/base/wire/frame"
	"farm/internal/program/protocol"
	"farm/internal/sandbox"
	"farm/internal/sandbox/confine"
	"farm/internal/sandbox/procfs"
	"farm/internal/work/round"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
	"farm/internal/worker/internal/workdir"
)

// subject names the user's code in errors, and is its os.Args[0].
const subject = "program"

// process is a running program with its folder. One goroutine at a time uses it; the others only
// interrupt its link and measure its child.
type process struct {
	key               processKey
	executable        *workdir.Cached
	folder            *workdir.Folder
	receiver          *receiver // nil unless it calls methods, and while a shared process waits
	namespaceOverhead int64     // extra memory for its namespace, in bytes
	peakOverhead      int64     // the largest namespace overhead that it could have used so far
	measuresMemory    bool      // it has announced a phase, and so measures its own memory
	sharing

	witness     *sandbox.Witness // detects signals to all processes; older than child
	child       *sandbox.Process
	link        *subprocess.Link
	area        []byte     // shared memory for large requests; nil unless it calls methods
	places      round.Pipe // remembers the group of a step, so that requests need not repeat it
	output      *subprocess.Output
	meter       *subprocess.Meter
	budgetEntry *agent.Entry // nil unless it calls methods

	ready               bool              // it has sent its first frame
	canYield            bool              // its runtime knows Request.YieldAfter
	canKeep             bool              // its runtime knows Method.Keep
	knowsDirectMessages bool              // its runtime knows Method.Further
	knowsArea           bool              // its runtime knows protocol.FrameRequestInArea
	isStateful          bool              // its fields have changes that it has not encoded
	death               *subprocess.Death // nil while it lives
	killedFromOutside   bool              // a signal that the worker has not sent has ended it
	memoryKillsAtStart  uint64            // result of confine.MemoryKills at its start
	cpu                 time.Duration     // its processor time up to which attempts have reported it
	folderUnchanged     bool              // it claims that its folder needs no preparation for a task without input files
	hasGoroutines       bool              // goroutines of its calls still run, according to its last response
	ignoresStops        bool              // its last response says that it ignores SIGHUP, SIGINT and SIGTERM
	hidesTemp           bool              // it claims that TMPDIR lacks files of earlier calls
	hasGrown            bool              // its calls have left it with much memory
	hasContext          bool              // it claims that its present call has a context
	requests            uint64            // the number of requests that it has got
	gather              frame.Gather      // for requests
	buf                 []byte            // for requests

	// The worker watches the folder whenever it does not use it itself, also between tasks.
	fileBytes        int64                 // as in Config
	isOneOfMany      bool                  // it calls methods, and can have no child that writes while it is idle
	stopWatch        func()                // nil while the folder is not watched
	deletedCheckedAt time.Time             // when watchFolder has last measured the deleted files
	folderError      atomic.Pointer[error] // the program has written too much, and was killed

	reads atomic.Uint64 // counts the beginning and the end of each wait for a frame of a call

	// The agent's lock guards these fields.
	isIdle           bool
	idleSince        time.Time
	workingCopy      attempts.WorkingCopyRef // of its last call in a store interval
	inDeploymentSlot bool                    // its last call had a slot of its deployment
	sample           sandbox.Usage           // the last result of Sample
	sampleCalm       procfs.Calm             // tells whether the last sample still holds
}

// startChild starts the child of a process that has its executable and its folder.
func (x *execution) startChild(p *process) (err error) {
	if p.witness, err = x.Witness(); err != nil {
		return err
	}
	home, err := x.attempt.MakeHome(x.ctx, x.cfg.Dir, p.folder)
	if err != nil {
		return err
	}
	pipes, err := subprocess.NewPipes(x.Stored.KeptOutput())
	if err != nil {
		return err
	}
	setting := protocol.Setting{
		Main: x.runsMain(), StackBytes: x.stackBytes(), Memory: x.memory,
		// These flags tell the program which parts of the protocol this worker knows.
		ReadsOptions: true, Lasting: true, EndsContexts: true, ReadsTemp: true,
		ExactReplies: true, ReadsWhole: true, Borrows: true, ReadsSignals: true, ReadsZones: true,
	}
	p.isOneOfMany = x.method != nil && x.cfg.Plain == nil
	files := []*os.File{pipes.Requests, pipes.Responses}
	if x.method != nil {
		var area *os.File
		area, p.area = newArea()
		if area != nil {
			defer area.Close()
			files = append(files, area)
		}
	}
	p.memoryKillsAtStart = confine.MemoryKills()
	p.child, err = sandbox.StartProgram(sandbox.Program{
		Path: p.executable.Path,
		Args: append([]string{subject}, x.attempt.Work.Argv...),
		Env: []string{protocol.Variable + "=" + setting.String(), "TZ=UTC", "TMPDIR=" + p.folder.Scratch(), "HOME=" + home,
			fmt.Sprint("GOMAXPROCS=", x.processors()), fmt.Sprint("GOMEMLIMIT=", gcpace.HeapGoal(x.memory+p.peakOverhead))},
		Folders: []string{p.folder.Path(), p.folder.Temp()},
		Grants:  x.grants,
		Stdout:  pipes.Stdout, Stderr: pipes.Stderr,
		Files:     files,
		FileBytes: x.cfg.FileBytes,
		OneOfMany: p.isOneOfMany,
		Plain:     x.cfg.Plain != nil,
		Limits:    x.sandboxLimits(p, p.peakOverhead),
	})
	if err := pipes.Started(err); err != nil {
		return err
	}
	p.link, p.output, p.meter = pipes.Link, pipes.Output, subprocess.NewMeter(p.child.Reader())
	p.fileBytes = x.cfg.FileBytes
	p.deletedCheckedAt = time.Now()
	return nil
}

// explainStartError returns the error of an attempt whose process cannot start.
func (x *execution) explainStartError(err error, p *process) error {
	startErr, ok := errors.AsType[*sandbox.StartError](err)
	if !ok {
		return err
	}
	failure := &outcome.Failure{Kind: outcome.Crash, Message: fmt.Sprintf("the program cannot start on linux/%s: %v", runtime.GOARCH, startErr.Err), Permanent: true}
	switch startErr.Err {
	case syscall.ENOEXEC, syscall.E2BIG, syscall.EINVAL: // the task has named this architecture, so no worker would do better
		return runner.TaskError{Failure: failure}
	case syscall.ENOENT:
		if _, err := os.Stat(p.executable.Path); err != nil { // a cleaner has emptied the cache
			return err
		}
		failure.Advice = "its loader is missing: install the C library there, or build the program without cgo"
		return runner.Unfit(failure)
	}
	return err
}

// maxStackBytes is the greatest stack that the Go runtime permits.
const maxStackBytes = 1 << 30

// stackBytes returns the limit of each goroutine's stack. Go doubles a full stack by copying it, so
// a stack with all its predecessors needs twice its size.
func (x *execution) stackBytes() int {
	half := uint64(min(max(x.memory/2, 1), maxStackBytes))
	// The shift gives the greatest power of two that does not exceed half.
	return max(1<<(bits.Len64(half)-1), x.cfg.Limits.StackBytes)
}

// watchFolder begins to limit the size of the program's folder. Further calls have no effect until
// unwatchFolder.
func (p *process) watchFolder() {
	if p.stopWatch != nil {
		return
	}
	exceeded := func(err error) {
		p.folderError.Store(&err)
		p.child.Kill()
	}
	if err := p.folder.CheckUse(p.child.HiddenBytes); err != nil {
		exceeded(err)
	}
	var calm procfs.Calm
	isCalm := func() bool { return p.isOneOfMany && calm.Lasts(p.meter.CPU()) }
	p.stopWatch = p.folder.WatchUnless(isCalm, p.child.HiddenBytes, exceeded)
	// Deleted files that the program keeps open can pile up unnoticed: a short watch ends before
	// its first measurement, and cleaning the folder does not free them.
	if time.Since(p.deletedCheckedAt) > time.Second {
		p.deletedCheckedAt = time.Now()
		if p.fileBytes > 0 && p.child.HiddenBytes() > p.fileBytes {
			exceeded(&workdir.TaskError{Err: fmt.Errorf("the program keeps more than %d MiB of deleted files open (--folder-size)", p.fileBytes>>20)})
		}
	}
}

// unwatchFolder ends the watch, and returns the folder for the worker's use.
func (p *process) unwatchFolder() *workdir.Folder {
	if p.stopWatch != nil {
		p.stopWatch()
		p.stopWatch = nil
	}
	return p.folder
}

// prepareForPool cleans and watches the folder of a process. It reports whether the process can be
// used again.
func (p *process) prepareForPool() bool {
	if p.death != nil {
		return false
	}
	if !p.folderUnchanged && p.unwatchFolder().Clean() != nil {
		return false
	}
	p.watchFolder()
	return true
}

// Sample implements runner.Process. A worker can have hundreds of processes for methods, so it
// skips the full measurement of one that has hardly run since the last sample.
func (p *process) Sample() (cpu time.Duration, memory int64) {
	if p.isOneOfMany {
		p.sample.CPU = p.meter.CPU() // it shows when a waiting call wakes up
	}
	if !p.isOneOfMany || !p.sampleCalm.Lasts(p.sample.CPU) {
		p.sample = p.child.Usage()
	}
	return p.sample.CPU, p.sample.Memory
}

// usable reports whether the child has neither ended nor had a signal from outside, which it could
// remember.
func (p *process) usable() bool {
	select {
	case <-p.child.Done():
		return false
	case <-p.witness.Done():
		return false
	default:
		return true
	}
}

// kill ends the child, and records its death.
func (p *process) kill() {
	if p.death != nil {
		return
	}
	p.child.Usage() // records its peak
	p.child.Kill()
	exit := p.child.Wait()
	status := syscall.WaitStatus(exit.Code << 8) // the format of wait(2)
	if exit.Signal != 0 {
		status = syscall.WaitStatus(exit.Signal)
	}
	p.death = &subprocess.Death{Status: status, CPU: exit.CPU, Peak: exit.Peak, CrashMessage: p.output.CrashMessage(),
		MemoryKill: confine.MemoryKills() > p.memoryKillsAtStart}
}

// close ends the child, and releases all that the process has.
func (p *process) close() {
	if p.child != nil {
		p.child.Kill()
		p.child.Wait()
		p.link.Close()
		p.output.Close()
	}
	p.releaseArea()
	if p.folder != nil {
		p.unwatchFolder().Release()
	}
	if p.executable != nil {
		p.executable.Release()
	}
}

// deathFailure returns the failure for a process that has died, or that has broken the protocol.
func (x *execution) deathFailure(p *process) *outcome.Failure {
	switch exceeded := p.child.Wait().Exceeded; {
	case errors.Is(exceeded, sandbox.ErrMemory):
		return outcome.OutOfMemory(x.memory)
	case exceeded != nil:
		return &outcome.Failure{Kind: outcome.Limit, Message: exceeded.Error()}
	}
	death := p.death
	failure := death.Describe("the "+subject, x.memory, x.stackBytes())
	if failure.Kind == outcome.Crash {
		failure.Stack = death.Stack()
	}
	mainHasExited := x.runsMain() && !death.BrokeProtocol && death.Status.Exited()
	switch {
	// The function main can end with any exit status, also with ExitProtocol.
	case mainHasExited && (failure.Kind == outcome.Exit || death.Status.ExitStatus() == subprocess.ExitProtocol):
		failure.Kind, failure.Message = outcome.Exit, fmt.Sprintf("the program ended with exit status %d", death.Status.ExitStatus())
	case !p.ready && failure.Kind != outcome.Memory:
		failure.Message = "the program failed while it started: " + failure.Message
	}
	return failure
}
