// Package host is farm's part of a compiled program. It reads the requests of the worker, calls the
// user's functions, and encodes their results. Package farm is its face for users.
//
// The process runs one of three things: functions, for each input of a task; the function main; or
// the methods of a struct, the receiver, whose fields are the variables of a namespace. An object
// is the receiver of one namespace. A unit is the encoded data of one field, or of several fields
// that share memory. A read is a call of a method that must change nothing. Calls run in a private
// folder, which the worker prepares.
//
// This file has the start of the process and its connection to the worker. calls.go has the loop
// over the requests, methods.go the call of a method, and state.go the storing of its fields.
//
// This package and all that it imports are compiled into programs (see package runtimesrc), so they
// can only use the standard library. In a process that no worker has started, it does nothing.
package host

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"reflect"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"farm/internal/base/process/quietpipe"
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/program/protocol"
	"farm/internal/work/round"
)

// exitProtocol is the exit code of a process that has lost its worker, or that cannot serve a
// request. The worker then repeats the request in a new process, unless it was the first request of
// this one.
const exitProtocol = 121

var (
	worker  *connection          // nil if no worker has started this process
	setting protocol.Setting     // what the worker has passed in the environment
	current atomic.Pointer[Task] // nil between calls
)

// init connects to the worker. A process for the function main also reads its only request here,
// so that the package-level variables of the user's packages can already depend on the task.
func init() {
	var ok bool
	if setting, ok = protocol.ParseSetting(os.Getenv(protocol.Variable)); !ok {
		return
	}
	_ = os.Unsetenv(protocol.Variable)
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM) // systemd and Slurm can signal all processes of a worker
	debug.SetMaxStack(setting.StackBytes)
	worker = &connection{
		in:  bufio.NewReaderSize(quietpipe.NewPollingReader(protocol.RequestFD), frame.ReadAhead),
		out: quietpipe.NewWriter(protocol.ResponseFD),
	}
	if setting.Main {
		worker.ready()
		current.Store(&Task{Request: worker.nextRequest()})
		return
	}
	beforeInit = takeSnapshot() // shows later whether init functions have changed the folder
}

// CheckBuilder ends a program in which this package comes from farm's module instead of package
// runtimesrc. Its builder was too old to replace that copy, and has registered the user's functions
// with a second runtime. Only main can run without them.
func CheckBuilder() {
	isFromModule := strings.HasSuffix(reflect.TypeFor[connection]().PkgPath(), "/internal/program/host")
	if isFromModule && worker != nil && !setting.Main {
		fmt.Fprintln(os.Stderr, "the farm command that has built this program is older than the version of farm in its go.mod: upgrade the command")
		os.Exit(1)
	}
}

// Serve answers requests until the worker ends the process. It returns if the function main has to
// run instead. All init functions of the program must have run.
func Serve(hasMain bool) {
	switch {
	case hasMain && (worker == nil || setting.Main):
		return
	case worker == nil:
		fmt.Fprintln(os.Stderr, "only a worker of farm can run this program")
		os.Exit(1)
	case setting.Main:
		worker.send(protocol.FrameResponse, (&protocol.Response{Refusal: "the program has no function main: name the function to call"}).Append)
		os.Exit(1)
	}
	go serveCalls() // the caller is locked to its thread, which would slow down each switch of goroutines
	select {}
}

// connection is the program's end of the two pipes to the worker.
type connection struct {
	callMu sync.Mutex // held from a frame until its reply, and while a call ends
	in     *bufio.Reader
	places round.Pipe // remembers the group of a step, which the worker omits if it repeats

	lastArguments [protocol.MaxPostArguments]lastArgument // callMu guards them

	// Only the goroutine that reads requests uses these fields.
	request []byte // body of the present request; nil if that is in the area
	spare   []byte // buffer of an earlier request, which the next one can reuse
	area    []byte // memory in which the worker passes large requests; nil before the first

	sendMu       sync.Mutex // guards the following fields, and the order of frames
	out          *quietpipe.Writer
	buf          []byte       // frames that are not written yet
	gather       frame.Gather // large slices of a frame, which are written without a copy into buf
	lastProgress time.Time
}

// exitOnPipeError ends the process after an error of a pipe.
func exitOnPipeError(err error) {
	if !errors.Is(err, io.EOF) {
		fmt.Fprintln(os.Stderr, "the program has lost its connection to the worker:", err)
	}
	os.Exit(exitProtocol)
}

// ready sends the first frame, which lists the features of this runtime.
func (c *connection) ready() {
	c.send(protocol.FrameReady, func(b []byte) []byte {
		const renewsTemp, knowsObjects, canYield, canKeep, knowsDirectMessages, knowsArea = true, true, true, true, true, true
		b = wire.AppendUint(b, protocol.Version)
		for _, feature := range [...]bool{renewsTemp, knowsObjects, canYield, canKeep, knowsDirectMessages, knowsArea} {
			b = wire.AppendBool(b, feature)
		}
		return b
	})
}

