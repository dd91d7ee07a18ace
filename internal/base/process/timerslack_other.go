//go:build !linux

package process

import "time"

// SetTimerSlack does nothing: only Linux supports timer slack.
func SetTimerSlack(time.Duration) error { return nil }

// InheritTimerSlack calls start.
func InheritTimerSlack(_ time.Duration, start func() error) error { return start() }

// WithoutTimerSlack calls start.
func WithoutTimerSlack(start func() error) error { return start() }
