package worker

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"farm/internal/base/memory/gcpace"
	"farm/internal/base/process/quietpipe"
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/base/zones"
	"farm/internal/sandbox/confine"
	"farm/internal/work/round"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/subprocess"
)

// This file is the main program of a child process, and its side of the protocol (protocol.go).
// Child confines the process, answerRequests is its loop, and a connection has its two pipes.

const (
	childEnv = "FARM_CONTEXT_CHILD" // marks a child process; its value contains childLimits

	// Descriptors of the protocol in a child.
	requestFD  = 3
	responseFD = 4

	// watchDelay is the longest time for which a request runs before the child listens for a
	// cancellation. A short request is not worth a second goroutine.
	watchDelay = 20 * time.Millisecond
	// progressInterval is the minimum time between two reports of progress.
	progressInterval = 50 * time.Millisecond
)

// maxThreads returns the maximum number of threads in a child. The runtime ends a child
// that needs more. Cells cannot make blocking system calls, so a child needs few threads
// beyond those that run Go code.
func maxThreads(processors int) int { return 32 + 2*processors }

// Exit statuses of a child that ends by itself.
const (
	exitOrphan   = 0 // the worker has ended
	exitProtocol = subprocess.ExitProtocol
)

// engine is a live namespace in a child. Only one goroutine uses it at a time. After an
// error of restore or update, it must not be used again.
type engine interface {
	restore(items map[string][]byte) error
	update(d delta) error
	run(ctx context.Context, req *request) *response
}

// host contains the functions and streams that an engine uses.
type host struct {
	stdout, stderr    io.Writer
	progress          func(done, total int) // safe for concurrent use
	nextInput         func()                // announces each call of a function after the first
	nextDirectMessage func()                // announces each further message of a request on the fast path
	stuck             func(*response)       // sends the response if run cannot return; called by another goroutine
	gauge             *gcpace.Gauge         // can be nil
	limits            childLimits

	// checkpoint saves data as the checkpoint of an input, or loads that checkpoint if data is
	// empty.
	checkpoint func(ctx context.Context, input int, data []byte) ([]byte, error)
}

// Child runs attempts and never returns if a Worker started this process as a child.
// Otherwise it returns immediately. Call it first in main, and in TestMain of tests that
// run a Worker.
func Child() {
	if os.Getenv(childEnv) != "" {
		os.Exit(runChild(newLiveEngine))
	}
	callsChild.Store(true)
}

// limitRuntime sets the limits that the Go runtime enforces.
func limitRuntime(memory int64, stack int) {
	debug.SetMaxStack(stack)
	debug.SetMemoryLimit(gcpace.HeapGoal(memory))
	gcpace.AdjustEachCycle(gcpace.ChildGarbage)
	debug.SetMaxThreads(maxThreads(runtime.GOMAXPROCS(0)))
}

// runChild confines this process and answers requests until the worker ends. It returns the
// exit status of the process.
func runChild(newEngine func(host) engine) int {
	limits := parseChildEnv(os.Getenv(childEnv))
	_ = os.Unsetenv(childEnv)
	if err := zones.Adopt(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return exitProtocol
	}
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM) // systemd and Slurm can signal all processes of a worker
	limitRuntime(limits.memory, limits.stack)
	syscall.CloseOnExec(requestFD)
	syscall.CloseOnExec(responseFD)
	// Self returns the measures that the system has denied.
	return answerRequests(newEngine, limits, confine.Self(limits.memory, limits.ceiling))
}

