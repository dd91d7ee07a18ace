// Package protocol has the messages between a worker and the process of a program.
//
// Both sides exchange the frames of package frame over two pipes. The process sends FrameReady, and
// then answers one Request at a time. Before its Response it can send other frames, and for some of
// them it waits for a FrameReply. A process for the function main gets one Request, and answers it
// with its exit code.
//
// A task calls a function, or a method of a struct (the receiver) whose fields are the variables of
// a namespace. A unit is the encoded data of fields that share memory. Each optional part of a
// request begins with a byte, its mark, so that earlier programs can ignore it.
//
// A program contains this package as it was at its build, and may run on a much later worker. So a
// worker must keep speaking every Version that a release had.
package protocol

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/work/round"
)

// Version is the version of the protocol. It begins the body of FrameReady. Up to six bools follow
// it, each true. In their order, they mean that the process renews TMPDIR itself, and that it
// knows Method.Object, Request.YieldAfter, Method.Keep with Method.Encode, Method.Further, and
// FrameRequestInArea.
const Version = 1

// Descriptors of the pipes in the process.
const (
	RequestFD  = 3
	ResponseFD = 4
)

// The process of a method shares a file in memory with its worker, the area. Large messages reach
// it through the area, because a pipe copies each byte twice, and switches between the processes
// for each filling. The worker writes to the area only between two exchanges.
const (
	AreaFD    = 5
	AreaBytes = 16 << 20
)

// Types of frames to the process.
const (
	FrameRequest = 1
	FrameReply   = 2 // an error message, which can be empty, and data
	// FrameRequestInArea has only a size. A FrameRequest of that size is at the start of the area.
	FrameRequestInArea = 3
)

// Types of frames from the process.
const (
	FrameReady      = 1
	FrameResponse   = 2
	FrameProgress   = 3 // done and total
	FrameNextInput  = 4 // the timeout begins again
	FrameCheckpoint = 5 // the index of the input, and data to save or none to load; the reply has the loaded data
	FrameSubmit     = 6 // the index of the input, and the JSON of a farm.Task with its Needs and Options; the reply has the ID
	FrameClean      = 7 // the next input needs its folder as it was at the start; the reply is empty
	// FrameContext tells the worker whether the following calls have a context. To end their
	// attempt, the worker closes the pipe for requests, and waits a moment before it kills the
	// process.
	FrameContext = 8
	FrameTemp    = 9 // one of the following events; it needs Setting.ReadsTemp

	// The following frames need Request.Method.

	// FrameBind describes the receiver's struct to the worker, as the JSON of a schema.Receiver.
	// The reply has two lists of strings from schema.Binding: New, and then Instances unless that
	// list is empty.
	FrameBind  = 10
	FrameLoad  = 11 // the reply has the next Field that the process lacks, or nothing; see also Method.Object
	FrameStore = 12 // a Change; there is no reply
	// FrameSend is like FrameSubmit, with a namespace, a function and the encoded arguments in
	// place of the JSON. With Setting.ExactReplies, that JSON can follow them, for the options.
	FrameSend  = 13
	FrameWhole = 14 // a changes.Whole; there is no reply. It needs Setting.ReadsWhole
	// FramePhase has a gcpace.Phase and the bytes that the process holds; the reply has its limit
	// for the Go runtime. It needs Setting.Memory.
	FramePhase = 15
	// FrameRemove takes the place of all FrameStore if the method removes its namespace. There is
	// no reply. It needs Method.MayRemove.
	FrameRemove = 16
	// FrameCancelTimer has the index 0 and the name of a timer; the reply is empty. It needs
	// Method.MayBind.
	FrameCancelTimer = 17
	// FrameVote stands for farm.VoteToStop; the reply is empty. It needs Request.Place.
	FrameVote = 18
	// FramePost has the namespace, the function and the arguments of a message. Each argument
	// begins with a bool. False is followed by the bytes of the argument. True repeats the last
	// argument that the call has posted in this position. There is no reply. It needs Method.Posts.
	FramePost = 19
	// FrameNextDirectMessage tells the worker that the process begins to deliver the next direct
	// message in Method.Further. There is no reply.
	FrameNextDirectMessage = 20
)

// Events in FrameTemp.
const (
	TempHidden      = 1 // from now on, TMPDIR lacks files that earlier calls have left; only from programs of release 0.5
	TempEndsProcess = 2 // the process ends, because it cannot keep such files from the next call
)

