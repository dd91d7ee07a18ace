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

// This file keeps the worker on one machine connected. A login is one process of ssh, or of srun in
// an allocation of Slurm. It runs a script, which first prints a greeting that describes the host.
// A session is a login that goes on to carry the tunnel of the worker. With ssh, the worker
// outlives a broken session, so run logs in again until the worker has ended. An allocation has
// only one session.
//
// A shared connection is a ControlMaster of ssh, through which a login needs no authentication.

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
	// masterPollInterval is the interval at which a host that refuses logins looks for a new shared
	// connection.
	masterPollInterval = time.Second
)

// host keeps the worker on one machine running and connected. Only the goroutine of run changes it.
type host struct {
	*Fleet
	name           string
	target         *target
	allocation     *allocation                     // takes the place of target; can be nil
	process        func(context.Context) *exec.Cmd // returns the process of a login
	hello          tunnel.Hello
	markSettled    func()      // tells Await that this host needs no more waiting
	stopReadyTimer func() bool // stops the timer of readyTimeout

	access        access        // decides when and by which route the next login begins
	hadProblem    bool          // a login was silent or the tunnel has broken, so shared connections matter
	route         route         // of the newest login
	accepted      bool          // the newest login has reached the shell of the host
	pause         time.Duration // before the next login
	workerStarted time.Time     // the start of the newest worker; zero before the first
	// The errors that the user has heard since the connection was lost; empty while it works.
	lossReasons []string
}

func (f *Fleet) newHost(name string, markSettled func()) *host {
	h := &host{
		Fleet: f, name: name, target: newTarget(f.ending, name), route: usualRoute, pause: pauseMin,
		markSettled: sync.OnceFunc(markSettled), stopReadyTimer: func() bool { return false },
	}
	h.process = func(ctx context.Context) *exec.Cmd {
		return h.target.ssh(ctx, f.binary.command(), h.target.loginOptions(h.route)...)
	}
	return h
}

func (h *host) notifyf(level slog.Level, format string, args ...any) {
	h.notify(Notice{Host: h.name, Level: level, Text: fmt.Sprintf(format, args...)})
}

func (h *host) hasHadWorker() bool { return !h.workerStarted.IsZero() }

// loginContext returns the context that ends when another login has no purpose. A drain ends the
// logins to a host without a worker. A host with a worker needs logins for longer, because that
// worker must be told to end.
func (h *host) loginContext() context.Context {
	if !h.hasHadWorker() {
		return h.draining
	}
	return h.ending
}

// run returns when the worker has ended or must end, and reports whether the host has failed.
func (h *host) run() (failed bool) {
	h.hello = tunnel.Hello{Key: rand.Text(), Token: h.token.text, Args: h.workerArgs(workerName(h.name))}
	defer h.markSettled()
	defer h.removeExpected(h.name)
	defer func() { h.stopReadyTimer() }()
	for logins := 1; ; logins++ {
		last, err := h.session()
		tokenExpired := last.Kind == tunnel.Failed && h.draining.Err() == nil && h.token.revivedSince(h.ending, h.workerStarted)
		switch {
		case tokenExpired:
			h.lossReasons = []string{"its worker has ended, because the farm was away until the token expired"}
			h.notifyf(slog.LevelWarn, "%s", h.lossReasons[0])
		case err == nil:
			h.tellEnd(last)
			return last.Kind == tunnel.Failed
		case h.loginContext().Err() == nil: // otherwise no login is needed any more, and awaitRoute ends the loop
			if retry := h.handleLoginError(err, logins); !retry {
				return true
			}
		}
		h.addExpected(h.name)
		if !h.awaitRoute() {
			h.tellAbsence()
			return false
		}
		// A new worker needs a renewed token if this machine has slept. token.keepRenewed reports
		// errors.
		_ = h.token.renew(h.ending)
	}
}