// answerRequests reports the denied confinement measures to the worker, and then answers
// its requests.
func answerRequests(newEngine func(host) engine, limits childLimits, denied []string) int {
	conn := &connection{
		in:          bufio.NewReaderSize(quietpipe.NewReader(requestFD), frame.ReadAhead),
		out:         quietpipe.NewWriter(responseFD),
		nextFrames:  make(chan incomingFrame),
		heapGoals:   make(chan int64, 1),
		checkpoints: checkpointCalls{replies: make(chan []byte, 1)},
	}
	gauge := gcpace.NewGauge(conn.announcePhase)
	// After the response of stuck, the worker kills this process. If sending fails, the worker has
	// ended.
	stuck := func(resp *response) { _ = conn.send(frameResponse, resp.append) }
	eng := newEngine(host{
		stdout: os.Stdout, stderr: os.Stderr, limits: limits, gauge: gauge, stuck: stuck,
		progress: conn.progress, checkpoint: conn.checkpoint,
		nextInput: conn.nextInput, nextDirectMessage: conn.nextDirectMessage,
	})
	gauge.Zero() // the engine's own memory counts for no task
	usualProcessors := runtime.GOMAXPROCS(0)
	cpus := 0 // that the last task has asked for
	if err := conn.send(frameReady, func(b []byte) []byte { return frame.AppendStrings(b, denied) }); err != nil {
		return exitOrphan
	}
	var placePipe round.Pipe
	for {
		req, status := conn.nextRequest()
		if req == nil {
			return status
		}
		req.place = placePipe.Pass(req.place) // fills in a group that the worker has left out
		if req.allotment.cpus != cpus {
			cpus = req.allotment.cpus
			req.allotment.useProcessors(usualProcessors)
		}
		ctx, cancel := context.WithCancel(context.Background())
		if len(req.inputs) > 1 {
			conn.beginInputInterval()
		}
		conn.requestStarted(cancel)
		gauge.Begin(cmp.Or(req.allotment.memory, limits.memory), req.storedBytes)
		gauge.Limit(req.heapGoal)
		resp := runRequest(ctx, eng, req)
		conn.requestEnded()
		cancel()
		if req.mustCollect {
			gauge.Collect()
		}
		resp.allocated = gauge.End()
		resp.heldBytes = gauge.Held()
		// Loading or encoding a working copy leaves garbage. The child frees it after the response,
		// so that the worker does not wait.
		hasLoadedWorkingCopy := resp.keepsChanges && len(req.delta.Put) > 0
		leavesGarbage := hasLoadedWorkingCopy || req.kind == encodeWorkingCopy
		if err := conn.respond(resp); err != nil {
			return exitOrphan
		}
		if leavesGarbage {
			gauge.Tidy()
		}
	}
}

// nextRequest reads the next request, with the large items that precede it. If the child must end,
// it returns nil and the exit status.
func (c *connection) nextRequest() (req *request, status int) {
	for {
		next := c.nextFrame()
		if next.err != nil {
			return nil, exitStatus(next.err)
		}
		switch next.frameType {
		case frameCancel, frameCheckpointReply:
			continue // the frame arrived after the response
		case frameItem:
			if err := c.readLargeItem(next.body); err != nil {
				return nil, exitStatus(err)
			}
		case frameRequest:
			req, err := readRequest(next.body)
			if err != nil {
				return nil, exitProtocol
			}
			for key, item := range c.largeItems {
				req.delta.Put = putItem(req.delta.Put, key, item)
			}
			c.largeItems = nil
			return req, 0
		default:
			return nil, exitProtocol
		}
	}
}

// exitStatus returns the exit status for an error of the connection.
func exitStatus(err error) int {
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return exitOrphan
	}
	return exitProtocol
}

// childLimits contains the limits of a child, in bytes.
type childLimits struct {
	memory       int64
	stack        int
	value, delta int64 // as Limits.ValueBytes and DeltaBytes; 0 means the default of package namespace
	ceiling      int64 // the worker can raise memory up to this
}

// parseChildEnv parses "memory,stack,value,delta,ceiling". An invalid or missing number means
// the default.
func parseChildEnv(s string) (l childLimits) {
	fields := strings.Split(s, ",")
	number := func(i int, fallback int64) int64 {
		if i < len(fields) {
			if n, err := strconv.ParseInt(fields[i], 10, 64); err == nil && n > 0 {
				return n
			}
		}
		return fallback
	}
	return childLimits{
		memory: number(0, DefaultMemoryBytes), stack: int(number(1, DefaultStackBytes)),
		value: number(2, 0), delta: number(3, 0), ceiling: number(4, 0),
	}
}

// runRequest runs a request. If the engine panics, the worker replaces this child.
func runRequest(ctx context.Context, eng engine, req *request) (resp *response) {
	defer func() {
		if r := recover(); r != nil {
			resp = brokenChild(fmt.Errorf("the engine panicked: %v\n%s", r, debug.Stack()))
		}
	}()
	var err error
	switch req.mode {
	case loadAll:
		err = eng.restore(req.items)
	case loadDelta:
		err = eng.update(req.delta)
	}
	if err != nil {
		return brokenChild(fmt.Errorf("cannot load the namespace: %w", err))
	}
	return eng.run(ctx, req)
}

