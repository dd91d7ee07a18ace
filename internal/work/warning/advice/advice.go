// Package advice keeps the remedy in an error apart from its cause, so that a caller can add to the
// cause without knowing the wording of either.
package advice

import (
	"errors"
	"strings"
)

// separator stands between a cause and its advice.
const separator = "; "

type advised struct {
	cause  error
	advice string
}

func (e *advised) Error() string { return Join(e.cause.Error(), e.advice) }

func (e *advised) Unwrap() error { return e.cause }

// Add returns an error that wraps cause, and whose text ends with the advice.
func Add(cause error, advice string) error { return &advised{cause: cause, advice: advice} }

// Split returns the text of an error without the advice of Add, and that advice. The advice is
// empty if the error has none, or if a wrapper has put something after it.
func Split(err error) (cause, advice string) {
	whole := err.Error()
	e, ok := errors.AsType[*advised](err)
	if !ok {
		return whole, ""
	}
	cause, ok = strings.CutSuffix(whole, separator+e.advice)
	if !ok {
		return whole, ""
	}
	return cause, e.advice
}

// Join is the opposite of Split.
func Join(cause, advice string) string {
	if advice == "" {
		return cause
	}
	return cause + separator + advice
}
