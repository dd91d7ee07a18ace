package folder

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLockWaitsForChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		f, err := lockDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(lockWait/2, func() { f.Close() }) // a child of a killed node holds the lock for a moment
		g, err := lockDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		g.Close()
	})
}
