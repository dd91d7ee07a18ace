package jupyter

import (
	"fmt"
	"go/types"
	"strings"

	"farm/internal/base/text/jsonfit"
	"farm/internal/engine/cell"
)

// This file generates the Go source of the job of a %map. The source imports the copy of the
// notebook's namespace, and wraps the user's function so that it takes and returns encoded parts.

// The functions of the job's program.
const (
	mapCall = "NotebookCall"
	mapFold = "NotebookFold"
)

// mapElement is an input or a result of the job: a part of a list with one element, and its
// position.
type mapElement struct {
	Position int
	Part     []byte
}

// mapSource is the template of the job's program; mapping.program fills in the «words».
//
// Each encoded result begins with the same description of its type. So the fold keeps the first
// result whole, and for each result appends a record to one byte slice: the position, the length of
// the prefix shared with the first result, the length of the rest, and the rest. After the last
// result, the fold submits the tasks that declare and set the notebook's variable.
const mapSource = `import "farm"
import "encoding/binary"

type NotebookElement struct {
	Position int
	Part     []byte
}

func NotebookCall(x NotebookElement) (NotebookElement, error) {
	var in []«in»
	out := make([]«out», 1)
	err := farm.InternalDecodePart(x.Part, &in)
	if err == nil {
		«call»
	}
	if err == nil {
		x.Part, err = farm.InternalEncodePart(&out)
	}
	return x, err
}

var first, results []byte
var count int

func NotebookFold(x NotebookElement) {
	if count == 0 {
		first = x.Part
	}
	same := 0
	for same < len(first) && same < len(x.Part) && first[same] == x.Part[same] {
		same++
	}
	for _, n := range []int{x.Position, same, len(x.Part) - same} {
		results = binary.AppendUvarint(results, uint64(n))
	}
	results = append(results, x.Part[same:]...)
	count++
	if count < «total» {
		return
	}
	store := «store»
	if declaration := («declaration»); declaration.Source != "" {
		store.After = []string{farm.Submit(declaration)}
	}
	farm.Submit(store)
}

func eachResult(visit func(position int, part []byte)) {
	for rest := results; len(rest) > 0; {
		var head [3]uint64
		for i := range head {
			n, size := binary.Uvarint(rest)
			head[i], rest = n, rest[size:]
		}
		visit(int(head[0]), append(first[:head[1]:head[1]], rest[:head[2]]...))
		rest = rest[head[2]:]
	}
}
`

// storeSource is the cell that moves the results from the namespace of the fold into the notebook's
// variable.
const storeSource = `func() {
	list := make([]«out», «total»)
	eachResult(func(position int, part []byte) {
		var one []«out»
		if err := farm.InternalDecodePart(part, &one); err != nil {
			panic(err)
		}
		list[position] = one[0]
	})
	target.«result» = list
}()
`

// importer writes types for code that imports a namespace, and collects the imports that they need.
type importer struct {
	aliases map[*types.Package]string
	lines   strings.Builder
}

func newImporter(s *scope, alias, namespace string) *importer {
	im := &importer{aliases: map[*types.Package]string{s.pkg: alias}}
	fmt.Fprintf(&im.lines, "import %s %q\n", alias, "ns/"+namespace)
	return im
}

// source returns the Go source of a type, and adds the imports for it to im.lines. prefix begins
// the local names of these imports.
func (im *importer) source(t types.Type, prefix string) string {
	return types.TypeString(t, func(p *types.Package) string {
		if im.aliases[p] == "" {
			im.aliases[p] = fmt.Sprint(prefix, len(im.aliases))
			fmt.Fprintf(&im.lines, "import %s %q\n", im.aliases[p], p.Path())
		}
		return im.aliases[p]
	})
}

// call returns the statement that calls the function with some arguments, and sets out[0] or err.
func (m *mapping) call(arguments string) string {
	call := "out[0] = notebook.%s(%s)"
	// The error goes through e, because a nil *MyError must not become an error that is not nil.
	switch {
	case len(jsonfit.Values(m.signature)) == 0: // the function returns only an error
		call = "if e := notebook.%s(%s); e != nil { err = e }"
	case m.signature.Results().Len() == 2:
		call = "if v, e := notebook.%s(%s); e != nil { err = e } else { out[0] = v }"
	}
	return fmt.Sprintf(call, m.function, arguments)
}

// program returns the program of a job.
func (m *mapping) program(memo mapMemo) string {
	declaration := ""
	if memo.Declaration != "" {
		declaration = cell.Replacing(memo.Declaration)
	}
	const task = "farm.Task{ID: %q, Namespace: %q, Source: %q}"
	im := newImporter(m.scope, "notebook", memo.Copy)
	code := strings.NewReplacer(
		"«in»", im.source(m.element, "p"),
		"«out»", im.source(m.resultType(), "p"),
		"«call»", m.call("in[0]"),
		"«total»", fmt.Sprint(len(m.inputs)),
		"«declaration»", fmt.Sprintf(task, memo.declareID(), m.notebook, declaration),
		"«store»", fmt.Sprintf(task, memo.storeID(), memo.foldNamespace(), m.storeCell()),
	).Replace(mapSource)
	return im.lines.String() + code
}

// storeCell returns the cell that sets the variable for the results.
func (m *mapping) storeCell() string {
	im := newImporter(m.scope, "target", m.notebook)
	code := strings.NewReplacer(
		"«out»", im.source(m.resultType(), "t"),
		"«total»", fmt.Sprint(len(m.inputs)),
		"«result»", m.result,
	).Replace(storeSource)
	return im.lines.String() + code
}
