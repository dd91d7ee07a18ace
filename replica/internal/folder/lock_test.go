package folder

import (
	"testing"
	"time"
)

func TestLockWaitsForChild(t *testing.T) {
	dir := t.TempDir()
	f, err := lockDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(100*time.Millisecond, func() { f.Close() }) // a child of a killed node holds the lock for a moment
	g, err := lockDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	g.Close()
}
