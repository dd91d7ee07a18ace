package gate

import (
	"cmp"
	"slices"
)

// crowd is a set of connections by host. It is not safe for concurrent use.
type crowd struct {
	hosts       map[string][]*socket // oldest first; never empty
	size, limit int
}

func newCrowd(limit int) crowd { return crowd{hosts: map[string][]*socket{}, limit: limit} }

func (c *crowd) index(s *socket) (int, bool) {
	return slices.BinarySearchFunc(c.hosts[s.host], s.number, func(x *socket, n uint64) int { return cmp.Compare(x.number, n) })
}

func (c *crowd) has(s *socket) bool {
	_, found := c.index(s)
	return found
}

func (c *crowd) full() bool { return c.size >= c.limit }

// add adds s unless it is there.
func (c *crowd) add(s *socket) {
	if i, found := c.index(s); !found {
		c.hosts[s.host] = slices.Insert(c.hosts[s.host], i, s)
		c.size++
	}
}

// remove reports whether s was there.
func (c *crowd) remove(s *socket) bool {
	i, found := c.index(s)
	if !found {
		return false
	}
	c.size--
	c.hosts[s.host] = slices.Delete(c.hosts[s.host], i, i+1)
	if len(c.hosts[s.host]) == 0 {
		delete(c.hosts, s.host)
	}
	return true
}

// oldestOfMost returns the oldest connection of the hosts that have the most. The crowd must not be
// empty.
func (c *crowd) oldestOfMost() *socket {
	var most []*socket
	for _, list := range c.hosts {
		if len(list) > len(most) || len(list) == len(most) && list[0].number < most[0].number {
			most = list
		}
	}
	return most[0]
}
