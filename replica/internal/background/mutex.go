package background

import "sync"

// Mutex is a lock whose owner may wait for other nodes or for a timer. Unlike with sync.Mutex, the
// clock of testing/synctest advances while goroutines wait for it. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{} // has an element while the lock is held
}

// Lock waits until the lock is free, and takes it.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock frees the lock, which the caller must hold.
func (m *Mutex) Unlock() { <-m.held }
