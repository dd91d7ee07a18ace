package remote

import (
	"errors"
	"slices"
	"strings"
)

// cause is the kind of event that has ended a login. It decides when farm logs in again.
type cause int

const (
	otherCause cause = iota
	silent           // ssh still runs, but nothing arrives
	turnedAway       // the server has closed the connection without a verdict, as sshd does beyond MaxStartups
	refused          // the server has rejected the user, or ssh has rejected the key of the host
)

// loginError is an error with a cause.
type loginError struct {
	cause cause
	text  string
}

func (e *loginError) Error() string { return e.text }

func causeOf(err error) cause {
	if e, ok := errors.AsType[*loginError](err); ok {
		return e.cause
	}
	return otherCause
}

// OpenSSH has one exit code for all its errors, so only its words tell them apart. It never
// translates them.
var (
	refusals = []string{"Permission denied (", "Permission denied, please", "Too many authentication failures", "Authentication failed",
		"account has expired", "Host key verification failed"}
	closures = []string{"_exchange_identification:", "Connection closed by", "Connection reset by"}
)

// loginFailure returns the error for the words with which ssh has given up a login. A refusal by a
// jump host also closes the connection, so refusals come first.
func loginFailure(words string) error {
	said := func(phrase string) bool { return strings.Contains(words, phrase) }
	switch {
	case slices.ContainsFunc(refusals, said):
		return &loginError{cause: refused, text: words + " (farm cannot answer questions of ssh: it needs a known host, and a key or an open ControlMaster)"}
	case slices.ContainsFunc(closures, said):
		return &loginError{cause: turnedAway, text: words}
	}
	return &loginError{cause: otherCause, text: words}
}
