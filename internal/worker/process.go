package worker

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"farm/internal/agent"
	"farm/internal/base/memory/gcpace"
	"farm/internal/base/memory/headroom"
	"farm/internal/base/text"
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/base/zones"
	"farm/internal/program/protocol"
	"farm/internal/sandbox/confine"
	"farm/internal/sandbox/procfs"
	"farm/internal/sandbox/threadstack"
	"farm/internal/work/round"
	"farm/internal/work/warning/advice"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
)

// process is the worker's side of a child process. One goroutine calls exchange and close;
// any goroutine can interrupt its link.
type process struct {
	cmd            *exec.Cmd
	death          *subprocess.Death // nil while the process lives
	link           *subprocess.Link
	placePipe      round.Pipe // lets requests leave out a group that the child knows
	output         *subprocess.Output
	reader         *procfs.Reader // nil before awaitReady, as is meter
	meter          *subprocess.Meter
	budgetEntry    *agent.Entry                    // in the agent's memory budget; nil outside the pool
	inherited      procfs.Inheritance              // tells the child's peak memory from an inherited one
	processors     int                             // of an attempt that asks for none
	kernelLimit    int64                           // bytes that the child can map
	limit          atomic.Pointer[subprocess.Size] // beyond which the worker kills the child; nil before the limits of a request are set
	grace          time.Duration                   // see Limits.Grace
	maxResponse    uint32                          // maximum size of a response in bytes
	responseMemory *outcome.Budget                 // memory for large responses
	denied         []string                        // confinement measures that the system denied, as "name: reason"
	killsBefore    uint64                          // result of memoryKills at the start
	buf            []byte                          // reused for the frames of requests
	gather         frame.Gather                    // lets a frame refer to large arguments instead of copying them
	checkpoints    subprocess.Relay                // passes the checkpoints of the running attempt to the leader
	enterPhase     func(body []byte) error         // answers framePhase

	traceCut atomic.Bool // the worker has killed it during the stack trace of a crash
}

// memoryKills returns the kernel's count of its kills for lack of memory. It is a variable, so that
// tests can count a kill.
var memoryKills = confine.MemoryKills

// startProcess starts a child. The calling thread must live as long as the child. lastFD
// is the highest descriptor that the child would inherit. The child gets only its pipes, and the
// others are closed.
func startProcess(command []string, limits Limits, lastFD int) (*process, error) {
	p := &process{grace: limits.Grace, maxResponse: uint32(maxResponse + limits.DeltaBytes)}
	p.processors = runtime.GOMAXPROCS(0)
	p.kernelLimit = p.mappable(allotment{}, limits)
	p.cmd = exec.Command(command[0], command[1:]...)
	p.cmd.Env = childEnvironment(limits)
	p.cmd.ExtraFiles = make([]*os.File, lastFD-requestFD+1) // nil entries are closed in the child
	p.cmd.SysProcAttr = confine.ChildAttr()
	p.cmd.Dir = "/"
	release, err := zones.Share(p.cmd)
	if err != nil {
		return nil, err
	}
	defer release()
	pipes, err := subprocess.NewPipes(max(limits.waiterOutputBytes, limits.OutputBytes))
	if err != nil {
		return nil, err
	}
	p.link, p.output = pipes.Link, pipes.Output
	p.cmd.ExtraFiles[0], p.cmd.ExtraFiles[responseFD-requestFD] = pipes.Requests, pipes.Responses
	p.cmd.Stdout, p.cmd.Stderr = pipes.Stdout, pipes.Stderr
	p.output.OnLongTrace = p.cutTrace
	p.output.Begin(sendNoOutput) // the collected output explains a failed start
	if err := pipes.Started(p.cmd.Start()); err != nil {
		return nil, err
	}
	p.inherited = procfs.Inherited()
	return p, nil
}

// sendNoOutput is the subprocess.OutputFunc for output that no client receives.
func sendNoOutput(bool, int64, []byte) {}

// childEnvironment returns the complete environment of a child. With TZ, cells see the same
// time zone on every worker. With GOTRACEBACK, a crashing runtime reports the reason
// without the stacks of the engine. GOMAXPROCS passes on the number of processors, which
// the runtime would otherwise read from files. With MALLOC_ARENA_MAX, the C library
// reserves no memory for each thread.
func childEnvironment(limits Limits) []string {
	return []string{
		fmt.Sprintf("%s=%d,%d,%d,%d,%d", childEnv, limits.MemoryBytes, limits.StackBytes, limits.ValueBytes, limits.DeltaBytes, limits.memoryCeiling),
		"TZ=UTC", "GOTRACEBACK=none", fmt.Sprint("GOMAXPROCS=", runtime.GOMAXPROCS(0)),
		"MALLOC_ARENA_MAX=1", threadstack.Setting, gcpace.Setting,
	}
}

