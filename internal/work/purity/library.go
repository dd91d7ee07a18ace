package purity

import (
	"cmp"
	"go/ast"
	"go/types"
	"regexp"
	"strings"
	"sync"
)

// The analysis does not read the code of libraries. This file models their functions by name: which
// ones change their receiver or an argument, and which ones return memory that they share with
// these. To draw is to take a number from a random generator, which changes the generator. A value
// is the set of references that a Go value can hold (see memory.go).

// The patterns match names such as "sort.Ints" and "math/big.Int.Add". They list the state that
// later calls can see. So they lack locks, pools, loggers, clients, and the writers of files.
var (
	// isOfRandomPackage matches the members of packages for random numbers.
	isOfRandomPackage = matcher(`(.*/)?(rand|prng|gofakeit)(/v\d+)?\..*`)
	// describesGenerator matches the methods of generators that do not draw.
	describesGenerator = matcher(`.*\.(String|MarshalBinary|AppendBinary)`)
	// drawsFromReceiver matches the methods that use a generator which their receiver holds.
	drawsFromReceiver = matcher(`.*\.(Rand\w*|Sample\w*|Take)`)

	changesReceiver = matcher(
		`(bytes|strings|hash|hash/\w+|crypto/\w+)\.\w+\.(Write\w*|Reset|Truncate|Next|XORKeyStream|CryptBlocks)`,
		`(bufio|bytes|strings|io|os|text/scanner|compress/\w+|encoding/\w+)\.(\w*Read\w*|Buffer|File|Scanner|Decoder)\.`+
			`(Read(All|Byte|Bytes|Line|Rune|String)?|Scan|Seek|Decode|Token)`,
		`container/\w+\.\w+\.(Push\w+|Insert\w+|Move[A-Z]\w+|Remove|Init|Link|Unlink)`,
		`sync(/atomic\.\w+|\.Map)\.(Add|And|Or|Store|Swap|Delete|Clear|LoadOr\w+|LoadAnd\w+|CompareAnd\w+)`,
		`(image(/draw)?\.\w+|net/url\.Values|net/http\.Header)\.(Set\w*|Add|Del)`,
		`sort\.\w+\.(Sort|Swap)`,
		gonum+`mat\.\w+\.(Set\w*|Copy\w*|CloneFrom\w*|Reset|Zero|Apply|Factorize|Inverse|Solve(Vec)?|(Add|Sub|Mul|Div|Scale)\w*Vec|`+
			`Add|AddSym|Sub|Mul|MulElem|DivElem|Scale|ScaleSym|Pow|Exp|Product|Outer|RankOne|Stack|Augment)`,
		gonum+`graph(/\w+)?\.\w+\.(Add|Set|Remove)\w+`)
	// sharesReceiver matches the methods whose result refers to the memory of their receiver.
	sharesReceiver = matcher(`container/.*`, `sync(/atomic\.\w+|\.Map)\.Load`, `bytes\.Buffer\.Bytes`, `image\.\w+\.SubImage`,
		gonum+`mat\.\w+\.(Raw\w+|\w+View|Slice\w*)`)

	// changesFirst matches the functions that change their first argument. All functions change a
	// parameter named dst.
	changesFirst = matcher(`slices\.(Sort|SortFunc|SortStableFunc|Reverse|Insert|Replace|(Delete|Compact)(Func)?)`, `maps\.(DeleteFunc|Insert)`,
		`sort\.(Ints|Float64s|Strings|Slice|SliceStable)`, `sync/atomic\.(Add|And|Or|Store|Swap|Compare)\w+`, `encoding/binary\..*Put\w+`,
		`.*/rand(/v2)?\.(\w+\.)?Read`)
	// decodes matches the functions that fill what an argument of type any points to.
	decodes = matcher(`.*\.(Unmarshal|Decode|\w*[sS]can(f|ln)?)`, `encoding/binary\.Read`)
	// sharesArguments matches the functions whose result refers to the memory of their arguments.
	sharesArguments = matcher(`slices\.(Clip|Grow)`, gonum+`mat\.New\w*Dense`)

	// drawsGlobally matches the functions that use the generator which rand.Seed sets.
	drawsGlobally = matcher(`math/rand\.(Int\w*|Uint\d+|\w*Float\d+|Perm|Shuffle|Read)`)
	// hasUnexportedStep matches the path of a place that a decoder does not reach.
	hasUnexportedStep = matcher(`(.*/)?[a-z_].*`)
)

