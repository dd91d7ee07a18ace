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

const (
	// inputInterval is the minimum time between two frames that announce an input, so that fast
	// inputs need none.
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
	if len(functions)+len(methods) == 0 {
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
	isInJob     bool     // the request is for a task of a job
	objects     *objects // nil unless the process calls methods
	goroutines  goroutines
	files       files
	temp        tempFolders
	folders     *snapshot // nil if the worker prepares them for the next call anyway
	prepared    time.Time // when the last request with a prepared folder arrived
	forOneCall  bool      // the worker prepares the folder again after this request
	copiesAll   bool      // the user's code has got only copies of the data in this request
	calls       int
	allocations gcpace.AllocationCounter
}

func serveCalls() {
	servingGoroutine = goroutineID()
	s := &server{temp: newTempFolders()} // its descriptors count as initial ones
	s.files, s.goroutines = newFiles(), newGoroutines()
	s.allocations.Take()
	worker.ready()
	for {
		s.copiesAll = false
		s.answer(worker.nextRequest())
		worker.endRequest(s.copiesAll)
	}
}

// answer calls a function for the inputs of a request, and sends the response. It stops after a
// call that has panicked or left something harmful behind, because the next one could fail for
// that.
func (s *server) answer(req *protocol.Request) {
	s.isInJob = req.Job != ""
	resp, finished := &protocol.Response{Number: req.Number}, false
	defer func() {
		if !finished {
			failure := abortion(recover())
			resp.Results, resp.Spent = append(resp.Results, protocol.Result{Error: clip(failure)}), true
		}
		worker.callMu.Lock() // no goroutine of the call may send a frame after the response
		worker.limitLastArguments()
		if !resp.Spent { // otherwise such goroutines wait for the end of the process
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
	resp.Type, resp.Results = c.resultType(), make([]protocol.Result, 0, len(inputs))
	task, began, size, dirty := &Task{Request: req}, time.Now(), 0, false
	var passed, announced time.Duration // from began to the end of the last call, and to the last restart of the timeout
	current.Store(task)
	for i, input := range inputs {
		worker.callMu.Lock()
		task.input, task.submitted = req.Skipped+i, false
		task.abandon = s.abandoner(resp)
		if dirty {
			_, _ = worker.call(protocol.FrameClean, emptyBody) // the worker ends the process if it fails
			s.folders, announced = takeSnapshot(), time.Since(began)
		} else if passed-announced >= inputInterval {
			worker.send(protocol.FrameNextInput, emptyBody)
			announced = passed
		}
		worker.callMu.Unlock()
		c.exact = nil
		if i < len(req.Exact) {
			c.exact = req.Exact[i]
		}
		r := c.call(input)
		passed = time.Since(began)
		yields := req.YieldAfter > 0 && passed >= req.YieldAfter
		last := i == len(inputs)-1 || yields
		dirty = s.checkFolder(task, last)
		resp.Results = append(resp.Results, r)
		size += len(r.JSON) + len(r.Encoded) + len(r.Error) + len(r.Missing)
		resp.Spent = size > protocol.MaxResults || s.leftBehind(dirty, last)
		if resp.Spent {
			return
		}
		if yields {
			break
		}
		if !onlyComputes { // the checks may have waited for goroutines, which must not shorten the next timeout
			passed = time.Since(began)
		}
	}
	resp.Tidy, resp.Lingering = !dirty, s.goroutines.lingering
}

// abortion describes why a call has not returned. The deferred function that has recovered must
// call it.
func abortion(recovered any) string {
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
	own := reflect.TypeFor[server]().PkgPath() + "."
	pcs := make([]uintptr, 100)
	frames := runtime.CallersFrames(pcs[:runtime.Callers(0, pcs)])
	for more := true; more && len(stack) < maxStackLines; {
		var f runtime.Frame
		f, more = frames.Next()
		pkg, _, _ := strings.Cut(f.Function, ".")
		if pkg != "runtime" && pkg != "reflect" && !strings.HasPrefix(pkg, "internal/") && !strings.HasPrefix(f.Function, own) {
			stack = append(stack, fmt.Sprintf("%s:%d", f.File, f.Line))
		}
	}
	return stack
}

// clip shortens an error message. The worker repairs a character that is cut.
func clip(message string) string { return message[:min(len(message), protocol.MaxMessage)] }
