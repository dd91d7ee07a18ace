package chaos

import "slices"

// The programs of the scenario "loops" exist twice: as cells for a group, and as plain Go for one
// process. Both add their numbers in the same order, and convert each product to float64, which
// keeps the compiler from fusing it with an addition. Their results must therefore be equal in each
// bit.

// blockWidth is the number of elements of the list X in each member of the group.
const blockWidth = 32

// loopProgram is an iterative computation of the list X.
type loopProgram struct {
	name      string
	source    string                            // follows loopLibrary; declares begin and advance
	reference func(n, rounds int) (x []float64) // computes all n elements in this process
}

// loopLibrary has a halo exchange and an all-reduce. Their messages overwrite variables that the
// cell of a round reads, so a message that arrives too early changes the result. A halo exchange
// sends the edges of a member's block to its neighbours, and an all-reduce gives all members the
// sum of their numbers. The format verb takes blockWidth.
const loopLibrary = `import ("farm"; "sort")

const width = %d

var (
	X, parts           []float64
	left, right, total float64
	Done, arrived      int
)

func initial() []float64 {
	_, me := farm.Group()
	v := make([]float64, width)
	for i := range v {
		v[i] = 1 / float64(1+(me*width+i)*7919%%101)
	}
	return v
}

func SetLeft(v float64)  { left = v }
func SetRight(v float64) { right = v }
func SetTotal(v float64) { total = v }

func exchange(v []float64) {
	names, me := farm.Group()
	if me > 0 {
		farm.Send(names[me-1], "SetRight", v[0])
	}
	if me < len(names)-1 {
		farm.Send(names[me+1], "SetLeft", v[width-1])
	}
}

func padded(v []float64) []float64 { return append(append([]float64{left}, v...), right) }

func allReduce(v float64) {
	names, me := farm.Group()
	farm.Send(names[0], "AddPart", me, v)
}

func AddPart(from int, v float64) {
	names, _ := farm.Group()
	if arrived == 0 {
		parts = make([]float64, len(names))
	}
	parts[from] = v
	arrived = (arrived + 1) %% len(names)
	if arrived > 0 {
		return
	}
	sum := 0.0
	for _, part := range parts {
		sum += part
	}
	for _, name := range names {
		farm.Send(name, "SetTotal", sum)
	}
}

func keys(m map[int][]float64) []int {
	var list []int
	for k := range m {
		list = append(list, k)
	}
	sort.Ints(list)
	return list
}

// round runs one round of a loop that follows so many earlier rounds. All contexts vote in the round
// agreed, and only some of them in each other round.
func round(earlier, agreed int) {
	if farm.Round() != Done-earlier+1 {
		panic("the number of the round is wrong")
	}
	advance()
	Done++
	_, me := farm.Group()
	if farm.Round() == agreed || (me+Done)%%2 == 0 {
		farm.VoteToStop()
	}
}
`

// initialList returns the blocks that the function initial of loopLibrary creates, as one list.
func initialList(n int) []float64 {
	v := make([]float64, n)
	for i := range v {
		v[i] = 1 / float64(1+i*7919%101)
	}
	return v
}

// withZeroEdges is the function padded of loopLibrary, for the whole list.
func withZeroEdges(v []float64) []float64 { return slices.Concat([]float64{0}, v, []float64{0}) }

// dotByBlocks returns a scalar product as the all-reduce computes it.
func dotByBlocks(a, b []float64) (sum float64) {
	for first := 0; first < len(a); first += blockWidth {
		part := 0.0
		for i := first; i < first+blockWidth; i++ {
			part += float64(a[i] * b[i])
		}
		sum += part
	}
	return sum
}

// stencil replaces each element by the mean of itself and its neighbours.
var stencil = loopProgram{name: "stencil", reference: stencilReference, source: `
func begin() {
	X = initial()
	exchange(X)
}

func advance() {
	old := padded(X)
	for i := range X {
		X[i] = (old[i] + old[i+1] + old[i+2]) / 3
	}
	exchange(X)
}
`}

func stencilReference(n, rounds int) []float64 {
	x := initialList(n)
	for range rounds {
		old := withZeroEdges(x)
		for i := range x {
			x[i] = (old[i] + old[i+1] + old[i+2]) / 3
		}
	}
	return x
}

