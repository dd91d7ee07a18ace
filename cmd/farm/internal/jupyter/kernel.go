package jupyter

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"farm/cmd/farm/internal/jupyter/protocol"
	"farm/cmd/farm/internal/view/console"
)

type object = protocol.Object

// checkInterval is the interval at which the kernel checks its notebook, and the processes that it
// depends on.
const checkInterval = time.Second

// Causes of the end of a kernel.
var (
	errShutdown = errors.New("the kernel was shut down")
	errRestart  = errors.New("the kernel was restarted")
)

// kernel answers the requests of one notebook.
type kernel struct {
	log     *console.Streams // goes to the log of Jupyter
	link    Link
	cancel  context.CancelCauseFunc
	running atomic.Pointer[run] // nil between cells

	// Only the goroutine of the shell channel uses these fields, except for notebook.followFile.
	notebook       *notebook
	executionCount int       // number of the last cell
	failedAt       time.Time // cells that arrived before this time do not run
}

// Serve serves the sockets of a connection file until Jupyter ends the kernel.
func Serve(ctx context.Context, c Config) error {
	connection, err := protocol.ReadConfig(c.ConnectionFile)
	if err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	k := &kernel{log: c.Log, cancel: end, notebook: openNotebook(connection, c.ConnectionFile, c.Prefix)}
	k.link = c.NewLink(k.notebook.localFarm())
	defer k.link.Close()
	stopInterrupts := c.Log.OnInterrupt(k.interrupt)
	defer stopInterrupts()
	server, err := protocol.Listen(connection, c.Log.Message)
	if err != nil {
		return err
	}
	defer server.Close()

	var wg sync.WaitGroup
	wg.Go(func() { serve(ctx, server.Shell, k.answerShell) })
	wg.Go(func() { serve(ctx, server.Control, k.answerControl) })
	wg.Go(func() { k.followFile(ctx) })
	if os.Getenv("JPY_PARENT_PID") != "" { // Jupyter wants the kernel to end with it
		wg.Go(func() { k.endWithParent(ctx) })
	}
	wg.Wait()
	isRestart := errors.Is(context.Cause(ctx), errRestart)
	return k.notebook.close(k.link, isRestart)
}

// serve answers the requests of a channel one after the other.
func serve(ctx context.Context, requests <-chan *protocol.Request, answer func(context.Context, *protocol.Request) (object, error)) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case req := <-requests:
			req.Publish("status", object{"execution_state": "busy"})
			reply, err := answer(ctx, req)
			if err != nil {
				reply = object{"status": "error", "ename": "invalid", "evalue": err.Error(), "traceback": []string{}}
			}
			if reply != nil {
				req.Reply(reply)
			}
			req.Publish("status", object{"execution_state": "idle"})
		}
	}
}

// answerShell returns the reply to a request of the shell channel, or nil if it has none.
func (k *kernel) answerShell(ctx context.Context, req *protocol.Request) (object, error) {
	switch req.Type {
	case "execute_request":
		return withContent(req, func(c executeRequest) object { return k.execute(ctx, req, c) })
	case "complete_request":
		return withContent(req, func(c codeRequest) object { return k.complete(ctx, c) })
	case "inspect_request":
		return withContent(req, func(c codeRequest) object { return k.inspect(ctx, c) })
	case "is_complete_request":
		return withContent(req, isComplete)
	case "history_request":
		return object{"status": "ok", "history": []string{}}, nil
	case "comm_info_request":
		return object{"status": "ok", "comms": object{}}, nil
	case "comm_open": // the kernel has no widgets
		return withContent(req, func(c map[string]json.RawMessage) object {
			req.Publish("comm_close", object{"comm_id": c["comm_id"], "data": object{}})
			return nil
		})
	case "comm_msg", "comm_close":
		return nil, nil
	}
	return k.answerControl(ctx, req)
}

// answerControl is answerShell for the control channel, which also answers while a cell runs.
func (k *kernel) answerControl(_ context.Context, req *protocol.Request) (object, error) {
	switch req.Type {
	case "kernel_info_request":
		return object{
			"status": "ok", "protocol_version": protocol.Version, "implementation": "farm", "implementation_version": "1",
			"banner":        "Go on a farm. %help lists the commands of this kernel.",
			"language_info": object{"name": "go", "version": "1.27", "mimetype": "text/x-go", "file_extension": ".go"},
			"help_links":    []string{}, "supported_features": []string{},
		}, nil
	case "interrupt_request":
		k.interrupt()
		return object{"status": "ok"}, nil
	case "shutdown_request":
		return withContent(req, func(c struct{ Restart bool }) object {
			cause := errShutdown
			if c.Restart {
				cause = errRestart
			}
			k.cancel(cause)
			return object{"status": "ok", "restart": c.Restart}
		})
	}
	return nil, fmt.Errorf("the kernel does not know the request %s", console.QuoteStart(req.Type))
}

// withContent calls answer with the decoded content of a request.
func withContent[Content any](req *protocol.Request, answer func(Content) object) (object, error) {
	var c Content
	if err := json.Unmarshal(req.Content, &c); err != nil {
		return nil, fmt.Errorf("malformed %s: %w", req.Type, err)
	}
	return answer(c), nil
}

func (k *kernel) interrupt() {
	if r := k.running.Load(); r != nil {
		r.interrupt()
	}
}

// followFile records the saves and renames of the notebook, of which Jupyter tells a kernel
// nothing.
func (k *kernel) followFile(ctx context.Context) {
	runTicker(ctx, checkInterval, func() {
		if err := k.notebook.followFile(); err != nil {
			k.log.Message("%v", err)
		}
	})
}

// endWithParent ends the kernel if the process that has started it dies.
func (k *kernel) endWithParent(ctx context.Context) {
	parent := os.Getppid()
	runTicker(ctx, checkInterval, func() {
		if os.Getppid() != parent {
			k.cancel(errShutdown)
		}
	})
}

// runTicker calls do at an interval until ctx ends.
func runTicker(ctx context.Context, interval time.Duration, do func()) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			do()
		case <-ctx.Done():
			return
		}
	}
}

// startTicker calls do at an interval in the background. stop waits for the last call.
func startTicker(interval time.Duration, do func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { runTicker(ctx, interval, do) })
	return func() {
		cancel()
		running.Wait()
	}
}