// IsCache reports whether an entry at the top of HOME belongs to a tool, such as .cache, .config or
// the modules of Go.
func IsCache(name string) bool {
	return strings.HasPrefix(name, ".") || name == "go" || name == "Library"
}

// Unsendable takes the place of a task in FrameSubmit if JSON cannot represent that task. It makes
// the attempt fail. A worker that does not know it refuses it as an empty task.
type Unsendable struct {
	Reason string `json:"Unsendable"`
}

// Limits in bytes. They equal those of cells.
const (
	MaxResult  = 64 << 20  // the JSON of one result, and the same for its encoded form
	MaxResults = 240 << 20 // all results of a task
	MaxMessage = 16 << 10  // an error
)

// Variable is the name of the environment variable that has the Setting of a process.
const Variable = "FARM_PROGRAM"

// Setting is what a process knows before its first frame. Each flag other than Main announces a
// part of the protocol. Workers always set these flags, because the stored executables of earlier
// releases check them.
type Setting struct {
	Main       bool // the process runs the function main
	StackBytes int  // limit of each goroutine
	// ReadsOptions reports whether the worker reads farm.Options in FrameSubmit.
	ReadsOptions bool
	// Lasting reports whether the worker keeps the temporary folder between calls, and reads
	// Response.Lingering.
	Lasting bool
	// EndsContexts reports whether the worker knows FrameContext.
	EndsContexts bool
	// ReadsTemp reports whether the worker knows FrameTemp.
	ReadsTemp bool
	// ExactReplies reports whether the worker reads options in FrameSend, and sends
	// Dependency.Encoded.
	ExactReplies bool
	// ReadsWhole reports whether the worker knows FrameWhole.
	ReadsWhole bool
	// Memory has the bytes for each task. It is 0 unless the worker knows FramePhase.
	Memory int64
	// Borrows reports whether the worker reads Response.Lendable.
	Borrows bool
	// ReadsSignals reports whether the worker reads Response.IgnoresStops.
	ReadsSignals bool
	// ReadsZones reports whether the worker takes Result.Encoded in a job without a fold. Release 0.12
	// does not.
	ReadsZones bool
}

// String returns the value of Variable.
func (s Setting) String() string {
	return fmt.Sprint(s.Main, s.StackBytes, s.ReadsOptions, s.Lasting, s.EndsContexts, s.ReadsTemp, s.ExactReplies, s.ReadsWhole, s.Memory, s.Borrows,
		s.ReadsSignals, s.ReadsZones)
}

// ParseSetting is the opposite of String. It ignores what a later worker appends.
func ParseSetting(text string) (s Setting, ok bool) {
	n, _ := fmt.Sscan(text, &s.Main, &s.StackBytes, &s.ReadsOptions, &s.Lasting, &s.EndsContexts, &s.ReadsTemp, &s.ExactReplies, &s.ReadsWhole, &s.Memory,
		&s.Borrows, &s.ReadsSignals, &s.ReadsZones)
	const fieldsOfLastRelease = 11
	return s, n >= fieldsOfLastRelease
}

// Dependency is the result of a task after which the task runs.
type Dependency struct {
	JSON    []byte
	Type    string // as in api.Dependency
	Missing string // reason why JSON is empty
	Encoded []byte // as in api.Dependency
}

// FolderState describes the private folder at the start of a request.
type FolderState byte

// States of the private folder.
const (
	FolderUnchanged  FolderState = iota // it is as the last request has left it
	FolderPrepared                      // the worker has filled it anew
	FolderForOneCall                    // the same, and it will do so again, so the process need not look for changes
)

// Request asks the process to call a function for inputs, or describes the task of the function
// main.
type Request struct {
	Number       uint64 // among the requests to this process
	Task, Job    string
	Attempt      uint32
	ScheduledFor int64 // Unix time in nanoseconds; 0 unless a schedule has submitted the task
	Args         map[string]string
	After        map[string]Dependency // by task ID
	CPUs         int
	Memory       int64
	Units        map[string][]string // the units of counted resources that the task holds, such as GPUs

	Call    string   // name of the function or method
	Inputs  [][]byte // JSON; without any, a function without parameters is called once
	Exact   [][]byte // by input: the exact results of an earlier stage in it, from frame.AppendExact; can be empty or missing
	Skipped int      // inputs of the task that other processes have answered
	ForFold bool     // a fold gets the results
	Strict  bool     // refuse JSON with fields that a type lacks
	Folder  FolderState
	Method  *Method     // nil unless the task has a namespace
	Place   round.Place // only with Method; see round.Pipe for its group

	// YieldAfter is the time after which the process starts no further input; 0: it runs all.
	YieldAfter time.Duration
}

