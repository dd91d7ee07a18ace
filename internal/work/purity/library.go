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
// these. To draw is to take a number from a random generator, which changes the generator.

// The patterns match names such as "sort.Ints" and "math/big.Int.Add". They list the state that
// later calls can see. So they lack locks, pools, loggers, clients, and the writers of files.
var (
	// generator matches the members of packages for random numbers.
	generator = pattern(`(.*/)?(rand|prng|gofakeit)(/v\d+)?\..*`)
	// describes matches the methods of generators that do not draw.
	describes = pattern(`.*\.(String|MarshalBinary|AppendBinary)`)
	// draws matches the methods that use a generator which their receiver holds.
	draws = pattern(`.*\.(Rand\w*|Sample\w*|Take)`)

	changesReceiver = pattern(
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
	sharesReceiver = pattern(`container/.*`, `sync(/atomic\.\w+|\.Map)\.Load`, `bytes\.Buffer\.Bytes`, `image\.\w+\.SubImage`,
		gonum+`mat\.\w+\.(Raw\w+|\w+View|Slice\w*)`)

	// changesFirst matches the functions that change their first argument. All functions change a
	// parameter named dst.
	changesFirst = pattern(`slices\.(Sort|SortFunc|SortStableFunc|Reverse|Insert|Replace|(Delete|Compact)(Func)?)`, `maps\.(DeleteFunc|Insert)`,
		`sort\.(Ints|Float64s|Strings|Slice|SliceStable)`, `sync/atomic\.(Add|And|Or|Store|Swap|Compare)\w+`, `encoding/binary\..*Put\w+`,
		`.*/rand(/v2)?\.(\w+\.)?Read`)
	// decodes matches the functions that fill what an argument of type any points to.
	decodes = pattern(`.*\.(Unmarshal|Decode|\w*[sS]can(f|ln)?)`, `encoding/binary\.Read`)
	// sharesArguments matches the functions whose result refers to the memory of their arguments.
	sharesArguments = pattern(`slices\.(Clip|Grow)`, gonum+`mat\.New\w*Dense`)

	// drawsGlobally matches the functions that use the generator which rand.Seed sets.
	drawsGlobally = pattern(`math/rand\.(Int\w*|Uint\d+|\w*Float\d+|Perm|Shuffle|Read)`)
	// hasUnexportedStep matches the path of a place that a decoder does not reach.
	hasUnexportedStep = pattern(`(.*/)?[a-z_].*`)
)

const gonum = `gonum\.org/v1/gonum/`

// pattern returns a function that reports whether a whole name matches one of the regular
// expressions.
func pattern(alternatives ...string) func(name string) bool {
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

// callLibrary calls a function without a body. t is the type of a method's receiver, or nil.
func (a *analysis) callLibrary(fn *types.Func, t types.Type, receiver value, c call) value {
	name := fn.FullName()
	if t != nil {
		name = typeName(t) + "." + fn.Name()
	}
	switch name {
	case "sync.Once.Do":
		isShared := len(receiver) > 0 && receiver[0].isShared()
		return a.callOnce(isShared, c)
	case "sync.OnceFunc", "sync.OnceValue", "sync.OnceValues":
		result := a.callOnce(false, c)
		return a.newFunction(result, func(call) value { return result })
	case "iter.Pull", "iter.Pull2": // each call of next advances a position
		position := a.allocate(nil)
		next := a.newFunction(pointerTo(position), func(c call) value {
			a.change(position)
			return a.unknownResult(c)
		})
		return next.under(resultStep(0))
	case "container/heap.Push", "container/heap.Pop":
		// These call the method with the same name of their first argument.
		c.args, receiver = c.args[min(1, len(c.args)):], c.arg(0)
		return a.invoke(a.dispatch(receiver, fn.Signature().Params().At(0).Type(), fn, 0), c)
	case "slices.MinFunc", "slices.MaxFunc":
		a.invoke(c.arg(1), call{site: c.site})
		return a.load(inside(c.arg(0).targets(), elementStep), cmp.Or(c.result, types.Type(invalid)))
	case "maps.Copy":
		entries := a.load(inside(c.arg(1).targets(), elementStep), invalid)
		a.store(inside(c.arg(0).targets(), elementStep), entries)
		return nil
	case "math/rand.Seed":
		a.seed(fn.Pkg(), c)
	case "sort.IsSorted": // it takes a sort.Interface, but calls no Swap
		return nil
	}
	if drawsGlobally(name) {
		a.change(a.seeded)
	}
	result := a.unknownResult(c)
	for i := range min(fn.Signature().Params().Len(), len(c.args)) {
		a.passToLibrary(name, fn.Signature(), i, c, result)
	}
	if t != nil {
		a.useReceiver(name, fn, receiver, c, result)
	}
	return result
}

// seed is rand.Seed. After a constant seed at the start, each process draws the same numbers. A
// seed from the clock, or one in each call, does no such harm.
func (a *analysis) seed(rand *types.Package, c call) {
	a.seeded = nil
	x, ok := c.site.(*ast.CallExpr)
	isConstant := ok && len(x.Args) == 1 && a.Info.Types[x.Args[0]].Value != nil
	if a.CanSeed && a.once && isConstant {
		v := types.NewVar(0, rand, "globalRand (which rand.Seed sets)", invalid)
		a.watched[v], a.seeded = true, []place{{object: &object{owner: v}}}
	}
}

// callOnce calls the function that package sync gets. isShared means that only one call in the
// process runs it.
func (a *analysis) callOnce(isShared bool, c call) value {
	defer func(before bool) { a.once = before }(a.once)
	a.once = a.once || isShared
	return a.invoke(c.arg(0), call{site: c.site})
}

// useReceiver does what a method of a library does to its receiver. It completes the result.
func (a *analysis) useReceiver(name string, fn *types.Func, receiver value, c call, result value) {
	switch {
	case setsBigNumber(fn), changesReceiver(name), generator(name) && !describes(name):
		a.change(receiver.targets())
	case draws(name): // draw from each value that the receiver is or holds
		held := receiver
		for _, r := range receiver {
			if r.to.object != nil {
				held = held.with(r.to.content.part(r.to.path))
			}
		}
		for _, r := range held {
			if r.typ.named != nil {
				r.at = "" // treat the reference as a value of its own
				a.draw(value{r}, invalid, c)
			}
		}
	}
	if sharesReceiver(name) {
		share(result, receiver)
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

// share makes the new memory of a result belong to the package variable to which v refers, if there
// is one.
func share(result, v value) {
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
		a.invoke(a.dispatch(v, t, m, 0), call{site: c.site})
	}
}

// passToLibrary does what a function of a library does to argument i. It completes the result.
func (a *analysis) passToLibrary(name string, sig *types.Signature, i int, c call, result value) {
	parameter := sig.Params().At(i)
	arg, t := c.args[i], parameter.Type()
	if sig.Variadic() && i == sig.Params().Len()-1 {
		arg, t = a.elements(arg, t), elementType(t)
	}
	if parameter.Name() == "dst" || (i == 0 && changesFirst(name)) {
		a.change(arg.targets())
	}
	if sharesArguments(name) {
		share(result, arg)
	}
	iface, isInterface := t.Underlying().(*types.Interface)
	switch {
	case strings.HasPrefix(name, "slices.") || strings.HasPrefix(name, "maps."):
		a.invoke(arg, call{site: c.site})
		if c.result != nil {
			hold(result, a.elements(arg, c.result).under(elementStep))
		}
	case generator(typeName(t)):
		a.draw(arg, t, c)
		hold(result, arg.under(hiddenStep))
	case isInterface && iface.NumMethods() == 0 && decodes(name):
		a.change(arg.targets())
		for _, p := range arg.targets() {
			p.opaque = true
			a.change(decodedInto(p))
		}
	case isInterface: // as sort.Sort and io.Copy do
		for m := range iface.Methods() {
			a.invoke(a.dispatch(arg, t, m, 0), call{site: c.site})
		}
	default: // it can be a function, or have functions in its fields
		for _, r := range arg {
			r.at = "" // treat the reference as a value of its own
			a.invoke(value{r}, call{site: c.site})
		}
	}
}

// decodedInto returns the memory behind the exported fields of a place. A decoder writes into the
// maps, slices and pointers that it finds there, which a copy of a struct shares with its original.
func decodedInto(p place) (places []place) {
	for _, r := range p.content.part(p.path) {
		isData := r.to.object != nil && r.to.call == nil
		if isData && !hasUnexportedStep(r.at) {
			places = append(places, r.to)
		}
	}
	return places
}

// hold adds content to the new objects of a result.
func hold(result, content value) {
	for _, r := range result {
		if r.to.object != nil {
			r.to.content = r.to.content.with(content)
		}
	}
}
