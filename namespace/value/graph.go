package value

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

// graph finds the memory that the roots refer to, and the roots that share memory.
type graph struct {
	engine          Engine
	host            Host
	clip            bool // see Codec.ClipSlices
	lim             CodecLimits
	extended        []bool            // for each root: whether its types may include extendedTypes
	allowUnfindable bool              // interfaces may hold types that a decoder cannot find
	adapt           func(*plan) *plan // changes the type of a value in an interface; can be nil
	roots           []*region
	names           []string
	byKey           regionSet // all regions except roots
	memory          []located // all regions except maps; mergeRegions sets their addresses
	maps            []*region
	work            []walkItem
	groups          groups // of the roots that share memory
	nodes           int
	current         *region     // region that is being walked
	known           objectIndex // if set, the walk stops at its objects, and a writer uses their numbers
	found           region      // result of knownRegion
}

// walkItem is a range of elements of a region that must still be walked. The range counts from
// the region's end, because a region can grow at its start.
type walkItem struct {
	region   *region
	from, to int
}

// newGraph returns a graph of the roots. extended marks the roots whose types may include
// extendedTypes.
func newGraph(c Codec, roots []Root, extended []bool) *graph {
	g := &graph{engine: c.Engine, host: c.Host, clip: c.ClipSlices, extended: extended, lim: c.Limits.withDefaults(), groups: newGroups(len(roots))}
	for i := range roots {
		r := &region{addr: roots[i].Value.Addr().UnsafePointer(), plan: planOfStatic(roots[i].Type, roots[i].Value.Type(), extended[i]), count: 1,
			isRoot: true, owner: int32(i), id: -1}
		g.roots = append(g.roots, r)
		g.names = append(g.names, roots[i].Name)
	}
	return g
}

// sliceAt returns the slice at p as it is encoded.
func (g *graph) sliceAt(p unsafe.Pointer) sliceLayout {
	s := *(*sliceLayout)(p)
	if g.clip {
		s.cap = s.len
	}
	return s
}

// plan returns the plan of a static type that occurs in the current region.
func (g *graph) plan(t types.Type, rt reflect.Type) *plan {
	return planOfStatic(t, rt, len(g.extended) > 0 && g.extended[g.current.owner])
}

// walk finds all regions, refuses values that cannot be stored, and groups the roots that share
// memory.
func (g *graph) walk() error {
	for _, r := range g.roots {
		g.work = append(g.work[:0], walkItem{r, 0, 1})
		for len(g.work) > 0 {
			t := g.work[len(g.work)-1]
			g.work = g.work[:len(g.work)-1]
			if err := g.walkRegion(t); err != nil {
				return g.explain(err)
			}
		}
		if r.plan.size > 0 {
			g.memory = append(g.memory, located{region: r})
		}
	}
	return g.explain(g.mergeRegions())
}

