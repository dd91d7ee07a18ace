package kinds

import "fmt"

// Parts is a set of the things of which a task consists, such as code and files. They have nothing
// to do with the parts of a step. Parts can be combined with '|'.
type Parts uint16

// The parts.
const (
	Code        Parts = 1 << iota // Go source that an engine runs
	Namespace                     // a namespace that keeps variables
	Files                         // files that the code can read
	Batch                         // inputs of a function, each with a result of its own
	HandlerName                   // the name of a handler
	Input                         // one input, whose result is the value of the task
	Function                      // the name of a function to call
	Executables                   // a compiled program, of the task or of its job
	Argv                          // a command line, or the arguments of the function main
	Env                           // environment variables
	Bundles                       // files that appear in the private folder of an attempt
	KeptFiles                     // the request to keep the files that an attempt creates
	Grants                        // the use of the network or of folders that a worker grants
)

// partNames has the nouns of the parts, in the order of their bits.
var partNames = [...]string{"code", "a namespace", "files", "a list of inputs", "a handler", "an input",
	"a function", "a compiled program", "a command line", "environment variables", "attached files", "output files", "grants"}

// If returns p if present is true, and no parts otherwise.
func (p Parts) If(present bool) Parts {
	if present {
		return p
	}
	return 0
}

// firstName returns the noun of the first part in a set that is not empty.
func (p Parts) firstName() string {
	i := 0
	for p&(1<<i) == 0 {
		i++
	}
	return partNames[i]
}

// Has reports whether the tasks of a kind can have all of the parts.
func (k *Kind) Has(p Parts) bool { return k.Parts&p == p }

// Check returns an error unless a task of the kind can have exactly these parts.
func (k *Kind) Check(p Parts) error {
	switch forbidden, missing := p&^k.Parts, k.Needs&^p; {
	case !k.Known():
		return k.CheckKnown()
	case forbidden != 0:
		return fmt.Errorf("a task of the kind %s cannot have %s", k.Name, forbidden.firstName())
	case missing != 0:
		return fmt.Errorf("a task of the kind %s needs %s", k.Name, missing.firstName())
	}
	return nil
}