// handleLoginError tells the user about the error of a login, and reports whether another login
// follows. A host that has never had a worker is tried again only after a transient error: a silent
// shared connection, or a server that is too busy for a login.
func (h *host) handleLoginError(err error, logins int) (retry bool) {
	result := outcome{route: h.route, accepted: h.accepted, cause: causeOf(err)}
	h.hadProblem = h.hadProblem || result.cause == silent || h.hasHadWorker()
	result.master = h.master()
	h.access.record(result, time.Now())
	// The next login may bypass a shared connection that has fallen silent.
	bypasses := h.route == usualRoute && h.access.route(result.master, time.Now()) == ownRoute
	isTransient := bypasses || result.cause == turnedAway
	switch {
	case !h.hasHadWorker() && (!isTransient || logins == maxFirstLogins):
		h.notifyf(slog.LevelWarn, "not used: %v", err)
		return false
	case result.cause == refused:
		return h.tellRefusal(err)
	case h.hasHadWorker():
		h.tellLoss(err.Error())
	}
	if bypasses && !slices.Contains(h.lossReasons, bypassText) {
		h.lossReasons = append(h.lossReasons, bypassText)
		h.notifyf(slog.LevelWarn, bypassText)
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
	case len(h.lossReasons) == 0:
		h.notifyf(slog.LevelWarn, "the connection is lost, and farm tries to restore it: %s", reason)
	case len(h.lossReasons) >= maxReasons || slices.Contains(h.lossReasons, reason):
		return
	default:
		h.notifyf(slog.LevelWarn, "still not connected: %s", reason)
	}
	h.lossReasons = append(h.lossReasons, reason)
}

// tellRefusal warns that the host has refused a login. It reports whether farm will try to connect
// again.
func (h *host) tellRefusal(err error) (willRetry bool) {
	canShare := h.target.controlPath() != ""
	next := "makes no further login"
	if !h.access.exhausted() {
		next = fmt.Sprintf("waits %.0f minutes before the next login", h.access.refusalPause().Minutes())
	}
	if canShare {
		next += ", but uses a shared connection (ControlMaster) as soon as one works"
	}
	h.notifyf(slog.LevelWarn, "the login was refused: %v; to protect the account, farm %s", err, next)
	return canShare || !h.access.exhausted()
}

// awaitRoute waits until the next login may begin, and reports whether that login is still needed.
func (h *host) awaitRoute() bool {
	pause := h.pause
	h.pause = min(2*h.pause, pauseMax)
	for sleep(h.loginContext(), pause) {
		h.route = h.access.route(h.master(), time.Now())
		if h.route != noRoute {
			return true
		}
		pause = masterPollInterval
	}
	return false
}

// tellAbsence tells the user that the command ends without a connection to the host.
func (h *host) tellAbsence() {
	if !h.hasHadWorker() {
		h.notifyf(slog.LevelWarn, "not used, because it was not ready in time")
	} else {
		h.notifyf(slog.LevelWarn, "not connected; if its worker still runs, it ends by itself")
	}
}

func (h *host) tellEnd(last tunnel.Event) {
	switch {
	case last.Text != "":
		h.notifyf(slog.LevelWarn, "its worker has failed: %s", last.Text)
	case last.Kind == tunnel.Failed:
		h.notifyf(slog.LevelWarn, "its worker has failed")
	case h.draining.Err() == nil:
		h.notifyf(slog.LevelInfo, "its worker has ended")
	}
}

// session connects to the worker, and returns its last event. After an error the worker may still
// run.
func (h *host) session() (last tunnel.Event, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	// Until the host is reached, the login ends as soon as it is no longer needed.
	stopWatching := context.AfterFunc(h.loginContext(), cancel)
	conn, err := h.logInWithBinary(ctx)
	stopWatching()
	if err != nil {
		return last, err
	}
	defer conn.stop()
	// Once the fleet ends, the worker has endTimeout to end by itself before the login is killed.
	stopKill := context.AfterFunc(h.ending, func() { time.AfterFunc(endTimeout, cancel) })
	defer stopKill()
	if err := conn.attach(); err != nil {
		return last, err
	}
	client, err := tunnel.Connect(conn, h.hello, h.dial)
	if err != nil {
		return last, conn.exitError()
	}
	stopDrainOrder := context.AfterFunc(h.draining, func() { client.Send(tunnel.Drain) })
	defer stopDrainOrder()
	stopEndOrder := context.AfterFunc(h.ending, func() { client.Send(tunnel.End) })
	defer stopEndOrder()
	for {
		event, err := client.Next()
		if err != nil {
			return last, conn.exitError()
		}
		if event.Kind == tunnel.Ended || event.Kind == tunnel.Failed {
			if h.allocation != nil {
				conn.endGracefully()
			}
			return event, nil
		}
		h.handleEvent(event)
	}
}

