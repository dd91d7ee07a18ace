package chaos

import (
	"fmt"
	"regexp"
	"strings"
)

// storeIntervalSource is the program of the scenario "stretches", which tests loops that store only
// every few rounds. Its format verb takes blockWidth.
//
// Each member of the group has one Part. Each round advances a stencil, which replaces each element
// of X by the mean of itself and its neighbours, as stencilReference does. It also moves a random
// amount to a random member. The stencil would give the right result even if a store mixed two
// attempts of a round, but the balances would then lose their sum of zero. Ballast is a variable
// that is large enough to travel in chunks.
//
// A task that sees a wrong state counts a flaw. It does not panic, because the retry would then
// hide the wrong state.
const storeIntervalSource = `import ("farm"; "math/rand")

const width, stride = %d, 4096

type Part struct {
	X, Ballast           []float64
	Left, Right          float64
	Done, Balance, Flaws int
}

func (p *Part) Begin() {
	_, me := farm.Group()
	p.X, p.Ballast = make([]float64, width), make([]float64, 40*stride)
	for i := range p.X {
		p.X[i] = 1 / float64(1+(me*width+i)*7919%%101)
	}
	for i := range p.Ballast {
		p.Ballast[i] = float64(i)
	}
	p.exchange()
}

func (p *Part) Round() {
	for i := 0; i < len(p.Ballast); i += stride {
		p.expect(p.Ballast[i] == float64(i+p.Done))
		p.Ballast[i]++
	}
	p.Done++
	p.expect(p.Done == farm.Round())
	old := append(append([]float64{p.Left}, p.X...), p.Right)
	for i := range p.X {
		p.X[i] = (old[i] + old[i+1] + old[i+2]) / 3
	}
	p.exchange()

	names, _ := farm.Group()
	amount, receiver := rand.Intn(1<<40), names[rand.Intn(len(names))]
	p.Balance -= amount
	farm.To(receiver).Send((*Part).Receive, amount, p.Done)
}

func (p *Part) exchange() {
	names, me := farm.Group()
	if me > 0 {
		farm.To(names[me-1]).Send((*Part).SetRight, p.X[0])
	}
	if me < len(names)-1 {
		farm.To(names[me+1]).Send((*Part).SetLeft, p.X[width-1])
	}
}

func (p *Part) expect(isRight bool) {
	if !isRight {
		p.Flaws++
	}
}

func (p *Part) SetLeft(v float64)  { p.Left = v }
func (p *Part) SetRight(v float64) { p.Right = v }

func (p *Part) Receive(amount, round int) {
	p.expect(round == p.Done)
	p.Balance += amount
}
`

// storeIntervalPackage returns storeIntervalSource as the file of a package.
func storeIntervalPackage() string {
	return "package part\n\n" + fmt.Sprintf(storeIntervalSource, blockWidth)
}

// storeIntervalCell returns storeIntervalSource as a cell, with variables and functions in place of
// the fields and methods.
func storeIntervalCell() string {
	cell := fmt.Sprintf(storeIntervalSource, blockWidth)
	cell = regexp.MustCompile(`(?s)type Part struct \{(.*?)\}`).ReplaceAllString(cell, "var ($1)")
	// farm.To(name).Send((*Part).SetLeft, v) becomes farm.Send(name, "SetLeft", v).
	cell = regexp.MustCompile(`farm\.To\((.*)\)\.Send\(\(\*Part\)\.(\w+)`).ReplaceAllString(cell, `farm.Send($1, "$2"`)
	return strings.NewReplacer("(p *Part) ", "", "p.", "").Replace(cell)
}
