//go:build !linux

package named

import "errors"

// notifier cannot be opened on this system.
type notifier struct{}

func openNotifier() (*notifier, error) { return nil, errors.ErrUnsupported }

func (*notifier) add(string) (int, error)    { return 0, errors.ErrUnsupported }
func (*notifier) remove(int)                 {}
func (*notifier) close()                     {}
func (*notifier) drain(func(int, bool)) bool { return false }
