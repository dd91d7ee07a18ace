package worker

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/worker/internal/outcome"
)

// fakeArg makes the test binary a child with the script engine below instead of package
// live. Scripts can do things that cells cannot.
const fakeArg = "script-child"

// bareArg is like fakeArg, but the child has only the confinement of the thread that
// started it.
const bareArg = "bare-child"

// sleeperArg makes the test binary wait until it is killed.
const sleeperArg = "sleeper"

func newScript(h host) engine { return &script{h: h, items: map[string][]byte{}} }

func TestMain(m *testing.M) {
	arg := ""
	if len(os.Args) > 1 {
		arg = os.Args[1]
	}
	switch child := os.Getenv(childEnv) != ""; {
	case child && arg == fakeArg:
		os.Exit(runChild(newScript))
	case child && arg == bareArg:
		os.Exit(answerRequests(newScript, childLimits{}, nil))
	case arg == sleeperArg:
		time.Sleep(time.Hour)
		return
	}
	if len(os.Args) > 1 && os.Args[1] == lonelyArg {
		runLonelyWorker()
		return
	}
	Child()
	os.Exit(m.Run())
}

// script is an engine for cells with one command per line. It keeps the namespace as items.
type script struct {
	h     host
	items map[string][]byte
}

// These variables keep the memory of the commands "use" and "leak" from the garbage collector.
var used, leaked []byte

func (s *script) restore(items map[string][]byte) error {
	if _, bad := items["v/broken"]; bad {
		return fmt.Errorf("broken items")
	}
	s.items = maps.Clone(items)
	if s.items == nil {
		s.items = map[string][]byte{}
	}
	return nil
}

func (s *script) update(d delta) error {
	maps.Copy(s.items, d.Put)
	for _, k := range d.Delete {
		delete(s.items, k)
	}
	return nil
}

func (s *script) run(ctx context.Context, req *request) *response {
	if len(req.omitted) > 0 && req.mayPatch {
		return &response{failure: &outcome.Failure{Kind: outcome.Incomplete}, neededValues: req.omitted}
	}
	resp := &response{delta: delta{Put: map[string][]byte{}}}
	defer func() { used = nil }()
	if req.call != "" {
		resp.value = []byte(strconv.Quote(req.call))
		resp.results.JSON = req.inputs
	}
	if req.setVariable != "" {
		resp.delta.Put["v/"+req.setVariable] = req.value
	}
	for line := range strings.Lines(req.source) {
		verb, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		if f := s.do(ctx, verb, rest, resp); f != nil {
			return &response{failure: f, retireChild: ctx.Err() != nil}
		}
	}
	if req.namespace != "" {
		_ = s.update(resp.delta)
	}
	return resp
}

func (s *script) do(ctx context.Context, verb, rest string, resp *response) *outcome.Failure {
	switch verb {
	case "append": // name of the variable, text
		k, text, _ := strings.Cut(rest, " ")
		resp.delta.Put["v/"+k] = append(append([]byte(nil), s.items["v/"+k]...), text...)
	case "grow": // name of the variable, size in bytes
		k, size, _ := strings.Cut(rest, " ")
		n, _ := strconv.Atoi(size)
		resp.delta.Put["v/"+k] = pseudoRandomBytes(n)
	case "del":
		resp.delta.Delete = append(resp.delta.Delete, "v/"+rest)
	case "value":
		resp.value, resp.valueType = []byte(rest), "any"
	case "get":
		resp.value, _ = json.Marshal(string(s.items["v/"+rest]))
	case "pid":
		resp.value = []byte(strconv.Itoa(os.Getpid()))
	case "print":
		fmt.Fprint(s.h.stdout, rest)
	case "eprint":
		fmt.Fprint(s.h.stderr, rest)
	case "probe":
		resp.value, _ = json.Marshal(probe(rest))
	case "submit": // number of tasks, bytes of each one
		n, size := 0, 0
		_, _ = fmt.Sscan(rest, &n, &size)
		for range n {
			b, _ := proto.Marshal(&api.Submit{Work: &api.Work{Source: string(make([]byte, size))}})
			resp.submitted = append(resp.submitted, b)
		}
	case "garble": // a submission that cannot be decoded
		resp.submitted = append(resp.submitted, []byte(rest))
	case "progress":
		s.h.progress(3, 3)
	case "hold": // reports the ID of its process as its progress, and continues after a SIGUSR1
		released := make(chan os.Signal, 1)
		signal.Notify(released, syscall.SIGUSR1)
		s.h.progress(os.Getpid(), os.Getpid())
		<-released
	case "wait":
		<-ctx.Done()
		return &outcome.Failure{Kind: outcome.Cancelled}
	case "fail":
		kind, message, _ := strings.Cut(rest, " ")
		return &outcome.Failure{Kind: kind, Message: message, Permanent: kind == outcome.Compile}
	case "spawn": // a process that could outlive the child
		exe, _ := os.Executable()
		cmd := exec.Command(exe, sleeperArg)
		if err := cmd.Start(); err != nil {
			return &outcome.Failure{Kind: outcome.Internal, Message: err.Error()}
		}
		resp.value = []byte(strconv.Itoa(cmd.Process.Pid))
	default:
		hostile(verb, rest)
	}
	return nil
}

