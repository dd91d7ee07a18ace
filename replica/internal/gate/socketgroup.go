package gate

import (
	"cmp"
	"slices"
)

// socketGroup is a set of connections, grouped by the host from which they come. It is not safe for
// concurrent use.
type socketGroup struct {
	hosts map[string][]*socket // the connections of each host, oldest first; no list is empty
	size  int                  // number of connections
	limit int                  // size at which the group is full; add does not enforce it
}

func newSocketGroup(limit int) socketGroup {
	return socketGroup{hosts: map[string][]*socket{}, limit: limit}
}

// index returns the position in the list of its host at which s is, or belongs.
func (g *socketGroup) index(s *socket) (i int, found bool) {
	return slices.BinarySearchFunc(g.hosts[s.host], s.number, func(other *socket, number uint64) int { return cmp.Compare(other.number, number) })
}

func (g *socketGroup) has(s *socket) bool {
	_, found := g.index(s)
	return found
}

func (g *socketGroup) full() bool { return g.size >= g.limit }

// add adds s unless it is there.
func (g *socketGroup) add(s *socket) {
	if i, found := g.index(s); !found {
		g.hosts[s.host] = slices.Insert(g.hosts[s.host], i, s)
		g.size++
	}
}

// remove removes s, and reports whether s was there.
func (g *socketGroup) remove(s *socket) bool {
	i, found := g.index(s)
	if !found {
		return false
	}
	g.size--
	g.hosts[s.host] = slices.Delete(g.hosts[s.host], i, i+1)
	if len(g.hosts[s.host]) == 0 {
		delete(g.hosts, s.host)
	}
	return true
}

// oldestOfBusiestHost returns the oldest connection of the host with the most connections. Among
// equal hosts, the host with the oldest connection counts. The group must not be empty.
func (g *socketGroup) oldestOfBusiestHost() *socket {
	var busiest []*socket
	for _, sockets := range g.hosts {
		hasMore := len(sockets) > len(busiest)
		winsTie := len(sockets) == len(busiest) && sockets[0].number < busiest[0].number
		if hasMore || winsTie {
			busiest = sockets
		}
	}
	return busiest[0]
}