const gonum = `gonum\.org/v1/gonum/`

// matcher returns a function that reports whether a whole name matches one of the regular
// expressions.
func matcher(alternatives ...string) func(name string) bool {
	compiled := sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(` + strings.Join(alternatives, "|") + `)$`) })
	return func(name string) bool { return compiled().MatchString(name) }
}

// typeName returns a name such as "math/big.Int" for that type and for a pointer to it, or "".
func typeName(t types.Type) string {
	if p, ok := types.Unalias(t).(*types.Pointer); ok {
		t = p.Elem()
	}
	if n, ok := types.Unalias(t).(*types.Named); ok && n.Obj().Pkg() != nil {
		return n.Obj().Pkg().Path() + "." + n.Obj().Name()
	}
	return ""
}

// callLibrary calls a function without a body. receiverType is the type of a method's receiver, or
// nil.
func (a *analysis) callLibrary(fn *types.Func, receiverType types.Type, receiver value, c call) value {
	name := fn.FullName()
	if receiverType != nil {
		name = typeName(receiverType) + "." + fn.Name()
	}
	switch name {
	case "sync.Once.Do":
		isShared := len(receiver) > 0 && receiver[0].isShared()
		return a.callOnce(isShared, c)
	case "sync.OnceFunc", "sync.OnceValue", "sync.OnceValues":
		const isShared = false // each result has a state of its own
		result := a.callOnce(isShared, c)
		return a.newFunction(result, func(call) value { return result })
	case "iter.Pull", "iter.Pull2": // each call of next advances a position
		position := a.allocate(nil)
		next := a.newFunction(pointerTo(position), func(c call) value {
			a.recordWrite(position)
			return a.unknownResult(c)
		})
		return next.under(resultStep(0))
	case "container/heap.Push", "container/heap.Pop":
		// These call the method with the same name of their first argument.
		receiver = c.arg(0)
		c.args = c.args[min(1, len(c.args)):]
		return a.invoke(a.dispatch(receiver, fn.Signature().Params().At(0).Type(), fn, 0 /* depth */), c)
	case "slices.MinFunc", "slices.MaxFunc":
		a.invoke(c.arg(1), call{site: c.site})
		return a.load(partsAt(c.arg(0).targets(), elementStep), cmp.Or(c.result, types.Type(invalidType)))
	case "maps.Copy":
		entries := a.load(partsAt(c.arg(1).targets(), elementStep), invalidType)
		a.store(partsAt(c.arg(0).targets(), elementStep), entries)
		return nil
	case "math/rand.Seed":
		a.seed(fn.Pkg(), c)
	case "sort.IsSorted": // it takes a sort.Interface, but calls no Swap
		return nil
	}
	if drawsGlobally(name) {
		a.recordWrite(a.seededGenerator)
	}
	result := a.unknownResult(c)
	for i := range min(fn.Signature().Params().Len(), len(c.args)) {
		a.passToLibrary(name, fn.Signature(), i, c, result)
	}
	if receiverType != nil {
		a.useReceiver(name, fn, receiver, c, result)
	}
	return result
}

// seed models rand.Seed. After a constant seed at the start, each process draws the same numbers. A
// seed from the clock, or one in each call, does no such harm.
func (a *analysis) seed(rand *types.Package, c call) {
	a.seededGenerator = nil
	x, ok := c.site.(*ast.CallExpr)
	isConstant := ok && len(x.Args) == 1 && a.Info.Types[x.Args[0]].Value != nil
	if a.CanSeed && a.runsOnce && isConstant {
		// Watch the generator like a package variable, whose name appears in the refusal.
		v := types.NewVar(0, rand, "globalRand (which rand.Seed sets)", invalidType)
		a.watched[v] = true
		a.seededGenerator = []place{{object: &object{owner: v}}}
	}
}

// callOnce calls the function that package sync gets. isShared means that only one call in the
// process runs it.
func (a *analysis) callOnce(isShared bool, c call) value {
	defer func(before bool) { a.runsOnce = before }(a.runsOnce)
	a.runsOnce = a.runsOnce || isShared
	return a.invoke(c.arg(0), call{site: c.site})
}

// useReceiver does what a method of a library does to its receiver. If the result refers to the
// receiver's memory, it gets the same owner.
func (a *analysis) useReceiver(name string, fn *types.Func, receiver value, c call, result value) {
	switch {
	case setsBigNumber(fn), changesReceiver(name), isOfRandomPackage(name) && !describesGenerator(name):
		a.recordWrite(receiver.targets())
	case drawsFromReceiver(name): // draw from each value that the receiver is or holds
		held := receiver
		for _, r := range receiver {
			if r.target.object != nil {
				held = held.with(r.target.content.part(r.target.path))
			}
		}
		for _, r := range held {
			if r.typ.named != nil {
				r.path = "" // treat the reference as a value of its own
				a.draw(value{r}, invalidType, c)
			}
		}
	}
	if sharesReceiver(name) {
		shareOwner(result, receiver)
	}
}

// setsBigNumber reports whether a method belongs to package big and changes its receiver. Such a
// method returns the receiver.
func setsBigNumber(fn *types.Func) bool {
	sig := fn.Signature()
	if fn.Pkg() == nil || fn.Pkg().Path() != "math/big" || sig.Results().Len() == 0 {
		return false
	}
	return types.Identical(sig.Results().At(0).Type(), sig.Recv().Type())
}

// shareOwner makes the new memory of a result belong to the package variable to which v refers, if
// there is one.
func shareOwner(result, v value) {
	for _, p := range v.targets() {
		if p.owner != nil {
			adopt(result, p.owner)
		}
	}
}

// draw takes a number from a value with the static type t, if it is a generator.
func (a *analysis) draw(v value, t types.Type, c call) {
	for _, name := range []string{"Uint64", "Int63"} {
		m := types.NewFunc(0, nil, name, types.NewSignatureType(nil, nil, nil, nil, nil, false))
		a.invoke(a.dispatch(v, t, m, 0 /* depth */), call{site: c.site})
	}
}

// passToLibrary does what a function of a library does to argument i. It also gives the result the
// references that it can have from this argument.
func (a *analysis) passToLibrary(name string, sig *types.Signature, i int, c call, result value) {
	parameter := sig.Params().At(i)
	arg, argType := c.args[i], parameter.Type()
	if sig.Variadic() && i == sig.Params().Len()-1 {
		arg, argType = a.elements(arg, argType), elementType(argType)
	}
	if parameter.Name() == "dst" || (i == 0 && changesFirst(name)) {
		a.recordWrite(arg.targets())
	}
	if sharesArguments(name) {
		shareOwner(result, arg)
	}
	iface, isInterface := argType.Underlying().(*types.Interface)
	switch {
	case strings.HasPrefix(name, "slices.") || strings.HasPrefix(name, "maps."):
		// These call the functions that they get, and can return the elements of their arguments.
		a.invoke(arg, call{site: c.site})
		if c.result != nil {
			addContent(result, a.elements(arg, c.result).under(elementStep))
		}
	case isOfRandomPackage(typeName(argType)): // the function can draw from the generator, and keep it
		a.draw(arg, argType, c)
		addContent(result, arg.under(hiddenStep))
	case isInterface && iface.NumMethods() == 0 && decodes(name):
		a.recordWrite(arg.targets())
		for _, p := range arg.targets() {
			p.opaque = true
			a.recordWrite(decodedInto(p))
		}
	case isInterface: // it can call each method, as sort.Sort and io.Copy do
		for m := range iface.Methods() {
			a.invoke(a.dispatch(arg, argType, m, 0 /* depth */), call{site: c.site})
		}
	default: // it can be a function, or have functions in its fields
		for _, r := range arg {
			r.path = "" // treat the reference as a value of its own
			a.invoke(value{r}, call{site: c.site})
		}
	}
}

// decodedInto returns the memory behind the exported fields of a place. A decoder writes into the
// maps, slices and pointers that it finds there, which a copy of a struct shares with its original.
func decodedInto(p place) (places []place) {
	for _, r := range p.content.part(p.path) {
		isData := r.target.object != nil && r.target.call == nil
		if isData && !hasUnexportedStep(r.path) {
			places = append(places, r.target)
		}
	}
	return places
}

// addContent adds content to the new objects of a result.
func addContent(result, content value) {
	for _, r := range result {
		if r.target.object != nil {
			r.target.content = r.target.content.with(content)
		}
	}
}