// HasOnlyArguments reports whether the arguments of methods are the only part of a decoded request
// that shares memory with its frame.
func (r *Request) HasOnlyArguments() bool {
	return r.Method != nil && r.Method.Exact && len(r.After) == 0
}

// Append appends the body of the frame.
func (r *Request) Append(b []byte) []byte { return r.AppendGathered(b, nil) }

// AppendGathered is like Append, but leaves large arguments to g.
func (r *Request) AppendGathered(b []byte, g *frame.Gather) []byte {
	b = wire.AppendString(wire.AppendString(wire.AppendUint(b, r.Number), r.Task), r.Job)
	b = wire.AppendInt(wire.AppendUint(b, uint64(r.Attempt)), r.ScheduledFor)
	b = frame.AppendMap(b, r.Args, wire.AppendString)
	b = frame.AppendMap(b, r.After, func(b []byte, d Dependency) []byte {
		return wire.AppendString(wire.AppendString(wire.AppendBytes(b, d.JSON), d.Type), d.Missing)
	})
	b = wire.AppendInt(wire.AppendInt(b, int64(r.CPUs)), r.Memory)
	b = frame.AppendMap(b, r.Units, frame.AppendStrings)
	b = frame.AppendBlobs(wire.AppendString(b, r.Call), r.Inputs)
	b = wire.AppendUint(b, uint64(r.Skipped))
	b = wire.AppendBool(wire.AppendBool(b, r.ForFold), r.Strict)
	b = append(b, byte(r.Folder))
	// The optional parts follow, in the order in which ReadRequest expects them.
	b = r.Method.append(b, g)
	b = r.appendEncoded(b)
	b = r.Method.appendObject(b)
	b = r.Method.appendBindings(b)
	if r.Place.Round > 0 {
		b = r.Place.Append(append(b, placeMark))
	}
	if r.YieldAfter > 0 {
		b = wire.AppendInt(append(b, yieldMark), int64(r.YieldAfter))
	}
	if r.Exact != nil {
		b = frame.AppendBlobs(append(b, exactMark), r.Exact)
	}
	b = r.Method.appendRead(b)
	b = r.Method.appendWorkingCopy(b)
	b = r.Method.appendPosts(b)
	return r.Method.appendFurther(b, g)
}

// yieldMark begins Request.YieldAfter.
const yieldMark = 12

// exactMark begins Request.Exact.
const exactMark = 14

// placeMark begins the place of a method in its step. An earlier program ignores it.
const placeMark = 9

// encodedMark begins the encoded results of the dependencies. An earlier program takes it for the
// lack of a method.
const encodedMark = 2

// appendEncoded appends the encoded results of the dependencies, if there are any.
func (r *Request) appendEncoded(b []byte) []byte {
	encoded := map[string][]byte{}
	for id, d := range r.After {
		if len(d.Encoded) > 0 {
			encoded[id] = d.Encoded
		}
	}
	if len(encoded) == 0 {
		return b
	}
	return frame.AppendMap(append(b, encodedMark), encoded, wire.AppendBytes)
}

func (r *Request) readEncoded(in *wire.Reader) {
	if !skipMark(in, encodedMark) {
		return
	}
	for id, encoded := range frame.ReadMap(in, in.Bytes) {
		if d, known := r.After[id]; known {
			d.Encoded = encoded
			r.After[id] = d
		}
	}
}

// skipMark reports whether an optional part of a request follows, and skips its mark.
func skipMark(in *wire.Reader, mark byte) bool {
	rest := in.Rest()
	return len(rest) > 0 && rest[0] == mark && in.Byte() == mark
}

