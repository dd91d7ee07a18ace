package value

// groups divides numbers into disjoint sets. It is a union-find structure.
type groups []int32

// newGroups returns a group for each number below n.
func newGroups(n int) groups {
	g := make(groups, n)
	for i := range g {
		g[i] = int32(i)
	}
	return g
}

// first returns the lowest number in the group of i.
func (g groups) first(i int32) int32 {
	for g[i] != i {
		g[i] = g[g[i]]
		i = g[i]
	}
	return i
}

// join joins the groups of two numbers.
func (g groups) join(a, b int32) {
	a, b = g.first(a), g.first(b)
	if a != b {
		g[max(a, b)] = min(a, b)
	}
}
