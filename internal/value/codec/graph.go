package codec

import (
	"cmp"
	"errors"
	"fmt"
	"go/types"
	"reflect"
	"slices"
	"strconv"
	"unsafe"
)

// Graph finds the memory that the roots refer to, and the roots that share memory.
type Graph struct {
	engine Engine
	host   Host
	clip   bool // treat the capacity of each slice as its length
	lim    Limits
	// For each root: whether it may use extendedTypes, the standard types that release 0.1 refuses.
	extended        []bool
	allowUnfindable bool              // interfaces may hold types that a decoder cannot find
	adapt           func(*Plan) *Plan // changes the type of a value in an interface; can be nil
	roots           []*region
	names           []string
	byKey           regionSet // all regions except roots
	memory          []located // all regions except maps; mergeRegions sets their addresses
	maps            []*region
	work            []walkItem  // a stack of the elements that must still be walked
	groups          Groups      // of the roots that share memory
	nodes           int         // number of visited values, for Limits.MaxNodes
	current         *region     // region that is being walked
	known           ObjectIndex // if set, the walk stops at its objects, and a writer uses their numbers
	found           region      // the memory that knownRegion reuses for its results
}

// walkItem is a range of elements of a region that must still be walked. The range counts from
// the region's end, because a region can grow at its start.
type walkItem struct {
	region   *region
	from, to int
}

// newGraph returns a graph of the roots. extended marks the roots whose types may include
// extendedTypes.
func newGraph(c Codec, roots []Root, extended []bool) *Graph {
	g := &Graph{engine: c.Engine, host: c.Host, clip: c.ClipSlices, extended: extended, lim: WithDefaults(c.Limits), groups: NewGroups(len(roots))}
	for i := range roots {
		r := &region{addr: roots[i].Value.Addr().UnsafePointer(), plan: planOfStatic(roots[i].Type, roots[i].Value.Type(), extended[i]), count: 1,
			isRoot: true, owner: int32(i), id: -1}
		g.roots = append(g.roots, r)
		g.names = append(g.names, roots[i].Name)
	}
	return g
}

// sliceAt returns the slice at p as it is encoded.
func (g *Graph) sliceAt(p unsafe.Pointer) sliceLayout {
	s := *(*sliceLayout)(p)
	if g.clip {
		s.cap = s.len
	}
	return s
}

// plan returns the plan of a static type that occurs in the current region.
func (g *Graph) plan(t types.Type, rt reflect.Type) *Plan {
	return planOfStatic(t, rt, len(g.extended) > 0 && g.extended[g.current.owner])
}

// walk finds all regions, refuses values that cannot be stored, and groups the roots that share
// memory.
func (g *Graph) walk() error {
	for _, r := range g.roots {
		g.work = append(g.work[:0], walkItem{r, 0, 1}) // a root has one element
		for len(g.work) > 0 {
			t := g.work[len(g.work)-1]
			g.work = g.work[:len(g.work)-1]
			if err := g.walkRegion(t); err != nil {
				return g.explain(err)
			}
		}
		if r.plan.Size > 0 {
			g.memory = append(g.memory, located{region: r})
		}
	}
	return g.explain(g.mergeRegions())
}