// pseudoRandomBytes returns n pseudo-random bytes.
func pseudoRandomBytes(n int) []byte {
	b := make([]byte, n)
	seed := uint64(n)
	for i := range b {
		seed = seed*6364136223846793005 + 1442695040888963407
		b[i] = byte(seed >> 56)
	}
	return b
}

// probe tries something that a child must not be able to do, and returns the result.
// Systems with confinement replace it.
var probe = func(what string) string { return "no probe " + what }

// hostile runs commands that end a child or misuse it.
func hostile(verb, rest string) {
	n, _ := strconv.Atoi(rest)
	switch verb {
	case "sleep": // ignores cancellation
		d, _ := time.ParseDuration(rest)
		time.Sleep(d)
	case "exit":
		os.Exit(n)
	case "signal":
		_ = syscall.Kill(os.Getpid(), syscall.Signal(n))
		time.Sleep(time.Minute)
	case "panic":
		go func() { panic(rest) }()
		time.Sleep(time.Minute)
	case "stack":
		fmt.Println(recurse(1))
	case "memory":
		var keep [][]byte
		for {
			b := make([]byte, 16<<20)
			for i := 0; i < len(b); i += 4096 {
				b[i] = 1
			}
			keep = append(keep, b) //nolint:staticcheck // it holds the memory
		}
	case "threads": // each one occupies a thread
		var all sync.WaitGroup
		all.Add(n)
		for range n {
			go func() {
				runtime.LockOSThread()
				all.Done()
				select {}
			}()
		}
		all.Wait()
	case "use": // number of bytes, which stay in use until the attempt ends
		b := make([]byte, n)
		for i := 0; i < n; i += 4096 {
			b[i] = 1
		}
		used = b
	case "leak": // number of bytes, which outlast the attempt
		leaked = append(leaked, make([]byte, n)...)
	case "garbage":
		_, _ = syscall.Write(responseFD, []byte(strings.Repeat("\xff", 100)))
	case "short": // a frame that never ends
		_, _ = syscall.Write(responseFD, []byte{100, 0, 0, 0, frameResponse, 1, 2, 3})
		os.Exit(0)
	case "close":
		for fd := range responseFD + 1 {
			_ = syscall.Close(fd)
		}
		time.Sleep(time.Minute)
	case "flood":
		b := []byte(strings.Repeat("x", 1000))
		for ; n > 0; n -= len(b) {
			_, _ = os.Stdout.Write(b[:min(n, len(b))])
			_, _ = os.Stderr.Write(b[:min(n, len(b))])
		}
	case "leave":
		go func() {
			for {
				_, _ = os.Stdout.WriteString("leftover ")
				time.Sleep(100 * time.Microsecond)
			}
		}()
	default:
		panic("script: " + verb)
	}
}

func recurse(n int) int {
	var pad [1000]byte
	pad[n%1000] = byte(n)
	return recurse(n+1) + int(pad[(n+1)%1000]) //nolint:staticcheck // it overflows the stack, as asked
}
