//go:build !linux

package timerslack

import "time"

// SetProcess does nothing: only Linux supports timer slack.
func SetProcess(time.Duration) error { return nil }

// Inherit calls start.
func Inherit(_ time.Duration, start func() error) error { return start() }

// Without calls start.
func Without(start func() error) error { return start() }
