package main

import (
	"errors"
	"farm"
	"os"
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

// Remove is no method.
func Remove() { farm.RemoveNamespace() }
