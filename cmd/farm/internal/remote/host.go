package remote

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"farm/cmd/farm/internal/remote/tunnel"
)

const (
	// The pause before another login doubles between these times. A worker that is ready or resumed resets it.
	pauseMin = 200 * time.Millisecond
	pauseMax = 10 * time.Second
	// endTimeout is the time that a worker has to return its attempts and end.
	endTimeout = 8 * time.Second
)

// host keeps the worker on one machine running and connected. Only the goroutine of run uses it.
type host struct {
	*Fleet
	name    string
	hello   tunnel.Hello
	settle  func() // tells Await that this host needs no more waiting
	pause   time.Duration
	started time.Time // of the newest worker; zero before the first
	lost    bool      // the user knows that the connection is lost
}

func (f *Fleet) newHost(name string, settle func()) *host {
	hello := tunnel.Hello{Key: rand.Text(), Token: f.token.text, Args: f.workerArgs(workerName(name))}
	return &host{Fleet: f, name: name, hello: hello, settle: sync.OnceFunc(settle), pause: pauseMin}
}

func (h *host) tell(level slog.Level, format string, args ...any) {
	h.notify(Notice{h.name, level, fmt.Sprintf(format, args...)})
}

// run returns when the worker has ended or must end, and reports whether the host has failed. It tries only once if no
// worker has ever run there, because repeated logins with a wrong key can lock an account.
func (h *host) run() (failed bool) {
	defer h.settle()
	for {
		last, err := h.session()
		switch {
		case last.Kind == tunnel.Failed && h.draining.Err() == nil && h.token.revivedSince(h.ending, h.started):
			h.lost = true
			h.tell(slog.LevelWarn, "its worker has ended, because the farm was away until the token expired")
		case err == nil:
			h.tellEnd(last)
			return last.Kind == tunnel.Failed
		case h.started.IsZero() && h.draining.Err() != nil:
			h.tell(slog.LevelWarn, "not used, because it was not ready in time")
			return false
		case h.started.IsZero():
			h.tell(slog.LevelWarn, "not used: %v", err)
			return true
		case !h.lost && h.ending.Err() == nil:
			h.lost = true
			h.tell(slog.LevelWarn, "the connection is lost, and farm tries to restore it: %v", err)
		}
		h.settle()
		if !sleep(h.ending, h.pause) {
			h.tell(slog.LevelWarn, "not connected; if its worker still runs, it ends by itself")
			return false
		}
		h.pause = min(2*h.pause, pauseMax)
		_ = h.token.renew(h.ending) // a new worker needs that if this machine has slept; keep reports errors
	}
}

func (h *host) tellEnd(last tunnel.Event) {
	switch {
	case last.Text != "":
		h.tell(slog.LevelWarn, "its worker has failed: %s", last.Text)
	case last.Kind == tunnel.Failed:
		h.tell(slog.LevelWarn, "its worker has failed")
	case h.draining.Err() == nil:
		h.tell(slog.LevelInfo, "its worker has ended")
	}
}

// session connects to the worker, and returns its last event. After an error the worker may still run.
func (h *host) session() (last tunnel.Event, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	needed := h.draining
	if !h.started.IsZero() {
		needed = h.ending
	}
	keep := context.AfterFunc(needed, cancel)
	l, err := h.reach(ctx)
	keep()
	if err != nil {
		return last, err
	}
	defer l.stop()
	defer context.AfterFunc(h.ending, func() { time.AfterFunc(endTimeout, cancel) })()
	if err := l.attach(); err != nil {
		return last, err
	}
	client, err := tunnel.Connect(l, h.hello, h.nodes.dial)
	if err != nil {
		return last, l.explain()
	}
	defer context.AfterFunc(h.draining, func() { client.Send(tunnel.Drain) })()
	defer context.AfterFunc(h.ending, func() { client.Send(tunnel.End) })()
	for {
		e, err := client.Next()
		if err != nil {
			return last, l.explain()
		}
		if e.Kind == tunnel.Ended || e.Kind == tunnel.Failed {
			return e, nil
		}
		h.follow(e)
	}
}

// follow handles an event that is not the last one.
func (h *host) follow(e tunnel.Event) {
	switch e.Kind {
	case tunnel.Started:
		if h.lost {
			h.tell(slog.LevelInfo, "connected again, with a new worker")
		}
		h.started, h.lost = time.Now(), false
	case tunnel.Resumed:
		h.tell(slog.LevelInfo, "connected again; its worker has kept running")
		h.lost, h.pause = false, pauseMin
	case tunnel.Output: // a worker prints only that it is ready
		h.pause = pauseMin
		h.ready(h.name, e.Text)
		h.settle()
	default:
		h.notify(noticeOf(h.name, e.Text))
	}
}

// reach returns a login to the host, which has the binary and has greeted.
func (h *host) reach(ctx context.Context) (*login, error) {
	l, g, err := h.logIn(ctx)
	if err != nil || g.hasBinary {
		return l, err
	}
	h.tell(slog.LevelInfo, "copying farm (%d MB), once for this version", h.binary.size/1e6)
	err = l.install(h.binary)
	l.stop()
	if err != nil {
		return nil, err
	}
	l, g, err = h.logIn(ctx)
	if err == nil && !g.hasBinary {
		l.stop()
		return nil, fmt.Errorf("the copy of farm is gone at the next login: %s may lead to several machines", h.name)
	}
	return l, err
}

func (h *host) logIn(ctx context.Context) (*login, greeting, error) {
	release, err := h.takeTurn(ctx)
	if err != nil {
		return nil, greeting{}, err
	}
	defer release()
	l, err := startLogin(ctx, h.name, h.binary.command())
	if err != nil {
		return nil, greeting{}, err
	}
	g, err := l.greet()
	if err != nil {
		l.stop()
		return nil, g, err
	}
	return l, g, nil
}
