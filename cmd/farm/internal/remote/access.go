package remote

import "time"

// Repeated failed logins can lock the user's account. So farm pauses after a refusal, and finally
// logs in only through a shared connection, which needs no authentication.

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
	accepted bool   // the host has greeted
	cause    cause
}

// access decides when and how farm logs in to a host again. It reads no clock and no file.
type access struct {
	refusals    int
	barredUntil time.Time // the end of the pause after a refusal
	useless     master    // a login was refused although this shared connection existed
	silent      master    // the shared connection that has last fallen silent
	avoidUntil  time.Time // until then, logins bypass the silent shared connection
}

// record updates the refusals, the pause and the silent connection after a login.
func (a *access) record(o outcome, now time.Time) {
	shared := o.route == usualRoute && o.master != noMaster
	if o.accepted && !shared {
		a.refusals, a.barredUntil = 0, time.Time{}
	}
	fellSilent := shared && o.cause == silent
	bypassed := o.route == ownRoute && o.accepted
	if fellSilent || bypassed {
		a.silent, a.avoidUntil = o.master, now.Add(avoidTime)
	}
	if o.cause != refused {
		return
	}
	a.refusals++
	a.barredUntil = now.Add(a.refusalPause())
	if shared {
		a.useless = o.master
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

// route returns the way for a login that begins now. m is the present shared connection.
func (a *access) route(m master, now time.Time) route {
	mayAuthenticate := a.mayAuthenticate(now)
	avoided := m != noMaster && m == a.silent && now.Before(a.avoidUntil)
	usable := m != noMaster && m != a.useless
	switch {
	case mayAuthenticate && avoided:
		return ownRoute
	case mayAuthenticate || usable:
		return usualRoute
	}
	return noRoute
}
