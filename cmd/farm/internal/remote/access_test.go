package remote

import (
	"math/rand/v2"
	"testing"
	"time"

	"farm/internal/testutil/seeds"
)

// site is a model of a host and of the user's ssh.
type site struct {
	acceptsKey bool
	reachable  bool
	master     master
	state      string // of master: "works", "silent" or "closed"
}

// logIn returns what happens to a login, and how long that takes.
func (s site) logIn(by route) (outcome, time.Duration) {
	o := outcome{route: by, master: s.master}
	shared := by == usualRoute && s.master != noMaster
	switch {
	case shared && s.state == "silent":
		o.cause = silent
		return o, answerTimeout
	case shared && s.state == "works":
		o.accepted = true
	case !s.reachable:
	case s.acceptsKey:
		o.accepted = true
	default:
		o.cause = refused
	}
	return o, time.Second
}

// night follows the logins to one site.
type night struct {
	site
	access
	now     time.Time
	refused []time.Time
}

// reconnect reports whether a login succeeds within a time.
func (n *night) reconnect(within time.Duration) bool {
	for end := n.now.Add(within); n.now.Before(end); n.now = n.now.Add(pauseMax) {
		by := n.route(n.master, n.now)
		if by == noRoute {
			continue
		}
		o, took := n.logIn(by)
		n.now = n.now.Add(took)
		n.record(o, n.now)
		if o.cause == refused {
			n.refused = append(n.refused, n.now)
		}
		if o.accepted {
			return true
		}
	}
	return false
}

func TestRefusedLoginsAreFew(t *testing.T) {
	n := night{site: site{reachable: true}}
	if n.reconnect(24*time.Hour) || len(n.refused) != 3 || n.refused[2].Sub(n.refused[0]) <= 15*time.Minute {
		t.Errorf("refusals at %v", n.refused)
	}
	n.master, n.state = 1, "works"
	if !n.reconnect(time.Second) {
		t.Error("a new shared connection is not used")
	}
}

func TestPassingRefusalsAreForgiven(t *testing.T) {
	n := night{site: site{reachable: true}}
	for range 2 * maxRefusals {
		n.acceptsKey = false
		n.reconnect(time.Minute)
		n.acceptsKey = true
		if !n.reconnect(firstRefusalPause) {
			t.Fatalf("the host is lost after %d refusals", len(n.refused))
		}
	}
}

func TestSilentMasterIsBypassed(t *testing.T) {
	n := night{site: site{acceptsKey: true, master: 1, state: "silent"}}
	n.record(outcome{route: usualRoute, master: 1, accepted: true, cause: silent}, n.now)
	n.reconnect(time.Minute)
	n.reachable = true
	if !n.reconnect(time.Second) {
		t.Fatal("the login has gone into the silent connection")
	}
	n.now = n.now.Add(time.Hour)
	n.record(outcome{route: ownRoute, master: 1, accepted: true}, n.now)
	if !n.reconnect(time.Second) {
		t.Error("the next break has led back to the silent connection")
	}
}

// In any history, a host that takes no key refuses three logins and one for each shared connection
// at most, and a way that works is found.
func TestAccessInRandomNights(t *testing.T) {
	states := []string{"works", "silent", "closed"}
	for seed := range seeds.Range(300, 3000) {
		random := rand.New(rand.NewPCG(seed, 0))
		n := night{site: site{acceptsKey: random.IntN(2) == 0}}
		masters := 0
		for range 30 {
			n.reachable = random.IntN(3) > 0
			switch change := random.IntN(6); {
			case change == 0:
				masters++
				n.master, n.state = master(masters), "works"
			case change == 1:
				n.master = noMaster
			case n.state != "closed":
				n.state = states[random.IntN(len(states))]
			}
			sharedWorks := n.master != noMaster && n.state == "works"
			ownWorks := n.acceptsKey && n.reachable
			if !n.reconnect(5*time.Minute) && (sharedWorks || ownWorks) {
				t.Fatalf("seed %d: no login to %+v", seed, n.site)
			}
			n.now = n.now.Add(time.Duration(random.IntN(60)) * time.Minute)
		}
		if len(n.refused) > 3+masters {
			t.Fatalf("seed %d: %d refusals with %d shared connections", seed, len(n.refused), masters)
		}
	}
}

func TestWordsOfSSH(t *testing.T) {
	for words, want := range map[string]cause{
		"me@lab1: Permission denied (publickey,keyboard-interactive).":                                          refused,
		"me@jump: Permission denied (publickey). kex_exchange_identification: Connection closed by remote host": refused,
		"Received disconnect from 10.0.0.1 port 22:2: Too many authentication failures":                         refused,
		"Host key verification failed.":                               refused,
		"kex_exchange_identification: read: Connection reset by peer": turnedAway,
		"Connection closed by 10.0.0.1 port 22":                       turnedAway,
		"ssh: connect to host lab1 port 22: Permission denied":        otherCause,
		"ssh: connect to host lab1 port 22: Connection refused":       otherCause,
	} {
		if got := causeOf(loginFailure(words)); got != want {
			t.Errorf("%s: cause %d, want %d", words, got, want)
		}
	}
}
