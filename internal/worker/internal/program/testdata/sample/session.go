package main

import (
	"errors"
	"farm"
	"os"
	"time"
)

// Session can remove its namespace.
type Session struct {
	Uses   int
	Any    any
	cached int `farm:"-"`
}

// Use returns its stored count, its cached count, and the ID of the process.
func (s *Session) Use() [3]int {
	s.Uses++
	s.cached++
	return [3]int{s.Uses, s.cached, os.Getpid()}
}

// End removes the namespace, unless it fails afterwards.
func (s *Session) End(fail bool) (int, error) {
	farm.RemoveNamespace()
	s.Uses, s.Any = 100, make(chan int) // nothing stores them
	if fail {
		return 0, errors.New("refused")
	}
	return 7, nil
}

var (
	timer *time.Timer
	fired = make(chan bool)
)

// Arm leaves a timer that removes a namespace or sends a message.
func (s *Session) Arm(removes bool) {
	timer = time.AfterFunc(time.Hour, func() {
		if removes {
			farm.RemoveNamespace()
		} else {
			farm.Send(farm.Namespace(), "Session.Use")
		}
		fired <- true
	})
}

// Fire lasts until the timer has run, if the process has one.
func (s *Session) Fire() {
	if timer != nil {
		timer.Reset(0)
		<-fired
	}
}

// Remove is no method.
func Remove() { farm.RemoveNamespace() }

// Renew sets a named timer.
func (s *Session) Renew() { farm.To(farm.Namespace()).Named("use").Send((*Session).Use) }
