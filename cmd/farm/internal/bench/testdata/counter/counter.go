// Package counter is the object that the case "objects" of tools/peers deploys.
package counter

import "time"

// Counter is a sum.
type Counter struct{ N int }

// Add returns the new sum.
func (c *Counter) Add(n int) int {
	c.N += n
	return c.N
}

// Slow stands for a method that calls another server.
func (c *Counter) Slow(n int) int {
	time.Sleep(200 * time.Millisecond)
	return c.Add(n)
}

// Get returns the sum.
//
//farm:read
func (c *Counter) Get() int { return c.N }
