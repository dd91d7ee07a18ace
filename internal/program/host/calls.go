package host

import (
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"time"

	"farm/internal/base/memory/gcpace"
	"farm/internal/base/userpackage"
	"farm/internal/program/protocol"
)

// This file has the main loop of the process. serveCalls reads one request after the other, and
// server.answer sends the response to each. A request calls either a function for several inputs
// (callEach) or a method (methods.go).

const (
	// inputInterval is the minimum time between two frames that announce an input. Such a frame
	// restarts the worker's timeout, which fast inputs do not need.
	inputInterval = 5 * time.Millisecond
	// maxStackLines is the number of positions in the error for a panic.
	maxStackLines = 10
)

// functions has the functions of the user's package by name.
var functions = map[string]any{}

// Register makes a function of the user's package available. Only init functions can call it.
func Register(name string, function any) {
	recordPackage(name, function)
	functions[name] = function
}

// recordPackage finds the user's package in the symbol of its first function or method, which ends
// with the given name.
func recordPackage(name string, function any) {
	if isFirst := len(functions)+len(methods) == 0; isFirst {
		symbol := runtime.FuncForPC(reflect.ValueOf(function).Pointer()).Name()
		userpackage.Set(strings.TrimSuffix(symbol, "."+name))
		userSymbols = append(userSymbols, strings.TrimSuffix(symbol, name))
	}
}

// onlyComputes is true if the folders need no check between two calls.
var onlyComputes bool

// OnlyComputes states that no call can change a file or the working directory. Only init functions
// can call it.
func OnlyComputes() { onlyComputes = true }

// server answers the requests for calls.
type server struct {
	isInJob         bool     // the request is for a task of a job
	objects         *objects // nil unless the process calls methods
	goroutines      goroutines
	files           files
	temp            tempFolders
	folderSnapshot  *snapshot // of the private folder; nil if the worker prepares it for the next call anyway
	preparedAt      time.Time // when the last request with a prepared folder arrived
	forOneCall      bool      // the worker prepares the folder again after this request
	canReuseRequest bool      // the user's code holds no memory of this request, so the next one can reuse it
	calls           int       // finished calls since the start of the process
	allocations     gcpace.AllocationCounter
}

func serveCalls() {
	servingGoroutine = goroutineID()
	s := &server{temp: newTempFolders()} // first, so that newFiles counts its descriptors as initial ones
	s.files = newFiles()
	s.goroutines = newGoroutines()
	s.allocations.Take() // starts the count
	worker.ready()
	for {
		s.canReuseRequest = false
		s.answer(worker.nextRequest())
		worker.endRequest(s.canReuseRequest)
	}
}

// answer calls a function for the inputs of a request, and sends the response. It stops after a
// call that has panicked or left something harmful behind, because the next one could fail for
// that.
func (s *server) answer(req *protocol.Request) {
	s.isInJob = req.Job != ""
	resp := &protocol.Response{Number: req.Number}
	finished := false // stays false after a panic or runtime.Goexit
	defer func() {
		if !finished {
			failure := abortReason(recover())
			resp.Results = append(resp.Results, protocol.Result{Error: clipMessage(failure)})
			resp.Spent = true
		}
		worker.callMu.Lock() // no goroutine of the call may send a frame after the response
		worker.limitLastArguments()
		if !resp.Spent { // a spent process keeps the lock, which blocks such goroutines until it ends
			current.Store(nil)
			worker.callMu.Unlock()
		}
		resp.IgnoresStops = ignoresStops()
		resp.Allocated += s.allocations.Take()
		worker.send(protocol.FrameResponse, resp.Append)
	}()
	if req.Method != nil && answerMethod != nil {
		answerMethod(s, req, resp)
	} else if c, err := newCaller(req); err == nil {
		s.callEach(c, req, resp)
	} else {
		resp.Refusal = err.Error()
	}
	finished = true
}