// ReadRequest is the opposite of Append. It ignores what a later worker appends.
func ReadRequest(body []byte) (*Request, error) {
	in := wire.NewReader(body)
	r := &Request{Number: in.Uint(), Task: in.String(), Job: in.String(), Attempt: uint32(in.Uint()), ScheduledFor: in.Int()}
	r.Args = frame.ReadMap(in, in.String)
	r.After = frame.ReadMap(in, func() Dependency { return Dependency{JSON: in.Bytes(), Type: in.String(), Missing: in.String()} })
	r.CPUs, r.Memory = int(in.Int()), in.Int()
	r.Units = frame.ReadMap(in, func() []string { return frame.ReadStrings(in) })
	r.Call, r.Inputs = in.String(), frame.ReadBlobs(in)
	r.Skipped, r.ForFold, r.Strict, r.Folder = int(in.Uint()), in.Bool(), in.Bool(), FolderState(in.Byte())
	r.Method = readMethod(in)
	r.readEncoded(in)
	r.Method.readObject(in)
	r.Method.readBindings(in)
	if skipMark(in, placeMark) {
		r.Place = round.Read(in)
	}
	if skipMark(in, yieldMark) {
		r.YieldAfter = time.Duration(in.Int())
	}
	if skipMark(in, exactMark) {
		r.Exact = frame.ReadBlobs(in)
	}
	if r.Method != nil {
		r.Method.Read = skipMark(in, readMark)
		r.Method.readWorkingCopy(in)
		if skipMark(in, postsMark) {
			r.Method.Posts = readPosts(in)
		}
		r.Method.readFurther(in)
	}
	return r, in.Err()
}

// Result is the outcome of one call. It has JSON, Missing or Error, or JSON that lacks
// data together with Missing.
type Result struct {
	JSON    []byte
	Encoded []byte // the value in the encoding of package codec: with Method.Exact, and in a job unless JSON has it exactly
	Missing string // reason why the value has no JSON, or why its JSON lacks data
	Error   string
}

// Response has the results of the first inputs of a request. If there are further inputs, the
// process has yielded, or Spent is set and the worker gives them to another process.
type Response struct {
	Number    uint64 // as in the request
	Refusal   string // reason why the program cannot run the request at all
	Results   []Result
	Type      string // of the results, if a fold gets them and it consists of predeclared types
	Spent     bool   // the process must not be used again
	Tidy      bool   // the folders are as the worker has prepared them
	Allocated int64  // bytes that it has allocated for the request
	// Lingering reports whether goroutines that calls have started still run the user's code. It
	// needs Setting.Lasting.
	Lingering bool
	// Answer reports whether the error of a method is for its caller: the method has returned it,
	// or the arguments do not fit. It needs Method.Answers.
	Answer bool
	// Lendable reports whether the receiver of a method has only stored fields, so that reads and
	// calls can share it. It needs Setting.Borrows. The programs of earlier releases never set it.
	Lendable bool
	// IgnoresStops reports that the process ignores SIGHUP, SIGINT and SIGTERM. It needs
	// Setting.ReadsSignals.
	IgnoresStops bool
}

// Append appends the body of the frame.
func (r *Response) Append(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(wire.AppendUint(b, r.Number), r.Refusal), r.Type)
	b = wire.AppendBool(wire.AppendBool(b, r.Spent), r.Tidy)
	b = wire.AppendInt(b, r.Allocated)
	b = wire.AppendUint(b, uint64(len(r.Results)))
	for i := range r.Results {
		result := &r.Results[i]
		b = wire.AppendBytes(wire.AppendBytes(b, result.JSON), result.Encoded)
		b = wire.AppendString(wire.AppendString(b, result.Missing), result.Error)
	}
	flags := []bool{r.Lingering, r.Answer, r.Lendable, r.IgnoresStops}
	// The flags after the last true one are omitted, and a reader takes them as false.
	for ; slices.Contains(flags, true); flags = flags[1:] {
		b = wire.AppendBool(b, flags[0])
	}
	return b
}

// ReadResponse is the opposite of Append. It accepts at most maxResults results.
func ReadResponse(body []byte, maxResults int) (*Response, error) {
	in := wire.NewReader(body)
	r := &Response{Number: in.Uint(), Refusal: in.String(), Type: in.String(), Spent: in.Bool(), Tidy: in.Bool(), Allocated: in.Int()}
	n := in.Count()
	if n > maxResults {
		return nil, frame.ErrInvalid
	}
	r.Results = make([]Result, n)
	for i := range r.Results {
		r.Results[i] = Result{JSON: in.Bytes(), Encoded: in.Bytes(), Missing: in.String(), Error: in.String()}
	}
	r.Lingering = len(in.Rest()) > 0 && in.Bool()
	r.Answer = len(in.Rest()) > 0 && in.Bool()
	r.Lendable = len(in.Rest()) > 0 && in.Bool()
	r.IgnoresStops = len(in.Rest()) > 0 && in.Bool()
	return r, in.Done()
}

// YieldBytes is the size of the results at which a request with YieldAfter ends early, as
// mapjob.YieldBytes is for cells.
const YieldBytes = 8 << 20