// isBarred reports whether the worker is still starting on a machine that the allocator shuns as
// broken. Such a worker gets no connection to the farm, because it could use up the retries of a
// job before Slurm has cancelled its allocation.
func (h *host) isBarred() bool {
	alloc := h.allocation
	return alloc != nil && !alloc.ready.Load() && h.isShunned(alloc.Node())
}

// dial is the tunnel.Dialer of the worker.
func (h *host) dial(ctx context.Context, addr string) (net.Conn, error) {
	if h.isBarred() {
		return nil, errShunned
	}
	return h.nodes.dial(ctx, addr)
}

// handleEvent handles an event that is not the last one.
func (h *host) handleEvent(event tunnel.Event) {
	if event.Kind == tunnel.Resumed && !h.hasHadWorker() { // the first session has broken before its first event
		event.Kind = tunnel.Started
	}
	switch event.Kind {
	case tunnel.Started:
		if !h.hasHadWorker() {
			h.stopReadyTimer = time.AfterFunc(readyTimeout, h.tellOverdue).Stop
		} else {
			h.notifyf(slog.LevelInfo, "connected again, with a new worker")
		}
		h.workerStarted = time.Now()
		h.lossReasons = nil
	case tunnel.Resumed:
		h.notifyf(slog.LevelInfo, "connected again; its worker has kept running")
		h.lossReasons = nil
		h.pause = pauseMin
		h.removeExpected(h.name)
	case tunnel.Output: // a worker prints only that it is ready
		h.stopReadyTimer()
		h.pause = pauseMin
		h.removeExpected(h.name)
		if h.allocation != nil {
			h.allocation.readyAt = time.Now()
			h.allocation.ready.Store(true)
		}
		h.reportReady(h.name, event.Text)
		h.markSettled()
	default: // a line of its log
		if !h.isBarred() { // a barred worker only complains about its connection
			h.notify(noticeOf(h.name, event.Text))
		}
	}
}

// tellOverdue ends the wait for a worker that is not ready. The worker can still join later, except
// in an allocation, which tellOverdue cancels.
func (h *host) tellOverdue() {
	if !h.isBarred() {
		h.notifyf(slog.LevelWarn, "its worker is not ready after %v; a disk of that host may hang", readyTimeout)
	}
	h.markSettled()
	if h.allocation != nil {
		h.allocation.overdue.Store(true)
		_ = slurm.Cancel(h.allocation.ID()) // Release tries again
	}
}

// logInWithBinary returns a login to the host, which has the binary and has greeted.
func (h *host) logInWithBinary(ctx context.Context) (*login, error) {
	l, g, err := h.logIn(ctx)
	if err != nil || g.hasBinary {
		return l, err
	}
	copied, err := h.ensureBinary(ctx, l)
	if err == nil && !copied {
		return l, nil
	}
	l.stop()
	if err != nil {
		return nil, err
	}
	// The copy has ended the first login.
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
	if shared && h.hasHadWorker() && h.access.mayAuthenticate(time.Now()) {
		return sharedTimeout
	}
	return answerTimeout
}

// logIn starts a login, waits for the greeting, and checks that the host can run the binary.
func (h *host) logIn(ctx context.Context) (*login, greeting, error) {
	h.accepted = false
	release, err := h.acquireLoginSlot(ctx)
	if err != nil {
		return nil, greeting{}, err
	}
	defer release()
	l, err := startLogin(ctx, h.process)
	if err != nil {
		return nil, greeting{}, err
	}
	l.timeout = h.greetingTimeout()
	g, err := l.greet()
	l.timeout = answerTimeout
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
