package remote

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"os/exec"
	"slices"
	"sync"
	"time"

	"farm/cmd/farm/internal/remote/slurm"
	"farm/cmd/farm/internal/remote/tunnel"
)

const (
	// The pause before another login doubles between these times. A worker that is ready or resumed
	// resets it.
	pauseMin = 200 * time.Millisecond
	pauseMax = 10 * time.Second
	// endTimeout is the time that a worker has to return its attempts and end.
	endTimeout = 8 * time.Second
	// readyTimeout is the time after which nobody waits for a first worker that has started but is
	// not ready.
	readyTimeout = 2 * time.Minute
	// maxFirstLogins limits the logins to a host that has never had a worker.
	maxFirstLogins = 6
	// maxReasons limits the different errors that the user hears during one loss of the connection,
	// apart from refusals.
	maxReasons = 5
	// lookEvery is the interval at which a host that refuses logins looks for a new shared
	// connection.
	lookEvery = time.Second
)

// host keeps the worker on one machine running and connected. Only the goroutine of run changes it.
type host struct {
	*Fleet
	name       string
	target     *target
	allocation *allocation                     // takes the place of target; can be nil
	process    func(context.Context) *exec.Cmd // returns the process of a login
	hello      tunnel.Hello
	settle     func()      // tells Await that this host needs no more waiting
	overdue    func() bool // stops the timer of readyTimeout

	access     access
	hadProblem bool  // a login was silent or the tunnel has broken, so shared connections matter
	route      route // of the newest login
	accepted   bool  // the newest login has reached the shell of the host
	pause      time.Duration
	started    time.Time // of the newest worker; zero before the first
	// The errors that the user has heard since the connection was lost; empty while it works.
	reasons []string
}

func (f *Fleet) newHost(name string, settle func()) *host {
	h := &host{Fleet: f, name: name, target: newTarget(f.ending, name), settle: sync.OnceFunc(settle), overdue: func() bool { return false },
		route: usualRoute, pause: pauseMin}
	h.process = func(ctx context.Context) *exec.Cmd {
		return h.target.ssh(ctx, f.binary.command(), h.target.loginOptions(h.route)...)
	}
	return h
}

func (h *host) tell(level slog.Level, format string, args ...any) {
	h.notify(Notice{h.name, level, fmt.Sprintf(format, args...)})
}

// needed returns the context that ends when another login has no purpose. A drain ends the logins
// to a host without a worker. A host with a worker needs logins for longer, because that worker
// must be told to end.
func (h *host) needed() context.Context {
	if h.started.IsZero() {
		return h.draining
	}
	return h.ending
}

// run returns when the worker has ended or must end, and reports whether the host has failed.
func (h *host) run() (failed bool) {
	h.hello = tunnel.Hello{Key: rand.Text(), Token: h.token.text, Args: h.workerArgs(workerName(h.name))}
	defer h.settle()
	defer h.expect(h.name, false)
	defer func() { h.overdue() }()
	for logins := 1; ; logins++ {
		last, err := h.session()
		expired := last.Kind == tunnel.Failed && h.draining.Err() == nil && h.token.revivedSince(h.ending, h.started)
		switch {
		case expired:
			h.reasons = []string{"its worker has ended, because the farm was away until the token expired"}
			h.tell(slog.LevelWarn, "%s", h.reasons[0])
		case err == nil:
			h.tellEnd(last)
			return last.Kind == tunnel.Failed
		case h.needed().Err() != nil: // no login is needed any more, so awaitRoute reports false
		case !h.survives(err, logins):
			return true
		}
		h.expect(h.name, true)
		if !h.awaitRoute() {
			h.tellAbsence()
			return false
		}
		// A new worker needs a renewed token if this machine has slept. token.keep reports errors.
		_ = h.token.renew(h.ending)
	}
}

// survives tells the user about the error of a login, and reports whether another login follows. A
// host that has never had a worker is tried again only after a transient error: a silent shared
// connection, or a server that is too busy for a login.
func (h *host) survives(err error, logins int) bool {
	o := outcome{route: h.route, accepted: h.accepted, cause: causeOf(err)}
	h.hadProblem = h.hadProblem || o.cause == silent || !h.started.IsZero()
	o.master = h.master()
	h.access.record(o, time.Now())
	bypasses := h.route == usualRoute && h.access.route(o.master, time.Now()) == ownRoute
	mayPass := bypasses || o.cause == turnedAway
	switch {
	case h.started.IsZero() && (!mayPass || logins == maxFirstLogins):
		h.tell(slog.LevelWarn, "not used: %v", err)
		return false
	case o.cause == refused:
		return h.tellRefusal(err)
	case !h.started.IsZero():
		h.tellLoss(err.Error())
	}
	if bypasses && !slices.Contains(h.reasons, bypassText) {
		h.reasons = append(h.reasons, bypassText)
		h.tell(slog.LevelWarn, bypassText)
	}
	return true
}

// master returns the present shared connection. It returns noMaster without looking as long as the
// logins have had no problem.
func (h *host) master() master {
	if !h.hadProblem {
		return noMaster
	}
	return h.target.master()
}

const bypassText = "the shared connection of ssh (ControlMaster) is silent, so farm logs in without it"

// tellLoss tells the user each new reason why the worker is not connected.
func (h *host) tellLoss(reason string) {
	switch {
	case len(h.reasons) == 0:
		h.tell(slog.LevelWarn, "the connection is lost, and farm tries to restore it: %s", reason)
	case len(h.reasons) >= maxReasons || slices.Contains(h.reasons, reason):
		return
	default:
		h.tell(slog.LevelWarn, "still not connected: %s", reason)
	}
	h.reasons = append(h.reasons, reason)
}

