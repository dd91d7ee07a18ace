//go:build linux || darwin

package named

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"
)

// A client asks for the lock of a ledger after each lockPause, and goes on without it after lockTime.
const lockPause, lockTime = 5 * time.Millisecond, 2 * surveyTime

// lockLedger lets the clients of the current folder take turns, so that none replaces a newer look with its own.
func lockLedger(ctx context.Context) (unlock func()) {
	ledgerCache().MakeRoom()
	f, err := os.OpenFile(ledgerCache().Path(ledgerKey()+".lock"), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return func() {}
	}
	for start := time.Now(); time.Since(start) < lockTime && ctx.Err() == nil; time.Sleep(lockPause) {
		if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
			break
		}
	}
	return func() { _ = f.Close() } // it has no content
}