// Arguments of subprocess.Output.End.
const (
	childLives   = false
	childHasDied = true
)

// awaitReady waits until the child accepts requests. After an error, the process has ended.
func (p *process) awaitReady(limits Limits) error {
	p.killsBefore = memoryKills()
	p.reader, _ = procfs.Open(p.cmd.Process.Pid) // cells also run on systems that do not show their memory
	p.meter = subprocess.NewMeter(p.reader)
	confine.LowerPriority(p.cmd.Process)
	err := p.readReady(limits.StartTimeout)
	if err == nil {
		p.output.End(childLives)
		p.meter.Ready()
		return nil
	}
	death := p.connectionLost(err)
	_, stderr := p.output.End(childHasDied)
	p.close()
	failure := death.Describe(cellSubject, limits.MemoryBytes, limits.StackBytes)
	if failure.Kind == outcome.Exit || death.Panicked() {
		return initializationError(death.Status.ExitStatus(), stderr.Kept)
	}
	err = fmt.Errorf("worker: the process is not ready: %w (%s)", err, failure.Text())
	if failure.Kind == outcome.Memory || death.Killed() {
		return runner.Passing(err) // the next start can succeed
	}
	return err
}

// maxInitializationOutput is the greatest size of a child's output in an initializationError, in
// bytes.
const maxInitializationOutput = 1 << 10

// initializationError describes a child that the program's own code has ended before Child could
// take it over.
func initializationError(status int, stderr []byte) error {
	printed := text.Clip(strings.TrimSpace(string(stderr)), maxInitializationOutput)
	err := fmt.Errorf("worker: the process is not ready: the program has ended with exit status %d during its initialization, and printed %q", status, printed)
	return advice.Add(err, "each process for cells runs the program's init functions and package variables again, without its environment: move that code into main")
}

func (p *process) readReady(timeout time.Duration) error {
	p.link.SetDeadline(time.Now().Add(timeout))
	frameType, body, _, err := p.link.Read(maxResponse, nil)
	if err != nil {
		return err
	}
	r := wire.NewReader(body)
	p.denied = frame.ReadStrings(r)
	if frameType != frameReady || r.Done() != nil {
		return frame.ErrInvalid
	}
	return nil
}

// result is the result of an exchange: a response or the death of the child. It has neither
// if the exchange was interrupted before it began.
type result struct {
	response          *response
	death             *subprocess.Death
	unsent            bool  // the child was already dead, so the attempt has not started
	answered          bool  // the child has responded, so it has loaded the namespace of the request
	exceededMemory    bool  // the attempt has used too much memory
	namespaceOverhead int64 // that the child needs after the attempt
	bloated           bool  // the child has so much memory that it must be replaced
	interruption      subprocess.Interruption
	memoryErr         error // the *headroom.Error that has caused the failure of the response
	ran               bool  // the code had begun before memoryErr
}

// Arguments of failForMemory, which tell whether the task's code has begun.
const (
	beforeCode = false
	afterCode  = true
)

// failForMemory ends the child, because the worker has no memory for the values that the child
// needs or sends.
func (p *process) failForMemory(err error, ran bool) result {
	p.kill()
	resp := &response{failure: runner.Blame(err), retireChild: true}
	return result{response: resp, memoryErr: err, ran: ran, interruption: p.link.End()}
}

// exchange sends a request and waits for the response. If there is none within the timeout,
// the child must stop within the grace period. Until then, exchange calls progress for each
// frame of progress. A child that received the request but did not respond is dead when
// exchange returns.
func (p *process) exchange(req *request, timeout time.Duration, progress func(body []byte) error) (res result) {
	b, err := subprocess.StartRequest(p.buf, frameRequest, req.valueBytes())
	if err != nil {
		return p.failForMemory(err, beforeCode)
	}
	req.place = p.placePipe.Shorten(req.place)
	req.announcedMessages = 0
	defer p.gather.Reset()
	b = req.append(b, &p.gather)
	parts, err := p.gather.End(b, 0)
	if err != nil {
		failure := &outcome.Failure{Kind: outcome.Limit, Message: "the task with its namespace is too large: " + err.Error(), Permanent: true}
		return result{response: &response{retireChild: true, failure: failure}}
	}
	p.buf = b
	if cap(b) > frame.MaxKeptBuffer {
		p.buf = nil
	}
	if r := p.link.Begin(req.timeLimit(timeout)); r != subprocess.NotInterrupted {
		return result{interruption: r}
	}
	req.place = p.placePipe.Pass(req.place) // records that the child gets this group
	if len(req.furtherMessages) > 0 {
		p.output.Hold(protocol.DirectMessagesTime)
	}
	// If the deadline passes during the write, the loop below handles that.
	if n, err := p.writeRequest(req.largeItems, parts); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		return result{death: p.connectionLost(err), unsent: n == 0, interruption: p.link.End()}
	}
	defer func() {
		// Stop returns false if the child has got only a part of a frame.
		if !p.checkpoints.Stop() && res.response != nil {
			res.response.retireChild = true
		}
	}()
	hasAskedToStop := false
	for {
		resp, err := p.awaitResponse(req, progress)
		switch {
		case err == nil:
			p.meter.AddAllocated(resp.allocated)
			resp.retireChild = resp.retireChild || hasAskedToStop // the child may still receive the cancellation
			return p.receiveLargeItems(resp)
		case headroom.IsRefusal(err):
			return p.failForMemory(err, afterCode)
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return result{death: p.connectionLost(err), interruption: p.link.End()}
		case hasAskedToStop || p.link.Expired() == subprocess.Discarded:
			return result{death: p.kill(), interruption: p.link.End()}
		}
		// The timeout has passed, or the leader has stopped the attempt.
		hasAskedToStop = true
		p.requestStop()
	}
}