// callEach calls the function for each input of a request. If a call has changed the private
// folder, the worker restores the folder before the next call. callEach stops early if the process
// must end, or if the request's time is over.
func (s *server) callEach(c *caller, req *protocol.Request, resp *protocol.Response) {
	inputs := req.Inputs
	if len(inputs) == 0 && len(c.args) == 0 {
		inputs = [][]byte{nil} // a function without parameters is called once
	}
	s.enterFolder(req)
	resp.Type = c.resultType()
	resp.Results = make([]protocol.Result, 0, len(inputs))
	task := &Task{Request: req}
	began := time.Now()
	var (
		elapsed     time.Duration // from began to the end of the last call
		announcedAt time.Duration // from began to the last frame that has restarted the worker's timeout
		resultBytes int           // of the results so far
		dirty       bool          // the last call has changed the private folder
	)
	current.Store(task)
	for i, input := range inputs {
		worker.callMu.Lock()
		task.input, task.submitted = req.Skipped+i, false
		task.abandon = s.abandoner(resp)
		if dirty {
			_, _ = worker.call(protocol.FrameClean, emptyBody) // the worker ends the process if it fails
			s.folderSnapshot = takeSnapshot()
			announcedAt = time.Since(began)
		} else if elapsed-announcedAt >= inputInterval {
			worker.send(protocol.FrameNextInput, emptyBody)
			announcedAt = elapsed
		}
		worker.callMu.Unlock()
		c.exact = nil
		if i < len(req.Exact) {
			c.exact = req.Exact[i]
		}
		result := c.call(input)
		elapsed = time.Since(began)
		yields := req.YieldAfter > 0 && elapsed >= req.YieldAfter
		isLast := i == len(inputs)-1 || yields
		dirty = s.checkFolder(task, isLast)
		resp.Results = append(resp.Results, result)
		resultBytes += len(result.JSON) + len(result.Encoded) + len(result.Error) + len(result.Missing)
		yieldsForSize := resultBytes >= protocol.YieldBytes && req.YieldAfter > 0 && !isLast
		isFull := resultBytes > protocol.MaxResults || yieldsForSize
		resp.Spent = isFull || s.mustEnd(dirty, isLast)
		if resp.Spent {
			return
		}
		if yields {
			break
		}
		if !onlyComputes { // the checks may have waited for goroutines, which must not shorten the next timeout
			elapsed = time.Since(began)
		}
	}
	resp.Tidy = !dirty
	resp.Lingering = s.goroutines.lingering
}

// abortReason describes why a call has not returned. The deferred function that has recovered must
// call it.
func abortReason(recovered any) string {
	if recovered == nil {
		return "the function ended early: it called runtime.Goexit"
	}
	message := fmt.Sprint("panic: ", recovered)
	if stack := userStack(); len(stack) > 0 {
		message += " (at " + strings.Join(stack, ", ") + ")"
	}
	return message
}

// userStack returns the positions between a panic and the call of the user's function, innermost
// first.
func userStack() (stack []string) {
	hostPrefix := reflect.TypeFor[server]().PkgPath() + "."
	pcs := make([]uintptr, 100)
	frames := runtime.CallersFrames(pcs[:runtime.Callers(0, pcs)])
	for more := true; more && len(stack) < maxStackLines; {
		var f runtime.Frame
		f, more = frames.Next()
		pkg, _, _ := strings.Cut(f.Function, ".")
		isOfGo := pkg == "runtime" || pkg == "reflect" || strings.HasPrefix(pkg, "internal/")
		if !isOfGo && !strings.HasPrefix(f.Function, hostPrefix) {
			stack = append(stack, fmt.Sprintf("%s:%d", f.File, f.Line))
		}
	}
	return stack
}

// clipMessage shortens an error message. The worker repairs a character that is cut.
func clipMessage(message string) string { return message[:min(len(message), protocol.MaxMessage)] }