// walkRegion finds the references in a range of elements.
func (g *graph) walkRegion(t walkItem) error {
	g.current = t.region
	if t.region.form == formMap {
		return g.walkMap(t.region)
	}
	if !t.region.plan.refs {
		return nil
	}
	for i := t.from; i < t.to; i++ {
		e := t.region.count - 1 - i
		err := g.walkValue(t.region.plan, unsafe.Add(t.region.addr, uintptr(e)*t.region.plan.size), 0)
		if err != nil && t.region.form == formArray {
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
	remedy string // see UnserializableError.Remedy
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
func (g *graph) refuse(format string, args ...any) error {
	return &refusal{where: g.current, reason: fmt.Sprintf(format, args...)}
}

// countNode counts a visited value and checks the limits.
func (g *graph) countNode(depth int) error {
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
func (g *graph) walkValue(pl *plan, p unsafe.Pointer, depth int) error {
	if !pl.refs {
		return nil
	}
	if pl.kind == kStruct || pl.kind == kArray {
		g.nodes-- // only values with bytes of their own count, so a unit reaches MaxBytes first
	}
	if err := g.countNode(depth); err != nil {
		return err
	}
	switch pl.kind {
	case kPointer:
		return g.walkPointer(pl, *(*unsafe.Pointer)(p))
	case kSlice:
		if s := g.sliceAt(p); s.data != nil && s.cap > 0 && pl.elem.size > 0 {
			return g.addArray(s.data, pl.elem, s.cap)
		}
	case kMap:
		if m := *(*unsafe.Pointer)(p); m != nil {
			g.addMap(m, pl)
		}
	case kInterface:
		return g.walkInterface(pl, p, depth)
	case kFunc:
		return g.walkFunc(p, depth)
	case kStruct:
		if hasUnstoredCause(pl.rt, p) {
			return g.refuse("an error of package json with a cause, which Go 1.26 cannot represent")
		}
		for i := range pl.fields {
			f := &pl.fields[i]
			if !f.plan.refs {
				continue
			}
			if err := g.walkValue(f.plan, unsafe.Add(p, f.offset), depth+1); err != nil {
				return prependPath(err, "."+f.name)
			}
		}
	case kArray:
		for i := range pl.len {
			if err := g.walkValue(pl.elem, unsafe.Add(p, uintptr(i)*pl.elem.size), depth+1); err != nil {
				return prependPath(err, "["+strconv.Itoa(i)+"]")
			}
		}
	default:
		return g.checkLeaf(pl, p)
	}
	return nil
}

// checkLeaf refuses values of types that can be stored only if the value is nil or not in use.
func (g *graph) checkLeaf(pl *plan, p unsafe.Pointer) error {
	switch pl.kind {
	case kChan:
		if *(*unsafe.Pointer)(p) != nil {
			return g.refuse("a channel")
		}
	case kUnsafePointer:
		if *(*unsafe.Pointer)(p) != nil {
			return g.refuse("an unsafe.Pointer")
		}
	case kOpaque:
		if reason := pl.opaque.check(p); reason != "" {
			return &refusal{where: g.current, reason: reason, remedy: pl.opaque.remedy}
		}
	case kRefused:
		return g.refuse("%s", pl.reason)
	}
	return nil
}

type sliceLayout struct {
	data     unsafe.Pointer
	len, cap int
}

func (g *graph) walkPointer(pl *plan, q unsafe.Pointer) error {
	if q == nil || pl.elem.size == 0 || g.pointerName(pl, q) != "" {
		return nil
	}
	if pl.elem.kind == kRefused {
		return g.refuse("%s", "a pointer to "+pl.elem.reason)
	}
	k := keyOf(q, pl.elem, 0)
	if r := g.byKey.find(k); r != nil {
		g.groups.join(r.owner, g.current.owner)
		return nil
	}
	if program, ok := g.engine.(programEngine); ok {
		if reason := program.checkPointer(g.names[g.current.owner], pl.elem, q); reason != "" {
			return g.refuse("%s", reason)
		}
	}
	if !g.isKnown(q, pl.elem.size) {
		g.addRegion(k, &region{addr: q, plan: pl.elem, count: 1})
	}
	return nil
}

// addRegion adds a new region, which must then be walked.
func (g *graph) addRegion(k regionKey, r *region) {
	r.owner, r.parent, r.id = g.current.owner, g.current, -1
	g.byKey.add(k, r)
	if r.form == formMap {
		g.maps = append(g.maps, r)
	} else {
		g.memory = append(roomForOne(g.memory), located{region: r})
	}
	isCounted := g.known != nil // by partWriter.walk
	if r.plan.refs || isCounted {
		g.work = append(roomForOne(g.work), walkItem{r, 0, r.count})
	}
}

// addArray adds the array behind a slice. Slices of one array usually have the same end, so
// arrays are found by their last element. If a slice begins earlier than the known region, the
// region grows and only its new elements are walked. This keeps the time linear for many slices
// of one array.
func (g *graph) addArray(p unsafe.Pointer, elem *plan, n int) error {
	if max := g.lim.MaxBytes; elem.minSize > 0 && n > max/elem.minSize {
		return &LimitError{"MaxBytes", max, n * elem.minSize}
	}
	if g.isKnown(p, uintptr(n)*elem.size) {
		return nil
	}
	k := keyOf(p, elem, n)
	r := g.byKey.find(k)
	if r == nil {
		g.addRegion(k, &region{addr: p, plan: elem, form: formArray, count: n})
		return nil
	}
	g.groups.join(r.owner, g.current.owner)
	if n > r.count {
		g.work = append(g.work, walkItem{r, r.count, n})
		r.addr, r.count = p, n
	}
	return nil
}

func (g *graph) addMap(m unsafe.Pointer, pl *plan) {
	k := keyOfMap(m)
	if r := g.byKey.find(k); r != nil {
		g.groups.join(r.owner, g.current.owner)
		return
	}
	if !g.isKnown(m, 1) {
		g.addRegion(k, &region{addr: m, plan: pl, form: formMap, count: 1})
	}
}

// mapAt returns the region of the map at address m, or nil.
func (g *graph) mapAt(m unsafe.Pointer, pl *plan) *region {
	found := g.byKey.find(keyOfMap(m))
	if g.known == nil {
		return found
	}
	if r := cmp.Or(found, g.knownRegion(m)); r != nil && sameType(r.plan, pl) {
		return r
	}
	return nil
}

// mapValue returns the map at address m as a reflect value.
func mapValue(pl *plan, m unsafe.Pointer) reflect.Value {
	return reflect.NewAt(pl.rt, unsafe.Pointer(&m)).Elem()
}

// maxEntries returns the greatest length of a map of the given type.
func (g *graph) maxEntries(pl *plan) int {
	return g.lim.MaxBytes / (pl.key.minSize + pl.elem.minSize + 1)
}

func (g *graph) walkMap(r *region) error {
	m := mapValue(r.plan, r.addr)
	kp, ep := r.plan.key, r.plan.elem
	if n := m.Len(); n > g.maxEntries(r.plan) {
		return &LimitError{"MaxBytes", g.lim.MaxBytes, n * (kp.minSize + ep.minSize)}
	}
	checksNaN := kp.refs || mayBeNaN(kp)
	if !checksNaN && !ep.refs {
		return nil
	}
	key, elem := reflect.New(kp.rt).Elem(), reflect.New(ep.rt).Elem()
	for it := m.MapRange(); it.Next(); {
		key.SetIterKey(it)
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

func (g *graph) walkKey(r *region, kp *plan, key reflect.Value) error {
	p := key.Addr().UnsafePointer()
	held, err := g.holdsReference(kp, p)
	if err != nil {
		return err
	}
	r.keyRefs = r.keyRefs || held
	return g.walkValue(kp, p, 1)
}

// mayBeNaN reports whether a key type has values that differ from themselves.
func mayBeNaN(pl *plan) bool {
	switch pl.kind {
	case kFloat32, kFloat64, kComplex64, kComplex128, kInterface:
		return true
	case kArray:
		return mayBeNaN(pl.elem)
	case kStruct:
		return slices.ContainsFunc(pl.fields, func(f field) bool { return mayBeNaN(f.plan) })
	}
	return false
}

// maxKeyText limits a map key in an error message, in bytes.
const maxKeyText = 40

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
	if len(s) > maxKeyText {
		s = s[:maxKeyText] + "..."
	}
	return s
}

// holdsReference reports whether a map key refers to memory. Then the key's bytes do not
// determine the position of its entry.
func (g *graph) holdsReference(pl *plan, p unsafe.Pointer) (bool, error) {
	if !pl.refs {
		return false, nil
	}
	switch pl.kind {
	case kPointer:
		q := *(*unsafe.Pointer)(p)
		return q != nil && pl.elem.size > 0 && g.pointerName(pl, q) == "", nil
	case kInterface:
		h, err := g.interfaceContent(pl, p)
		if h.plan == nil || err != nil {
			return false, err
		}
		return g.holdsReference(h.plan, h.addr)
	case kArray:
		for i := range pl.len {
			if held, err := g.holdsReference(pl.elem, unsafe.Add(p, uintptr(i)*pl.elem.size)); held || err != nil {
				return held, err
			}
		}
	case kStruct:
		for _, f := range pl.fields {
			if held, err := g.holdsReference(f.plan, unsafe.Add(p, f.offset)); held || err != nil {
				return held, err
			}
		}
	}
	return false, nil
}

func (g *graph) walkInterface(pl *plan, p unsafe.Pointer, depth int) error {
	h, err := g.interfaceContent(pl, p)
	if h.plan == nil || err != nil {
		return err
	}
	if err := g.walkValue(h.plan, h.addr, depth+1); err != nil {
		return prependPath(err, ".("+shortID(h.plan)+")")
	}
	return nil
}

// content is the value in an interface.
type content struct {
	plan  *plan          // nil if the interface is nil
	addr  unsafe.Pointer // address of a copy of the value
	boxed bool           // the engine must box the value again
}

// interfaceContent returns the value in the interface at p.
func (g *graph) interfaceContent(pl *plan, p unsafe.Pointer) (content, error) {
	v := reflect.NewAt(pl.rt, p).Elem()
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
	if pl.rt == reflectType {
		v = nilPointerTo(v)
	}
	var h content
	if g.engine != nil {
		t, inner, err := g.engine.Unbox(pl.typ, v)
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
		h.plan = planOfReflect(v.Type())
		if g.adapt != nil {
			h.plan = g.adapt(h.plan)
		}
		switch h.plan.kind {
		case kFunc:
			return content{}, g.refuse("a func value")
		case kChan:
			return content{}, g.refuse("a channel")
		case kUnsafePointer:
			return content{}, g.refuse("an unsafe.Pointer")
		}
		if lost := h.plan.unfindable(); lost != "" && !g.allowUnfindable && h.plan.kind != kRefused {
			return content{}, g.refuse("an interface with a value of type %s, which farm cannot restore", lost)
		}
	}
	if len(h.plan.id) > maxTypeID {
		return content{}, g.refuse("an interface with a value whose type has more than %d bytes of text", maxTypeID)
	}
	if h.plan.kind == kRefused {
		return content{}, g.refuse("%s", h.plan.reason)
	}
	c := reflect.New(v.Type())
	c.Elem().Set(v)
	h.addr = c.UnsafePointer()
	if pl.rt == reflectType {
		h.plan, h.boxed = samplePlan(h.plan), false
	}
	return h, nil
}

// explain turns a refusal into an UnserializableError with the variable's name and the path.
func (g *graph) explain(err error) error {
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
func (g *graph) pathTo(in, to *region) (string, bool) {
	g.current = in
	if in.form == formMap {
		for it := mapValue(in.plan, in.addr).MapRange(); it.Next(); {
			elem := reflect.New(in.plan.elem.rt).Elem()
			elem.SetIterValue(it)
			if s, ok := g.pathInValue(in.plan.elem, elem.Addr().UnsafePointer(), to); ok {
				return "[" + keyText(it.Key()) + "]" + s, true
			}
		}
		return "[key]", false
	}
	for i := range in.count {
		if s, ok := g.pathInValue(in.plan, unsafe.Add(in.addr, uintptr(i)*in.plan.size), to); ok {
			if in.form == formArray {
				s = "[" + strconv.Itoa(i) + "]" + s
			}
			return s, true
		}
	}
	return "", false
}

// pathInValue returns the path from the value at p to a reference to region "to".
func (g *graph) pathInValue(pl *plan, p unsafe.Pointer, to *region) (string, bool) {
	if !pl.refs {
		return "", false
	}
	switch pl.kind {
	case kPointer, kMap, kSlice:
		q := *(*unsafe.Pointer)(p)
		if to.form == formMap || pl.kind == kMap {
			return "", q == to.addr
		}
		return "", to.contains(q)
	case kInterface:
		if h, err := g.interfaceContent(pl, p); h.plan != nil && err == nil {
			s, ok := g.pathInValue(h.plan, h.addr, to)
			return ".(" + shortID(h.plan) + ")" + s, ok
		}
	case kFunc:
		return g.pathInFunc(p, to)
	case kStruct:
		for _, f := range pl.fields {
			if s, ok := g.pathInValue(f.plan, unsafe.Add(p, f.offset), to); ok {
				return "." + f.name + s, true
			}
		}
	case kArray:
		for i := range pl.len {
			if s, ok := g.pathInValue(pl.elem, unsafe.Add(p, uintptr(i)*pl.elem.size), to); ok {
				return "[" + strconv.Itoa(i) + "]" + s, true
			}
		}
	}
	return "", false
}