// tellRefusal warns that the host has refused a login. It reports whether farm will try to connect
// again.
func (h *host) tellRefusal(err error) (mayReturn bool) {
	shares := h.target.controlPath() != ""
	next := "makes no further login"
	if !h.access.exhausted() {
		next = fmt.Sprintf("waits %.0f minutes before the next login", h.access.refusalPause().Minutes())
	}
	if shares {
		next += ", but uses a shared connection (ControlMaster) as soon as one works"
	}
	h.tell(slog.LevelWarn, "the login was refused: %v; to protect the account, farm %s", err, next)
	return shares || !h.access.exhausted()
}

// awaitRoute waits until the next login may begin, and reports whether that login is still needed.
func (h *host) awaitRoute() bool {
	pause := h.pause
	h.pause = min(2*h.pause, pauseMax)
	for sleep(h.needed(), pause) {
		h.route = h.access.route(h.master(), time.Now())
		if h.route != noRoute {
			return true
		}
		pause = lookEvery
	}
	return false
}

// tellAbsence tells the user that the command ends without a connection to the host.
func (h *host) tellAbsence() {
	if h.started.IsZero() {
		h.tell(slog.LevelWarn, "not used, because it was not ready in time")
	} else {
		h.tell(slog.LevelWarn, "not connected; if its worker still runs, it ends by itself")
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

// session connects to the worker, and returns its last event. After an error the worker may still
// run.
func (h *host) session() (last tunnel.Event, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	// Until the host is reached, the login ends as soon as it is no longer needed.
	keep := context.AfterFunc(h.needed(), cancel)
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
	client, err := tunnel.Connect(l, h.hello, h.dial)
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
			if h.allocation != nil {
				l.leave()
			}
			return e, nil
		}
		h.follow(e)
	}
}

// isBarred reports whether the worker is still starting on a shunned machine. It gets no
// connection, because it could use up the retries before Slurm has cancelled its allocation.
func (h *host) isBarred() bool {
	a := h.allocation
	return a != nil && !a.ready.Load() && h.isShunned(a.Node())
}

// dial is the tunnel.Dialer of the worker.
func (h *host) dial(ctx context.Context, addr string) (net.Conn, error) {
	if h.isBarred() {
		return nil, errShunned
	}
	return h.nodes.dial(ctx, addr)
}

// follow handles an event that is not the last one.
func (h *host) follow(e tunnel.Event) {
	if e.Kind == tunnel.Resumed && h.started.IsZero() { // the first session has broken before its first event
		e.Kind = tunnel.Started
	}
	switch e.Kind {
	case tunnel.Started:
		if h.started.IsZero() {
			h.overdue = time.AfterFunc(readyTimeout, h.tellOverdue).Stop
		} else {
			h.tell(slog.LevelInfo, "connected again, with a new worker")
		}
		h.started, h.reasons = time.Now(), nil
	case tunnel.Resumed:
		h.tell(slog.LevelInfo, "connected again; its worker has kept running")
		h.reasons, h.pause = nil, pauseMin
		h.expect(h.name, false)
	case tunnel.Output: // a worker prints only that it is ready
		h.overdue()
		h.pause = pauseMin
		h.expect(h.name, false)
		if h.allocation != nil {
			h.allocation.readyAt = time.Now()
			h.allocation.ready.Store(true)
		}
		h.ready(h.name, e.Text)
		h.settle()
	default:
		if !h.isBarred() { // a barred worker only complains about its connection
			h.notify(noticeOf(h.name, e.Text))
		}
	}
}

// tellOverdue ends the wait for a worker that is not ready. The worker can still join later, except
// in an allocation, which tellOverdue cancels.
func (h *host) tellOverdue() {
	if !h.isBarred() {
		h.tell(slog.LevelWarn, "its worker is not ready after %v; a disk of that host may hang", readyTimeout)
	}
	h.settle()
	if h.allocation != nil {
		h.allocation.overdue.Store(true)
		_ = slurm.Cancel(h.allocation.ID()) // Release tries again
	}
}

// reach returns a login to the host, which has the binary and has greeted.
func (h *host) reach(ctx context.Context) (*login, error) {
	l, g, err := h.logIn(ctx)
	if err != nil || g.hasBinary {
		return l, err
	}
	copied, err := h.provide(ctx, l)
	if err == nil && !copied {
		return l, nil
	}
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

// greetingTimeout returns the time in which the next login must reach the shell of the host.
func (h *host) greetingTimeout() time.Duration {
	shared := h.route == usualRoute && h.master() != noMaster
	if shared && !h.started.IsZero() && h.access.mayAuthenticate(time.Now()) {
		return sharedTimeout
	}
	return answerTimeout
}

func (h *host) logIn(ctx context.Context) (*login, greeting, error) {
	h.accepted = false
	release, err := h.takeTurn(ctx)
	if err != nil {
		return nil, greeting{}, err
	}
	defer release()
	l, err := startLogin(ctx, h.process)
	if err != nil {
		return nil, greeting{}, err
	}
	l.patience = h.greetingTimeout()
	g, err := l.greet()
	l.patience = answerTimeout
	if err == nil {
		h.accepted = true
		err = h.binary.check(g)
	}
	if err != nil {
		l.stop()
		return nil, g, err
	}
	h.recordProgress()
	return l, g, nil
}