// walkRegion finds the references in a range of elements.
func (g *Graph) walkRegion(t walkItem) error {
	g.current = t.region
	if t.region.form == FormMap {
		return g.walkMap(t.region)
	}
	if !t.region.plan.HasRefs {
		return nil
	}
	for i := t.from; i < t.to; i++ {
		e := t.region.count - 1 - i
		err := g.walkValue(t.region.plan, unsafe.Add(t.region.addr, uintptr(e)*t.region.plan.Size), 0)
		if err != nil && t.region.form == FormArray {
			err = prependPath(err, "["+strconv.Itoa(e)+"]")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// refusal is an UnserializableError before its variable and path are known.
type refusal struct {
	where  *region
	path   string // path inside the region; callers add steps while they return the error
	reason string
	remedy string // advice for the user, or ""
}

func (e *refusal) Error() string { return e.reason }

// prependPath adds a step to the path of a refusal.
func prependPath(err error, step string) error {
	if r, ok := errors.AsType[*refusal](err); ok {
		r.path = step + r.path
	}
	return err
}

// refuse returns a refusal of a value in the current region.
func (g *Graph) refuse(format string, args ...any) error {
	return &refusal{where: g.current, reason: fmt.Sprintf(format, args...)}
}

// countNode counts a visited value and checks the limits.
func (g *Graph) countNode(depth int) error {
	g.nodes++
	if g.nodes > g.lim.MaxNodes {
		return &LimitError{"MaxNodes", g.lim.MaxNodes, g.nodes}
	}
	if depth > g.lim.MaxDepth {
		return &LimitError{"MaxDepth", g.lim.MaxDepth, depth}
	}
	return nil
}

// walkValue finds the references in the value at p. pl describes its type.
func (g *Graph) walkValue(pl *Plan, p unsafe.Pointer, depth int) error {
	if !pl.HasRefs {
		return nil
	}
	if pl.Kind == Struct || pl.Kind == Array {
		// Undo the count below: only values with bytes of their own count, so that a unit reaches
		// MaxBytes before MaxNodes.
		g.nodes--
	}
	if err := g.countNode(depth); err != nil {
		return err
	}
	switch pl.Kind {
	case Pointer:
		return g.walkPointer(pl, *(*unsafe.Pointer)(p))
	case Slice:
		if s := g.sliceAt(p); s.data != nil && s.cap > 0 && pl.Elem.Size > 0 {
			return g.addArray(s.data, pl.Elem, s.cap)
		}
	case Map:
		if m := *(*unsafe.Pointer)(p); m != nil {
			g.addMap(m, pl)
		}
	case Interface:
		return g.walkInterface(pl, p, depth)
	case Function:
		return g.walkFunc(p, depth)
	case Struct:
		if hasUnstoredCause(pl.Type, p) {
			return g.refuse("an error of package json with a cause, which Go 1.26 cannot represent")
		}
		for i := range pl.Fields {
			f := &pl.Fields[i]
			if !f.Plan.HasRefs {
				continue
			}
			if err := g.walkValue(f.Plan, unsafe.Add(p, f.Offset), depth+1); err != nil {
				return prependPath(err, "."+f.Name)
			}
		}
	case Array:
		for i := range pl.Len {
			if err := g.walkValue(pl.Elem, unsafe.Add(p, uintptr(i)*pl.Elem.Size), depth+1); err != nil {
				return prependPath(err, "["+strconv.Itoa(i)+"]")
			}
		}
	default:
		return g.checkLeaf(pl, p)
	}
	return nil
}

// checkLeaf refuses values of types that can be stored only if the value is nil or not in use.
func (g *Graph) checkLeaf(pl *Plan, p unsafe.Pointer) error {
	switch pl.Kind {
	case Chan:
		if *(*unsafe.Pointer)(p) != nil {
			return g.refuse("a channel")
		}
	case UnsafePointer:
		if *(*unsafe.Pointer)(p) != nil {
			return g.refuse("an unsafe.Pointer")
		}
	case Opaque:
		if reason := pl.Encoding.Check(p); reason != "" {
			return &refusal{where: g.current, reason: reason, remedy: pl.Encoding.Remedy}
		}
	case Refused:
		return g.refuse("%s", pl.Reason)
	}
	return nil
}

// sliceLayout is a slice in memory.
type sliceLayout struct {
	data     unsafe.Pointer
	len, cap int
}

func (g *Graph) walkPointer(pl *Plan, q unsafe.Pointer) error {
	if q == nil || pl.Elem.Size == 0 || g.pointerName(pl, q) != "" {
		return nil
	}
	if pl.Elem.Kind == Refused {
		return g.refuse("%s", "a pointer to "+pl.Elem.Reason)
	}
	k := keyOf(q, pl.Elem, 0)
	if r := g.byKey.find(k); r != nil {
		g.groups.Join(r.owner, g.current.owner)
		return nil
	}
	if program, ok := g.engine.(ProgramEngine); ok {
		if reason := program.CheckPointer(g.names[g.current.owner], pl.Elem, q); reason != "" {
			return g.refuse("%s", reason)
		}
	}
	if !g.isKnown(q, pl.Elem.Size) {
		g.addRegion(k, &region{addr: q, plan: pl.Elem, count: 1})
	}
	return nil
}

// addRegion adds a new region, which must then be walked.
func (g *Graph) addRegion(k regionKey, r *region) {
	r.owner, r.parent, r.id = g.current.owner, g.current, -1
	g.byKey.add(k, r)
	if r.form == FormMap {
		g.maps = append(g.maps, r)
	} else {
		g.memory = append(growIfFull(g.memory), located{region: r})
	}
	// PartWriter.Walk counts each new object when it takes the object from g.work, so it also needs
	// the objects without references there.
	isCounted := g.known != nil
	if r.plan.HasRefs || isCounted {
		g.work = append(growIfFull(g.work), walkItem{r, 0, r.count})
	}
}

// addArray adds the array behind a slice. Slices of one array usually have the same end, so
// arrays are found by their last element. If a slice begins earlier than the known region, the
// region grows and only its new elements are walked. This keeps the time linear for many slices
// of one array.
func (g *Graph) addArray(p unsafe.Pointer, elem *Plan, n int) error {
	if max := g.lim.MaxBytes; elem.MinSize > 0 && n > max/elem.MinSize {
		return &LimitError{"MaxBytes", max, n * elem.MinSize}
	}
	if g.isKnown(p, uintptr(n)*elem.Size) {
		return nil
	}
	k := keyOf(p, elem, n)
	r := g.byKey.find(k)
	if r == nil {
		g.addRegion(k, &region{addr: p, plan: elem, form: FormArray, count: n})
		return nil
	}
	g.groups.Join(r.owner, g.current.owner)
	if n > r.count {
		g.work = append(g.work, walkItem{r, r.count, n})
		r.addr, r.count = p, n
	}
	return nil
}

func (g *Graph) addMap(m unsafe.Pointer, pl *Plan) {
	k := keyOfMap(m)
	if r := g.byKey.find(k); r != nil {
		g.groups.Join(r.owner, g.current.owner)
		return
	}
	if !g.isKnown(m, 1) { // a map occupies one byte in the index
		g.addRegion(k, &region{addr: m, plan: pl, form: FormMap, count: 1})
	}
}

// mapAt returns the region of the map at address m, or nil.
func (g *Graph) mapAt(m unsafe.Pointer, pl *Plan) *region {
	found := g.byKey.find(keyOfMap(m))
	if g.known == nil {
		return found
	}
	if r := cmp.Or(found, g.knownRegion(m)); r != nil && sameType(r.plan, pl) {
		return r
	}
	return nil
}

// MapValue returns the map at address m as a reflect value.
func MapValue(pl *Plan, m unsafe.Pointer) reflect.Value {
	return reflect.NewAt(pl.Type, unsafe.Pointer(&m)).Elem()
}

// maxEntries returns the greatest length of a map of the given type.
func (g *Graph) maxEntries(pl *Plan) int {
	return g.lim.MaxBytes / (pl.Key.MinSize + pl.Elem.MinSize + 1)
}

func (g *Graph) walkMap(r *region) error {
	m := MapValue(r.plan, r.addr)
	kp, ep := r.plan.Key, r.plan.Elem
	if n := m.Len(); n > g.maxEntries(r.plan) {
		return &LimitError{"MaxBytes", g.lim.MaxBytes, n * (kp.MinSize + ep.MinSize)}
	}
	checksNaN := kp.HasRefs || mayBeNaN(kp)
	if !checksNaN && !ep.HasRefs {
		return nil
	}
	key, elem := reflect.New(kp.Type).Elem(), reflect.New(ep.Type).Elem()
	for it := m.MapRange(); it.Next(); {
		key.SetIterKey(it)
		// Only a key with a NaN differs from itself.
		if checksNaN && key.Interface() != key.Interface() {
			return g.refuse("a map with a NaN key")
		}
		if err := g.walkKey(r, kp, key); err != nil {
			return prependPath(err, "[key]")
		}
		elem.SetIterValue(it)
		if err := g.walkValue(ep, elem.Addr().UnsafePointer(), 1); err != nil {
			return prependPath(err, "["+keyText(key)+"]")
		}
	}
	return nil
}

func (g *Graph) walkKey(r *region, kp *Plan, key reflect.Value) error {
	p := key.Addr().UnsafePointer()
	held, err := g.holdsReference(kp, p)
	if err != nil {
		return err
	}
	r.keyRefs = r.keyRefs || held
	return g.walkValue(kp, p, 1)
}

// mayBeNaN reports whether a key type has values that differ from themselves.
func mayBeNaN(pl *Plan) bool {
	switch pl.Kind {
	case Float32, Float64, Complex64, Complex128, Interface:
		return true
	case Array:
		return mayBeNaN(pl.Elem)
	case Struct:
		return slices.ContainsFunc(pl.Fields, func(f Field) bool { return mayBeNaN(f.Plan) })
	}
	return false
}

// MaxKeyText limits a map key in an error message, in bytes.
const MaxKeyText = 40

// keyText returns a map key for an error message.
func keyText(k reflect.Value) string {
	for k.Kind() == reflect.Interface && !k.IsNil() {
		k = k.Elem()
	}
	s := "key"
	switch {
	case k.Kind() == reflect.String:
		s = strconv.Quote(k.String())
	case k.Kind() <= reflect.Complex128:
		s = fmt.Sprint(k)
	}
	if len(s) > MaxKeyText {
		s = s[:MaxKeyText] + "..."
	}
	return s
}

// holdsReference reports whether a map key refers to memory. Then the key's bytes do not
// determine the position of its entry.
func (g *Graph) holdsReference(pl *Plan, p unsafe.Pointer) (bool, error) {
	if !pl.HasRefs {
		return false, nil
	}
	switch pl.Kind {
	case Pointer:
		q := *(*unsafe.Pointer)(p)
		return q != nil && pl.Elem.Size > 0 && g.pointerName(pl, q) == "", nil
	case Interface:
		h, err := g.interfaceContent(pl, p)
		if h.plan == nil || err != nil {
			return false, err
		}
		return g.holdsReference(h.plan, h.addr)
	case Array:
		for i := range pl.Len {
			if held, err := g.holdsReference(pl.Elem, unsafe.Add(p, uintptr(i)*pl.Elem.Size)); held || err != nil {
				return held, err
			}
		}
	case Struct:
		for _, f := range pl.Fields {
			if held, err := g.holdsReference(f.Plan, unsafe.Add(p, f.Offset)); held || err != nil {
				return held, err
			}
		}
	}
	return false, nil
}

func (g *Graph) walkInterface(pl *Plan, p unsafe.Pointer, depth int) error {
	h, err := g.interfaceContent(pl, p)
	if h.plan == nil || err != nil {
		return err
	}
	if err := g.walkValue(h.plan, h.addr, depth+1); err != nil {
		return prependPath(err, ".("+ShortID(h.plan)+")")
	}
	return nil
}

// content is the value in an interface.
type content struct {
	plan  *Plan          // nil if the interface is nil
	addr  unsafe.Pointer // address of a copy of the value
	boxed bool           // the engine must box the value again
}

// interfaceContent returns the value in the interface at p.
func (g *Graph) interfaceContent(pl *Plan, p unsafe.Pointer) (content, error) {
	v := reflect.NewAt(pl.Type, p).Elem()
	// Yaegi represents some interfaces by a struct, whose zero value is the nil interface.
	if pl.standIn {
		if v.IsZero() {
			return content{}, nil
		}
	} else {
		v = v.Elem()
		if !v.IsValid() {
			return content{}, nil
		}
	}
	if pl.Type == reflectType {
		v = nilPointerTo(v) // a reflect.Type that denotes T is stored as a nil *T
	}
	var h content
	if g.engine != nil {
		t, inner, err := g.engine.Unbox(pl.Static, v)
		if err != nil {
			return content{}, g.refuse("%s", err.Error())
		}
		if !inner.IsValid() {
			return content{}, nil
		}
		if t != nil {
			yaegi, onYaegi := g.engine.(*Boxer)
			h = content{plan: g.plan(t, inner.Type()), boxed: !onYaegi || !yaegi.isUnboxed(v)}
		}
		v = inner
	}
	if h.plan == nil {
		h.plan = PlanOfReflect(v.Type())
		if g.adapt != nil {
			h.plan = g.adapt(h.plan)
		}
		switch h.plan.Kind {
		case Function:
			return content{}, g.refuse("a func value")
		case Chan:
			return content{}, g.refuse("a channel")
		case UnsafePointer:
			return content{}, g.refuse("an unsafe.Pointer")
		}
		if lost := h.plan.Unfindable(); lost != "" && !g.allowUnfindable && h.plan.Kind != Refused {
			return content{}, g.refuse("an interface with a value of type %s, which farm cannot restore", lost)
		}
	}
	if len(h.plan.ID) > maxTypeID {
		return content{}, g.refuse("an interface with a value whose type has more than %d bytes of text", maxTypeID)
	}
	if h.plan.Kind == Refused {
		return content{}, g.refuse("%s", h.plan.Reason)
	}
	c := reflect.New(v.Type())
	c.Elem().Set(v)
	h.addr = c.UnsafePointer()
	if pl.Type == reflectType {
		// A reflect.Type is stored as a sample of the type that it denotes.
		h.plan, h.boxed = samplePlan(h.plan), false
	}
	return h, nil
}

// explain turns a refusal into an UnserializableError with the variable's name and the path.
func (g *Graph) explain(err error) error {
	e, ok := errors.AsType[*refusal](err)
	if !ok {
		return err
	}
	path := e.path
	r := e.where
	for ; r.parent != nil; r = r.parent {
		step, _ := g.pathTo(r.parent, r)
		path = step + path
	}
	return &UnserializableError{Variable: g.names[r.owner], Path: path, Reason: e.reason, Remedy: e.remedy}
}

// pathTo returns the path from region "in" to a reference to region "to".
func (g *Graph) pathTo(in, to *region) (string, bool) {
	g.current = in
	if in.form == FormMap {
		for it := MapValue(in.plan, in.addr).MapRange(); it.Next(); {
			elem := reflect.New(in.plan.Elem.Type).Elem()
			elem.SetIterValue(it)
			if s, ok := g.pathInValue(in.plan.Elem, elem.Addr().UnsafePointer(), to); ok {
				return "[" + keyText(it.Key()) + "]" + s, true
			}
		}
		return "[key]", false
	}
	for i := range in.count {
		if s, ok := g.pathInValue(in.plan, unsafe.Add(in.addr, uintptr(i)*in.plan.Size), to); ok {
			if in.form == FormArray {
				s = "[" + strconv.Itoa(i) + "]" + s
			}
			return s, true
		}
	}
	return "", false
}

// pathInValue returns the path from the value at p to a reference to region "to".
func (g *Graph) pathInValue(pl *Plan, p unsafe.Pointer, to *region) (string, bool) {
	if !pl.HasRefs {
		return "", false
	}
	switch pl.Kind {
	case Pointer, Map, Slice:
		q := *(*unsafe.Pointer)(p)
		if to.form == FormMap || pl.Kind == Map {
			return "", q == to.addr
		}
		return "", to.contains(q)
	case Interface:
		if h, err := g.interfaceContent(pl, p); h.plan != nil && err == nil {
			s, ok := g.pathInValue(h.plan, h.addr, to)
			return ".(" + ShortID(h.plan) + ")" + s, ok
		}
	case Function:
		return g.pathInFunc(p, to)
	case Struct:
		for _, f := range pl.Fields {
			if s, ok := g.pathInValue(f.Plan, unsafe.Add(p, f.Offset), to); ok {
				return "." + f.Name + s, true
			}
		}
	case Array:
		for i := range pl.Len {
			if s, ok := g.pathInValue(pl.Elem, unsafe.Add(p, uintptr(i)*pl.Elem.Size), to); ok {
				return "[" + strconv.Itoa(i) + "]" + s, true
			}
		}
	}
	return "", false
}
