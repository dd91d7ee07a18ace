package worker

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"time"

	"farm/internal/confine"
	"farm/internal/gcpace"
	"farm/internal/threadstack"
	"farm/internal/wire"
	"farm/internal/zones"
)

// interruption is the reason why the worker ends an attempt. A later one in this list
// replaces an earlier one.
type interruption int

const (
	notInterrupted interruption = iota
	timedOut                    // the child is asked to stop, and killed after Limits.Grace
	stopped                     // the same
	discarded                   // the attempt is discarded: the child is killed at once
)

// process is the worker's side of a child process. One goroutine calls exchange and close;
// any goroutine can call interrupt.
type process struct {
	cmd            *exec.Cmd
	death          *death        // nil while the process lives
	requests       *pipe         // requests to the child
	responses      *pipe         // responses and progress of the child
	reader         *bufio.Reader // reads from responses
	output         *outputReader
	memoryFile     *os.File    // file with the memory of the child; nil if the system has none
	fresh          processSize // memory of the child before its first attempt
	meter          meter
	allotment      allotment // for which the kernel's limit is set
	grace          time.Duration
	maxResponse    uint32        // maximum size of a response in bytes
	responseMemory *memoryBudget // memory for large responses
	denied         []string      // confinement measures that the system denied, as "name: reason"
	killsBefore    uint64        // result of memoryKills at the start
	buf            []byte
	inputs         inputClock // of the current exchange
	checkpoints    checkpointRelay
	writeMu        sync.Mutex // orders the frames that follow a request

	mu           sync.Mutex
	interruption interruption
	exchanging   bool      // an exchange is running
	deadline     time.Time // deadline of the exchange
}

// memoryKills is a variable, so that tests can count a kill.
var memoryKills = confine.MemoryKills

// startProcess starts a child. The calling thread must live as long as the child. The child
// would inherit the descriptors up to last, so they are closed in it.
func startProcess(command []string, l Limits, last int) (*process, error) {
	p := &process{grace: l.Grace, maxResponse: uint32(maxResponse + l.DeltaBytes)}
	p.cmd = exec.Command(command[0], command[1:]...)
	p.cmd.Env = childEnvironment(l)
	p.cmd.ExtraFiles = make([]*os.File, last-requestFD+1) // nil entries are closed in the child
	p.cmd.SysProcAttr = confine.ChildAttr()
	p.cmd.Dir = "/"
	release, err := zones.Share(p.cmd)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := p.startWithPipes(max(l.waiterOutputBytes, l.OutputBytes)); err != nil {
		return nil, err
	}
	p.meter.inherited = ownPeak()
	p.reader = bufio.NewReaderSize(p.responses, readAhead)
	return p, nil
}

// childEnvironment returns the complete environment of a child. With TZ, cells see the same
// time zone on every worker. With GOTRACEBACK, a crashing runtime reports the reason
// without the stacks of the engine. GOMAXPROCS passes on the number of processors, which
// the runtime would otherwise read from files. With MALLOC_ARENA_MAX, the C library
// reserves no memory for each thread.
func childEnvironment(l Limits) []string {
	return []string{
		fmt.Sprintf("%s=%d,%d,%d,%d,%d", childEnv, l.MemoryBytes, l.StackBytes, l.ValueBytes, l.DeltaBytes, l.memoryCeiling),
		"TZ=UTC", "GOTRACEBACK=none", fmt.Sprint("GOMAXPROCS=", runtime.GOMAXPROCS(0)),
		"MALLOC_ARENA_MAX=1", threadstack.Setting, gcpace.Setting,
	}
}

// startWithPipes starts the child with pipes for requests, responses and output. Sockets
// would be slower: reading from a socket also wakes the threads that wait at the other end,
// twice for each request.
func (p *process) startWithPipes(keep int) (err error) {
	var theirs, ours [4]*os.File
	defer func() {
		closeAll(theirs[:])
		if err != nil {
			closeAll(ours[:])
		}
	}()
	for i := range theirs {
		r, w, err := os.Pipe()
		if err != nil {
			return err
		}
		if theirs[i], ours[i] = w, r; i == 0 {
			theirs[i], ours[i] = r, w
		}
	}
	if p.requests, err = newPipe(ours[0]); err != nil {
		return err
	}
	if p.responses, err = newPipe(ours[1]); err != nil {
		return err
	}
	p.cmd.ExtraFiles[0], p.cmd.ExtraFiles[responseFD-requestFD] = theirs[0], theirs[1]
	p.cmd.Stdout, p.cmd.Stderr = theirs[2], theirs[3]
	if p.output, err = newOutputReader(ours[2], ours[3], keep); err != nil {
		return err
	}
	if err = p.cmd.Start(); err != nil {
		p.output.close()
	}
	return err
}

