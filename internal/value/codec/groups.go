package codec

// Groups divides numbers into disjoint sets. It is a union-find structure.
type Groups []int32

// NewGroups returns a group for each number below n.
func NewGroups(n int) Groups {
	g := make(Groups, n)
	for i := range g {
		g[i] = int32(i)
	}
	return g
}

// First returns the lowest number in the group of i.
func (g Groups) First(i int32) int32 {
	for g[i] != i {
		g[i] = g[g[i]]
		i = g[i]
	}
	return i
}

// Join joins the groups of two numbers.
func (g Groups) Join(a, b int32) {
	a, b = g.First(a), g.First(b)
	if a != b {
		g[max(a, b)] = min(a, b)
	}
}