// nextRequest waits for a request. It arrives through the pipe or, if it is large, in the shared
// memory that package protocol calls the area.
func (c *connection) nextRequest() *protocol.Request {
	frameType, body, err := frame.ReadTrusted(c.in, c.spare)
	switch {
	case err != nil:
		exitOnPipeError(err)
	case frameType == protocol.FrameRequestInArea:
		c.request = nil
		body = c.requestInArea(wire.NewReader(body).Uint())
	case frameType == protocol.FrameRequest:
		c.request = body
	default:
		exitOnPipeError(frame.ErrInvalid)
	}
	// The request has taken the memory of the spare buffer, or is large enough to replace it.
	if cap(c.request) >= cap(c.spare) {
		c.spare = nil
	}
	req, err := protocol.ReadRequest(body)
	if err != nil {
		exitOnPipeError(err)
	}
	req.Place = c.places.Pass(req.Place)
	return req
}

// requestInArea returns the body of the frame in the area.
func (c *connection) requestInArea(frameBytes uint64) []byte {
	if c.area == nil {
		var err error
		if c.area, err = mapArea(); err != nil {
			exitOnPipeError(err)
		}
	}
	return c.area[frame.HeaderBytes:frameBytes:frameBytes]
}

// detach gives arguments their own memory if they are in the area, which the next request
// overwrites.
func (c *connection) detach(arguments [][]byte) {
	if isInArea := c.request == nil; !isInArea {
		return
	}
	for i := range arguments {
		arguments[i] = bytes.Clone(arguments[i])
	}
}

// endRequest lets go of the present request. The next one reuses its memory if nothing refers to
// it.
func (c *connection) endRequest(isUnused bool) {
	if isUnused && c.spare == nil && cap(c.request) <= maxReusedBytes {
		c.spare = c.request
	}
	c.request = nil
}

// send writes a frame at once, after those that wait in the buffer. The function body appends the
// body of the frame to its argument.
func (c *connection) send(frameType byte, body func([]byte) []byte) {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	c.sendLocked(frameType, body)
}

func (c *connection) sendLocked(frameType byte, body func([]byte) []byte) {
	c.appendFrame(frameType, body)
	c.flush()
}

// sendSoon is like send, but a small frame shares the system call of the next one.
func (c *connection) sendSoon(frameType byte, body func([]byte) []byte) {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	c.appendFrame(frameType, body)
	if len(c.buf) > frame.ReadAhead {
		c.flush()
	}
}

// sendGathered is like sendSoon, for a frame with large byte slices, which it writes at once and
// without a copy. A frame without such slices waits, unless the buffer exceeds maxWaitingPosts.
func (c *connection) sendGathered(frameType byte, body func([]byte, *frame.Gather) []byte) {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	defer c.gather.Reset()
	start := len(c.buf)
	c.buf = body(frame.Start(c.buf, frameType), &c.gather)
	parts, err := c.gather.End(c.buf, start)
	if err != nil {
		exitOnPipeError(err)
	}
	hasGathered := len(parts) > 1 // such parts are valid only until the Reset
	if hasGathered || len(c.buf) > maxWaitingPosts {
		c.finishWrite(c.out.WriteAll(parts))
	}
}

// appendFrame appends a frame to the buffer. The caller must hold sendMu.
func (c *connection) appendFrame(frameType byte, body func([]byte) []byte) {
	start := len(c.buf)
	c.buf = body(frame.Start(c.buf, frameType))
	if _, err := frame.End(c.buf[start:]); err != nil {
		exitOnPipeError(err)
	}
}

func (c *connection) flush() { c.finishWrite(c.out.Write(c.buf)) }

// finishWrite takes the results of writing all waiting frames, and empties the buffer.
func (c *connection) finishWrite(_ int, err error) {
	if err != nil {
		exitOnPipeError(err)
	}
	c.buf = c.buf[:0]
	if cap(c.buf) > frame.MaxKeptBuffer {
		c.buf = nil
	}
}

// call sends a frame, and returns the reply. The caller must hold callMu.
func (c *connection) call(frameType byte, body func([]byte) []byte) ([]byte, error) {
	c.send(frameType, body)
	return c.reply()
}

// reply reads a reply. The caller must hold callMu.
func (c *connection) reply() ([]byte, error) {
	frameType, body, err := frame.ReadTrusted(c.in, nil)
	if err == nil && frameType != protocol.FrameReply {
		err = frame.ErrInvalid
	}
	if err != nil {
		exitOnPipeError(err)
	}
	r := wire.NewReader(body)
	if message := r.String(); message != "" {
		return nil, errors.New(message)
	}
	return r.Bytes(), nil
}

func emptyBody(b []byte) []byte { return b }