// brokenChild returns the response for an error after which the child must not be used
// again.
func brokenChild(err error) *response {
	return &response{retireChild: true, failure: &outcome.Failure{Kind: outcome.Internal, Message: err.Error()}}
}

// connection is the child's end of the protocol. At the beginning of a request,
// no goroutine reads. After that, watch reads, so that it notices a cancellation.
type connection struct {
	in  *bufio.Reader     // requests; only one goroutine reads at a time
	out *quietpipe.Writer // responses and progress

	largeItems map[string][]byte // items of the next request
	heapGoals  chan int64        // gets the content of each frameHeapGoal

	inputTimer *time.Timer // can be nil
	inputIsDue atomic.Bool // inputInterval has passed since the request, or since the last frameNextInput

	mu       sync.Mutex         // guards cancel, watching and hasTimer
	cancel   context.CancelFunc // cancels the running request; nil between requests
	watching bool               // watch reads, so nextFrame must not
	hasTimer bool               // a timer will call watch

	nextFrames  chan incomingFrame // passes on a frame of the next request, if watch has read it
	checkpoints checkpointCalls

	sendMu       sync.Mutex // guards buf and lastProgress, and the order of frames
	buf          []byte
	lastProgress time.Time // time of the last report of progress
}

// incomingFrame is a frame, or the error of reading it.
type incomingFrame struct {
	frameType byte
	body      []byte
	err       error
}

func (c *connection) read() incomingFrame {
	frameType, body, err := frame.ReadTrusted(c.in, nil)
	return incomingFrame{frameType: frameType, body: body, err: err}
}

// nextFrame returns the next frame while no request runs.
func (c *connection) nextFrame() incomingFrame {
	c.mu.Lock()
	watching := c.watching
	c.mu.Unlock()
	if !watching {
		return c.read()
	}
	f := <-c.nextFrames
	c.mu.Lock()
	c.watching = false
	c.mu.Unlock()
	return f
}

// requestStarted lets watch begin within watchDelay. Setting a timer wakes another thread, so short
// requests share one.
func (c *connection) requestStarted(cancel context.CancelFunc) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel = cancel
	if !c.hasTimer {
		c.hasTimer = true
		time.AfterFunc(watchDelay, c.onWatchTimer)
	}
}

func (c *connection) onWatchTimer() {
	c.mu.Lock()
	c.hasTimer = false
	c.mu.Unlock()
	c.watch()
}

func (c *connection) requestEnded() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel = nil
}

// watch reads frames while a request runs, cancels the request on demand, and receives checkpoints
// and heap goals. It passes any other frame to nextFrame, and then returns. If the worker has
// ended, it ends this process.
func (c *connection) watch() {
	c.mu.Lock()
	if c.cancel == nil || c.watching {
		c.mu.Unlock()
		return
	}
	c.watching = true
	c.mu.Unlock()
	for {
		f := c.read()
		if f.err != nil {
			os.Exit(exitStatus(f.err))
		}
		switch f.frameType {
		case frameCheckpointReply:
			c.checkpoints.putReply(f.body)
		case frameHeapGoal:
			c.heapGoals <- wire.NewReader(f.body).Int()
		case frameCancel:
			c.mu.Lock()
			if c.cancel != nil {
				c.cancel()
			}
			c.mu.Unlock()
		default:
			c.nextFrames <- f
			return
		}
	}
}

func (c *connection) send(frameType byte, appendBody func([]byte) []byte) error {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	return c.sendLocked(frameType, appendBody)
}

func (c *connection) sendLocked(frameType byte, appendBody func([]byte) []byte) error {
	b, err := frame.End(appendBody(frame.Start(c.buf[:0], frameType)))
	if err != nil {
		return err
	}
	c.buf = b
	if cap(b) > frame.MaxKeptBuffer {
		c.buf = nil
	}
	_, err = c.out.Write(b)
	return err
}

// progress reports the progress of a cell to the worker. It omits reports that follow the
// last one within progressInterval, except the final one.
func (c *connection) progress(done, total int) {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	now := time.Now()
	if now.Sub(c.lastProgress) < progressInterval && done != total {
		return
	}
	c.lastProgress = now
	// If this fails, sending the response fails too.
	_ = c.sendLocked(frameProgress, func(b []byte) []byte {
		return wire.AppendInt(wire.AppendInt(b, int64(done)), int64(total))
	})
}