func closeAll(files []*os.File) {
	for _, f := range files {
		if f != nil {
			_ = f.Close()
		}
	}
}

// setDeadline sets the deadline of requests and responses.
func (p *process) setDeadline(t time.Time) {
	_ = p.requests.SetWriteDeadline(t)
	_ = p.responses.SetReadDeadline(t)
}

// awaitReady waits until the child accepts requests. After an error, the process has ended.
func (p *process) awaitReady(l Limits) error {
	p.killsBefore = memoryKills()
	confine.LowerPriority(p.cmd.Process)
	p.memoryFile, _ = os.Open(p.procFile("statm"))
	err := p.readReady(l.StartTimeout)
	if err == nil {
		p.fresh = p.size()
		p.resetPeak(p.fresh.resident)
		return nil
	}
	d := p.connectionLost(err)
	p.close()
	return fmt.Errorf("worker: the process is not ready: %w (%s)", err, d.describe(l).message)
}

func (p *process) readReady(timeout time.Duration) error {
	p.setDeadline(time.Now().Add(timeout))
	t, body, err := readFrame(p.reader, maxResponse)
	if err != nil {
		return err
	}
	r := wire.NewReader(body)
	if p.denied = readStrings(r); t != frameReady || r.Done() != nil {
		return errFrame
	}
	return nil
}

// result is the result of an exchange: a response or the death of the child. It has neither
// if the exchange was interrupted before it began. unsent means that the child was already
// dead, so that the attempt has not started.
type result struct {
	response     *response
	death        *death
	unsent       bool
	interruption interruption
}

// exchange sends a request and waits for the response. If there is none within the timeout,
// the child must stop within the grace period. Until then, exchange calls progress for each
// report of progress. A child that received the request but did not respond is dead when
// exchange returns.
func (p *process) exchange(req *request, timeout time.Duration, progress func(done, total int64)) (res result) {
	b, err := endFrame(req.append(startFrame(p.buf[:0], frameRequest)))
	if err != nil {
		return result{response: &response{failure: &failure{kind: kindLimit, message: "the task with its namespace is too large: " + err.Error(), permanent: true}}}
	}
	if p.buf = b; cap(b) > maxKeptBuffer {
		p.buf = nil
	}
	if r := p.beginExchange(time.Now().Add(timeout)); r != notInterrupted {
		return result{interruption: r}
	}
	if n, err := p.requests.Write(b); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		return result{death: p.connectionLost(err), unsent: n == 0, interruption: p.endExchange()}
	}
	p.inputs = newInputClock(req, timeout)
	defer func() {
		if !p.checkpoints.stop() && res.response != nil {
			res.response.retireChild = true
		}
	}()
	asked := false
	for {
		resp, err := p.awaitResponse(progress)
		switch {
		case err == nil:
			p.meter.allocated += resp.allocated
			resp.retireChild = resp.retireChild || asked // the child may still receive the cancellation
			return result{response: resp, interruption: p.endExchange()}
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return result{death: p.connectionLost(err), interruption: p.endExchange()}
		case asked || p.interruptionOrTimeout() == discarded:
			return result{death: p.kill(), interruption: p.endExchange()}
		}
		asked = true
		p.requestStop()
	}
}

// beginExchange sets the deadline of an exchange, unless the attempt was already
// interrupted. It returns the interruption.
func (p *process) beginExchange(deadline time.Time) interruption {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.interruption == notInterrupted {
		p.exchanging, p.deadline = true, deadline
		p.setDeadline(deadline)
	}
	return p.interruption
}

// expired is a deadline in the past. It wakes the goroutine that reads or writes.
var expired = time.Unix(1, 0)

func (p *process) endExchange() interruption {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.exchanging = false
	return p.interruption
}