// requestStop asks the child to stop the attempt within the grace period.
func (p *process) requestStop() {
	p.link.AllowGrace(p.grace)
	b, _ := frame.End(frame.Start(nil, frameCancel))
	_, _ = p.link.Write(b) // if this fails, the grace period expires and the child is killed
}

// awaitResponse reads frames up to the response.
func (p *process) awaitResponse(req *request, progress func(body []byte) error) (*response, error) {
	for {
		frameType, body, reserved, err := p.link.Read(p.maxResponse, p.responseMemory)
		if err != nil {
			return nil, err
		}
		if frameType == frameResponse {
			resp, err := readResponse(body)
			resp.reservedBytes = reserved
			if err != nil {
				p.responseMemory.Release(reserved)
			}
			return resp, err
		}
		p.responseMemory.Release(reserved)
		switch frameType {
		case frameNextInput:
			p.link.NextInput()
		case frameNextDirectMessage:
			if err := p.beginDirectMessage(req); err != nil {
				return nil, err
			}
		case frameCheckpoint:
			if err := p.checkpoints.Add(p.link, frameCheckpointReply, body); err != nil {
				return nil, err
			}
		case framePhase:
			if err := p.enterPhase(body); err != nil {
				return nil, err
			}
		case frameProgress:
			if err := progress(body); err != nil {
				return nil, err
			}
		default:
			return nil, frame.ErrInvalid
		}
	}
}

// connectionLost handles a failed connection to the child. Usually the child has died.
// Otherwise it has broken the protocol, and is killed.
func (p *process) connectionLost(err error) *subprocess.Death {
	ended := subprocess.HasEnded(p.cmd.Process.Pid, err)
	death := p.kill()
	death.BrokeProtocol = !ended
	death.MemoryKill = memoryKills() > p.killsBefore
	return death
}

// kill kills the child and its process group, and waits for its end. It signals the group
// before it reaps the child, because the system can reuse the group's number afterwards.
func (p *process) kill() *subprocess.Death {
	if p.death != nil {
		return p.death
	}
	peak := p.reader.Status().Peak
	_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL)
	_ = p.cmd.Process.Kill()
	err := p.cmd.Wait()
	p.death = p.deathOf(err, peak)
	p.death.CrashMessage = p.output.CrashMessage()
	p.death.TraceCut = p.traceCut.Load()
	return p.death
}

// cutTrace kills a child that has crashed, and still prints its stack trace.
func (p *process) cutTrace() {
	p.traceCut.Store(true)
	_ = p.cmd.Process.Kill() // it may have ended
}

// deathOf returns the death of the child, without its crash message. err is the result of waiting
// for it. peak is its peak memory before the worker killed it, or 0 if it had already died.
func (p *process) deathOf(err error, peak int64) *subprocess.Death {
	death, state := &subprocess.Death{}, p.cmd.ProcessState
	if state == nil {
		if _, exited := errors.AsType[*exec.ExitError](err); !exited {
			death.StatusError = err
		}
		return death
	}
	death.Status, _ = state.Sys().(syscall.WaitStatus)
	death.CPU, death.Peak = state.UserTime()+state.SystemTime(), peak
	if used, ok := state.SysUsage().(*syscall.Rusage); ok && peak == 0 {
		death.Peak = p.inherited.FinalPeak(used)
	}
	return death
}

// close releases the resources of a dead child.
func (p *process) close() {
	p.link.Close()
	p.reader.Close()
	p.output.Close()
}