// gradientPhases is the number of rounds for one iteration of conjugateGradient.
const gradientPhases = 3

// conjugateGradient solves Poisson's equation on a line. It uses the usual letters of that method:
// r is the residual, p the search direction, q the product of the matrix and p, and rr the square
// of r.
var conjugateGradient = loopProgram{name: "gradient", reference: gradientReference, source: `
var r, p, q []float64
var rr float64

func dot(a, b []float64) float64 {
	sum := 0.0
	for i := range a {
		sum += float64(a[i] * b[i])
	}
	return sum
}

func begin() {
	X, q = make([]float64, width), make([]float64, width)
	r, p = initial(), initial()
	exchange(p)
	allReduce(dot(r, r))
}

func advance() {
	switch Done % 3 {
	case 0:
		rr = total
		wide := padded(p)
		for i := range q {
			q[i] = p[i] + p[i] - wide[i] - wide[i+2]
		}
		allReduce(dot(p, q))
	case 1:
		for i := range X {
			X[i] += float64(rr / total * p[i])
			r[i] -= float64(rr / total * q[i])
		}
		allReduce(dot(r, r))
	case 2:
		for i := range p {
			p[i] = r[i] + float64(total/rr*p[i])
		}
		exchange(p)
	}
}
`}

func gradientReference(n, rounds int) []float64 {
	x, q := make([]float64, n), make([]float64, n)
	r, p := initialList(n), initialList(n)
	for range rounds / gradientPhases {
		wide := withZeroEdges(p)
		for i := range q {
			q[i] = p[i] + p[i] - wide[i] - wide[i+2]
		}
		rr := dotByBlocks(r, r)
		alpha := rr / dotByBlocks(p, q)
		for i := range x {
			x[i] += float64(alpha * p[i])
			r[i] -= float64(alpha * q[i])
		}
		beta := dotByBlocks(r, r) / rr
		for i := range p {
			p[i] = r[i] + float64(beta*p[i])
		}
	}
	return x
}

// pageRank ranks pages with two links each. Every seventh page has none, and shares its rank with
// all. The damping is weak, so that a wrong round still shows at the end.
var pageRank = loopProgram{name: "pagerank", reference: pageRankReference, source: `
var inbox = map[int][]float64{}

func Receive(from int, shares []float64) { inbox[from] = shares }

func spread() {
	names, me := farm.Group()
	n := len(names) * width
	dangling := 0.0
	out := map[int][]float64{}
	for i, rank := range X {
		page := me*width + i
		if page%7 == 0 {
			dangling += rank
			continue
		}
		for _, to := range []int{(page + width) % n, (2*page + 1) % n} {
			if out[to/width] == nil {
				out[to/width] = make([]float64, width)
			}
			out[to/width][to%width] += rank / 2
		}
	}
	for _, block := range keys(out) {
		farm.Send(names[block], "Receive", me, out[block])
	}
	allReduce(dangling)
}

func begin() {
	X = initial()
	spread()
}

func advance() {
	names, _ := farm.Group()
	n := float64(len(names) * width)
	senders := keys(inbox)
	for i := range X {
		sum := total / n
		for _, from := range senders {
			sum += inbox[from][i]
		}
		X[i] = 0.01/n + float64(0.99*sum)
	}
	inbox = map[int][]float64{}
	spread()
}
`}

func pageRankReference(n, rounds int) []float64 {
	x, isDangling := initialList(n), make([]float64, n)
	// isDangling is 1 for a page without links, so its product with x is the rank that all share.
	for page := 0; page < n; page += 7 {
		isDangling[page] = 1
	}
	for range rounds {
		sums := slices.Repeat([]float64{dotByBlocks(x, isDangling) / float64(n)}, n)
		for first := 0; first < n; first += blockWidth {
			shares := map[int]float64{}
			for page := first; page < first+blockWidth; page++ {
				if isDangling[page] == 0 {
					shares[(page+blockWidth)%n] += x[page] / 2
					shares[(2*page+1)%n] += x[page] / 2
				}
			}
			for to, share := range shares {
				sums[to] += share
			}
		}
		for i, sum := range sums {
			x[i] = 0.01/float64(n) + float64(0.99*sum)
		}
	}
	return x
}