// reset removes an interruption that arrived after the end of the exchange.
func (p *process) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.interruption = notInterrupted
}

func (p *process) interruptionOrTimeout() interruption {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.interruption == notInterrupted {
		p.interruption = timedOut
	}
	return p.interruption
}

// interrupt ends the current exchange. Without one, it prevents the next exchange, unless
// reset is called first.
func (p *process) interrupt(r interruption) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r <= p.interruption {
		return
	}
	p.interruption = r
	if p.exchanging {
		p.setDeadline(expired)
	}
}

// requestStop asks the child to stop the attempt within the grace period.
func (p *process) requestStop() {
	p.mu.Lock()
	if p.interruption != discarded {
		p.setDeadline(time.Now().Add(p.grace))
	}
	p.mu.Unlock()
	b, _ := endFrame(startFrame(nil, frameCancel))
	_ = p.write(b) // if this fails, the grace period expires and the child is killed
}

// write sends a frame during an exchange.
func (p *process) write(frame []byte) error {
	p.writeMu.Lock()
	defer p.writeMu.Unlock()
	_, err := p.requests.Write(frame)
	return err
}

// awaitResponse reads frames up to the response.
func (p *process) awaitResponse(progress func(done, total int64)) (*response, error) {
	taken := int64(0)
	defer func() { p.responseMemory.release(taken) }()
	for {
		t, body, err := readFrameWith(p.reader, p.maxResponse, func(n int) {
			if n >= largeResponse {
				taken += p.reserveMemory(int64(n))
			}
		})
		if err != nil {
			return nil, err
		}
		switch t {
		case frameResponse:
			resp, err := readResponse(body)
			if err == nil {
				resp.reservedBytes, taken = taken, 0
			}
			return resp, err
		case frameNextInput:
			p.restartTimeout()
		case frameCheckpoint:
			p.responseMemory.release(taken)
			taken = 0
			if err := p.checkpoints.add(p, body); err != nil {
				return nil, err
			}
		case frameProgress:
			r := wire.NewReader(body)
			done, total := r.Int(), r.Int()
			if err := r.Done(); err != nil {
				return nil, err
			}
			progress(done, total)
		default:
			return nil, errFrame
		}
	}
}

// reserveMemory waits until there is memory for a response of n bytes, and returns the
// number of reserved bytes. The wait does not count towards the timeout of the exchange,
// and an interruption ends it.
func (p *process) reserveMemory(n int64) int64 {
	began := time.Now()
	taken := p.responseMemory.reserve(n, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.interruption != notInterrupted
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.interruption == notInterrupted && p.exchanging {
		p.deadline = p.deadline.Add(time.Since(began))
		p.setDeadline(p.deadline)
	}
	return taken
}

// connectionLost handles a failed connection to the child. Usually the child has died.
// Otherwise it has broken the protocol, and is killed.
func (p *process) connectionLost(err error) *death {
	ended := false
	if !errors.Is(err, errFrame) && !errors.Is(err, wire.ErrCorrupt) {
		ended = endsWithin(p.cmd.Process.Pid, deathTimeout)
	}
	d := p.kill()
	d.brokeProtocol, d.memoryKill = !ended, memoryKills() > p.killsBefore
	return d
}

// deathTimeout is the time that a child has to end after its connection closed. On a busy
// machine, a dying child needs time, and must not be mistaken for one that closed its
// connection and continues.
const deathTimeout = 2 * time.Second

// kill kills the child and its process group, and waits for its end. It signals the group
// before it reaps the child, because the system can reuse the group's number afterwards.
func (p *process) kill() *death {
	if p.death != nil {
		return p.death
	}
	peak := p.peakResident()
	_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL)
	_ = p.cmd.Process.Kill()
	err := p.cmd.Wait()
	p.death = &death{}
	var exit *exec.ExitError
	switch ws, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus); {
	case ok:
		p.death.status = ws
	case err != nil && !errors.As(err, &exit):
		p.death.statusError = err
	}
	p.reaped(peak)
	p.death.crashMessage = p.output.crashMessage()
	return p.death
}

// close releases the resources of a dead child.
func (p *process) close() {
	_ = p.requests.Close()
	_ = p.responses.Close()
	_ = p.memoryFile.Close()
	p.output.close()
}
