package remote

import "time"

// This file decides when and how farm logs in to a host of --ssh again. Repeated failed logins can
// lock the user's account. So farm pauses after a refusal, and finally logs in only through a
// shared connection (a ControlMaster of ssh), which needs no authentication.

const (
	// maxRefusals is the number of refused logins in a row after which farm only uses shared
	// connections. Each shared connection can cause one more refusal, because ssh authenticates by
	// itself if it finds that connection closed.
	maxRefusals = 3
	// The pauses after the first and the later refusals. The first suits a host that has not yet
	// mounted the home folder. The second is longer than the time in which fail2ban and
	// pam_faillock count failures by default.
	firstRefusalPause = 2 * time.Minute
	laterRefusalPause = 20 * time.Minute
	// sharedTimeout replaces answerTimeout for a login through a shared connection, if the host has
	// lost its tunnel and another route is open. The tunnel can break although ssh has noticed no
	// silence, if the shared connection is dead in one direction.
	sharedTimeout = 10 * time.Second
	// avoidTime is the time for which logins bypass a shared connection that has fallen silent.
	// Then that connection gets another try.
	avoidTime = 2 * time.Minute
)

// master identifies a shared connection of ssh by the time at which its socket was created.
type master int64

const noMaster master = 0

// route is a way to a host.
type route int

const (
	noRoute    route = iota // no login may begin at present
	usualRoute              // as the user's settings say: through the shared connection if there is one
	ownRoute                // with a new connection, although there is a shared one
)

// outcome describes a login that has ended.
type outcome struct {
	route    route
	master   master // the shared connection that existed when the login ended
	accepted bool   // the login has reached the host's shell
	cause    cause  // why the login has ended
}

// access decides when and how farm logs in to a host again. It reads no clock and no file.
type access struct {
	refusals      int       // in a row
	barredUntil   time.Time // the end of the pause after a refusal
	refusedMaster master    // a login was refused although this shared connection existed
	silentMaster  master    // the shared connection that has last fallen silent
	avoidUntil    time.Time // until then, logins bypass the silent shared connection
}

// record updates the refusals, the pause and the silent connection after a login.
func (a *access) record(result outcome, now time.Time) {
	shared := result.route == usualRoute && result.master != noMaster
	if result.accepted && !shared {
		a.refusals, a.barredUntil = 0, time.Time{}
	}
	// A silent shared connection is bypassed for a while, and each successful bypass extends that
	// time.
	fellSilent := shared && result.cause == silent
	bypassed := result.route == ownRoute && result.accepted
	if fellSilent || bypassed {
		a.silentMaster, a.avoidUntil = result.master, now.Add(avoidTime)
	}
	if result.cause != refused {
		return
	}
	a.refusals++
	a.barredUntil = now.Add(a.refusalPause())
	if shared {
		a.refusedMaster = result.master
	}
}

func (a *access) refusalPause() time.Duration {
	if a.refusals == 1 {
		return firstRefusalPause
	}
	return laterRefusalPause
}

// exhausted reports whether only a shared connection can still lead to the host.
func (a *access) exhausted() bool { return a.refusals >= maxRefusals }

// mayAuthenticate reports whether a login may begin that the host could refuse.
func (a *access) mayAuthenticate(now time.Time) bool {
	return !a.exhausted() && !now.Before(a.barredUntil)
}

// route returns the way for a login that begins now. current is the present shared connection.
func (a *access) route(current master, now time.Time) route {
	mayAuthenticate := a.mayAuthenticate(now)
	avoided := current != noMaster && current == a.silentMaster && now.Before(a.avoidUntil)
	usable := current != noMaster && current != a.refusedMaster
	switch {
	case mayAuthenticate && avoided:
		return ownRoute
	case mayAuthenticate || usable:
		return usualRoute
	}
	return noRoute
}
